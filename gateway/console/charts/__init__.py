"""Charts of the brokers' time series, or of the console's own polls where a cluster has none.

A chart is a row in `table.py`, and `admin/series.py` combines the brokers' values for it. A new value also needs
`protocol/extensions/series_call.py`, `broker/series/sampler.py` and `period_values.py`, and the next `VERSION` in
`broker/series/series_file.py`.
"""
