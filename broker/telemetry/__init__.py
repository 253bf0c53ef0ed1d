"""Client telemetry (KIP-714): receives the metrics that clients push.

Read `subscriptions.py` first: it matches clients to subscriptions. `otlp.py` parses the clients' metrics, and
`pushed_metrics.py` stores them for the node's Prometheus metrics page.
"""
