"""Changes to a generated node that decide whether applications can use it."""

from contextlib import contextmanager

from client.users import alter_passwords
from commands.setup.installation import Installation
from commands.setup.members import connect_as_admin
from commands.setup.users import set_built_in_users
from protocol.sasl.scram import SCRAM_SHA_512
from tests.support.certificates import Authority, pem_file


class OwnCertificate:
    """The manual's steps for a certificate of the owner's CA. They apply at the node's next start."""

    def __init__(self, node):
        self._authority = Authority()
        self._store = node.folder / "clients.pem"
        trust = node.folder / "clients-ca.pem"
        trust.write_text(self._authority.certificate)
        with node.file.open("a") as file:
            file.write(f"listener.name.clients.ssl.keystore.location={self._store}\n")
            file.write(f"listener.name.clients.ssl.truststore.location={trust}\n")

    def issue(self, *names, **options):
        self._store.write_text(pem_file(self._authority.issue(*names, **options)))


@contextmanager
def delete_built_in_user(node, user):
    """Sends the request of Kafka's tools, because `barnabas user delete` refuses to."""
    installation = Installation(str(node.folder))
    with connect_as_admin(installation) as client:
        alter_passwords(client, user, {}, [SCRAM_SHA_512])
    try:
        yield
    finally:
        with connect_as_admin(installation) as client:
            set_built_in_users(client, installation.read_key())
