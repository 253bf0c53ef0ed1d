"""A KDC of MIT Kerberos in a directory, with the realm BARNABAS.TEST, on a port of this machine."""

from __future__ import annotations

import socket
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from tests.support.ports import free_ports
from tests.support.waiting import wait_until

REALM: Final = "BARNABAS.TEST"

CLIENTS: Final = """[libdefaults]
 default_realm = {realm}
 dns_lookup_kdc = false
 dns_canonicalize_hostname = false
 rdns = false
 udp_preference_limit = 1
[realms]
 {realm} = {{
  kdc = 127.0.0.1:{port}
 }}
"""
SERVER: Final = """[kdcdefaults]
 kdc_listen = ""
 kdc_tcp_listen = 127.0.0.1:{port}
[realms]
 {realm} = {{
  database_name = {directory}/principals
  key_stash_file = {directory}/stash
  acl_file = {directory}/acl
 }}
"""


@dataclass(frozen=True)
class Kdc:
    directory: Path
    environment: Mapping[str, str]
    """The environment of processes that use this KDC."""

    def keytab(self, principal: str) -> Path:
        """Returns a principal's keytab, which is created on first use."""
        file = self.directory / f"{principal.replace('/', '-')}.keytab"
        if not file.exists():
            self.run("kadmin.local", "-r", REALM, "addprinc", "-randkey", principal)
            self.run("kadmin.local", "-r", REALM, "ktadd", "-k", str(file), principal)
        return file

    def run(self, *command: str) -> None:
        subprocess.run(command, env=self.environment, check=True, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE)


def _is_open(port: int) -> bool:
    with socket.socket() as client:
        return client.connect_ex(("127.0.0.1", port)) == 0


@contextmanager
def running_kdc(directory: Path) -> Iterator[Kdc]:
    [port] = free_ports(1)
    files = {"KRB5_CONFIG": CLIENTS, "KRB5_KDC_PROFILE": SERVER}
    for name, text in files.items():
        (directory / name).write_text(text.format(realm=REALM, port=port, directory=directory))
    environment = {name: str(directory / name) for name in files}
    kdc = Kdc(directory, {**environment, "PATH": "/usr/sbin:/usr/bin:/bin"})
    kdc.run("kdb5_util", "create", "-s", "-r", REALM, "-P", "master")
    process = subprocess.Popen(["krb5kdc", "-n"], env=kdc.environment)
    try:
        wait_until(lambda: _is_open(port), "the KDC listens")
        yield kdc
    finally:
        process.terminate()
        process.wait()
