"""Charts of the brokers' time series, or of the console's own polls where a cluster has none."""
