"""Generates the certificates and passwords for docker-compose.secure.yml. Start with `main.py`.

This code runs as the Compose service `certificates` at each `docker compose up`. Release 0.4.0 created the same files
with openssl. That release and this one can use each other's files.
"""
