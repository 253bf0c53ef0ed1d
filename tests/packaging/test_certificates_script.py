"""ops/certificates.sh never reports success for an existing certificate that cannot serve."""

import subprocess

import pytest
from cryptography import x509

from tests.support.launcher import ROOT

SCRIPT = (ROOT / "ops/certificates.sh").read_text()


def issue(directory, argument, script=SCRIPT):
    subprocess.run(["sh", "-c", script, "sh", directory, argument], check=True, capture_output=True, text=True)
    return x509.load_pem_x509_certificate((directory / "node1.pem").read_bytes())


def hosts_of(certificate):
    return [
        str(each.value) for each in certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    ]


def test_a_certificate_is_replaced_only_if_it_lacks_a_host(tmp_path):
    first = issue(tmp_path, "node1")
    second = issue(tmp_path, "node1=host1.example,10.0.0.1,fd00::1")
    assert hosts_of(second) == ["host1.example", "10.0.0.1", "fd00::1"]
    assert x509.load_pem_x509_certificate((tmp_path / "node1.pem.old").read_bytes()) == first
    assert issue(tmp_path, "node1=fd00:0::1,HOST1.example") == issue(tmp_path, "node1") == second
    assert hosts_of(issue(tmp_path, "node1=host1")) == ["host1"]


def test_a_certificate_that_expires_soon_is_renewed_with_its_hosts(tmp_path):
    first = issue(tmp_path, "node1=host1.example,fd00::1", SCRIPT.replace("-days 365 ", "-days 5 "))
    second = issue(tmp_path, "node1")
    assert second != first and hosts_of(second) == hosts_of(first)
    assert issue(tmp_path, "node1") == second


def test_a_certificate_from_another_ca_is_not_replaced(tmp_path):
    foreign = issue(tmp_path, "node1", SCRIPT.replace("Our own authority", "Another"))
    (tmp_path / "ca.pem").unlink()
    with pytest.raises(subprocess.CalledProcessError) as failure:
        issue(tmp_path, "node1=host1.example")
    assert "is from another CA" in failure.value.stderr
    assert issue(tmp_path, "node1") == foreign
