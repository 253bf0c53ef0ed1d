"""Charts of the brokers' time series, or of the console's own polls if the brokers record no time series.

A chart is a row in `table.py`, and `admin/series.py` combines the values from all brokers for the chart. Recording a
new metric also requires changes in `protocol/extensions/series_call.py`, `broker/series/sampler.py` and
`period_values.py`, and a higher `VERSION` in `broker/series/series_file.py`.
"""
