"""Client telemetry (KIP-714): `subscriptions.py` matches clients to subscriptions, `otlp.py` parses their metrics, and
`pushed_metrics.py` stores them for the metrics page."""
