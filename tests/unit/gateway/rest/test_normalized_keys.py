import msgspec
import pytest

from client.schemas.errors import SerializationError
from gateway.rest.formats import normalize


@pytest.mark.parametrize(
    ("given", "stored"),
    [
        (r'{"\u00f6": ["\/\u000a\ud83d\ude00"], "a": null}', r'{"ö":["/\n😀"],"a":null}'),
        ("[1.50, 15e-1, 1e2, 0.00100, 0.00e9, -0.5]", "[1.5,1.5,100.0,0.001,0.0,-0.5]"),
        ("[0.0001, 12345678.0, 1e999]", "[1.0E-4,1.2345678E7,1.0E999]"),
        ("0.1234567890123456789012345678901234", "0.1234567890123456789012345678901234"),
        ("123456789012345678901234567890", "123456789012345678901234567890"),
    ],
)
def test_a_key_gets_one_spelling_and_keeps_its_value(given, stored):
    assert normalize(msgspec.Raw(given)) == normalize(msgspec.Raw(stored)) == stored.encode()


@pytest.mark.parametrize("given", [rb'"\ud83d"', b'"\xff"', b"1e" + b"9" * 30])
def test_a_key_without_a_normal_form_is_refused(given):
    with pytest.raises(SerializationError, match="cannot be normalized"):
        normalize(msgspec.Raw(given))


@pytest.mark.parametrize("exponent", [b"9" * 30, b"-" + b"9" * 30])
def test_an_exponent_out_of_range_is_named(exponent):
    with pytest.raises(SerializationError, match="the exponent of a number is out of range"):
        normalize(msgspec.Raw(b'{"a":1e%b}' % exponent))
