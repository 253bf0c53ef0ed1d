"""The node's HTTP endpoints: `/metrics` for Prometheus, and the health checks `/healthz` and `/readyz`.

Start with `listener.py`.

    listener.py                        the routes and their limits; imports almost nothing
    table.py                           the table of all metrics
    node_samples.py, ..._samples.py    read the counters during a scrape
    page.py                            renders the page, in time slices

The node's components keep their counters as plain integers (broker/environment/counters.py). A node that is never
scraped pays only for that counting: the samples, the page and prometheus_client (for process metrics) are imported on
the first scrape.
"""
