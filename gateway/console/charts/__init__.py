"""Charts of the brokers' time series. If the brokers record none, the charts show data that the console has polled
itself.

`table.py` lists the charts, so a new chart needs an entry there. `admin/series.py` combines the values of all brokers.

Recording a new metric also requires changes in `protocol/extensions/series_call.py`, `broker/series/sampler.py` and
`broker/series/period_values.py`, and a higher `VERSION` in `broker/series/series_file.py`.
"""
