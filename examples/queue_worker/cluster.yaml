topics:
  jobs:
  dlq.jobs:
    config: {errors.deadletterqueue.group.enable: true}
groups:
  workers:
    config:
      share.auto.offset.reset: earliest
      barnabas.share.strict.limit: true
      barnabas.share.backoff.ms: 1000
      errors.deadletterqueue.topic.name: dlq.jobs
      errors.deadletterqueue.copy.record.enable: true
