import pytest

from admin.quantities import duration_text, size_text


@pytest.mark.parametrize(
    ("size", "text"), [(999, "999 bytes"), (999_400, "999 KB"), (999_600, "1 MB"), (2 * 10**15, "2000 TB")]
)
def test_a_size_has_no_exponent(size, text):
    assert size_text(size) == text


def test_a_short_duration_has_no_exponent():
    assert duration_text(0.00005) == "0.00005s"
