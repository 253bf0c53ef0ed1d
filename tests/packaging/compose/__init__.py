"""The image and docker-compose.yml on a real Docker engine: `make compose-test`; see __main__.py."""
