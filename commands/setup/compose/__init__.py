"""The service `certificates` of docker-compose.secure.yml, which runs with each `docker compose up`.

It continues with the volumes that release 0.4.0 has filled with openssl, and that release can continue with its files.
"""
