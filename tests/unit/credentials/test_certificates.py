"""The fields that are parsed from a certificate's bytes."""

from __future__ import annotations

import datetime
import ssl

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from credentials.certificates import read_certificate, read_pem
from credentials.der import element
from credentials.distinguished_name import name_of
from tests.support.certificates import Authority

END = datetime.datetime(2051, 3, 4, 5, 6, 7, tzinfo=datetime.UTC)
PEM = Authority().issue("localhost", "127.0.0.1", not_after=END).cert_chain_pems[0].bytes().decode()


def test_subject_names_and_expiry_are_found() -> None:
    found = read_pem(PEM)
    assert name_of(found.subject) == "OU=Tests,O=Example"
    assert found.expires == END
    assert found.alternative_names == {(0x82, b"localhost"), (0x87, bytes((127, 0, 0, 1)))}


def test_an_empty_certificate_is_a_value_error() -> None:
    with pytest.raises(ValueError):
        read_certificate(element(0x30, element(0x30, b"")))


@settings(max_examples=300)
@given(st.data())
def test_a_damaged_certificate_is_a_value_error(data: st.DataObject) -> None:
    damaged = bytearray(ssl.PEM_cert_to_DER_cert(PEM))
    for _ in range(data.draw(st.integers(1, 4))):
        damaged[data.draw(st.integers(0, len(damaged) - 1))] = data.draw(st.integers(0, 255))
    try:
        name_of(read_certificate(bytes(damaged[: data.draw(st.integers(0, len(damaged)))])).subject)
    except ValueError:
        pass
    except Exception as error:
        pytest.fail(repr(error))
