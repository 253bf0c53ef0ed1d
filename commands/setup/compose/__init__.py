"""Generates the certificates and passwords for docker-compose.secure.yml. Start with `main.py`.

It runs as the service `certificates` at each `docker compose up`. It can use the volumes that release 0.4.0 filled with
openssl, and that release can use the files written here.
"""
