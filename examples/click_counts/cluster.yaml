# Retention goes by the records' own times, so the default of seven days would delete the history at once.
topics:
  clicks:
    partitions: 3
    config: {retention.ms: -1}
  click-counts.v1:
    config: {retention.ms: -1}
