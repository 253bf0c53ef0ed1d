"""The request handlers: one module per Kafka API, each with a function `handle(request, context)`.

Start with `context.py`, which says what a handler receives and may return. `broker/api/api.py` maps APIs to modules.
"""
