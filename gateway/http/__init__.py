"""Shared by all gateway services: the HTTP server, its limits, authentication and the client pool.

Start with `service.py`.
"""
