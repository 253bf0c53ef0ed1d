"""Generates the certificates and passwords for docker-compose.secure.yml. Start with `main.py`.

This code runs as the Compose service `certificates` at each `docker compose up`. It keeps the keys and passwords
that it finds, including those that release 0.4.0 created with openssl.
"""
