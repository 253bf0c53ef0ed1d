"""The first message of a TLS client, for tests that stop a handshake there."""

import ssl
from contextlib import suppress


def build_client_hello(context):
    sent = ssl.MemoryBIO()
    with suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), sent, server_hostname="localhost").do_handshake()
    return sent.read()
