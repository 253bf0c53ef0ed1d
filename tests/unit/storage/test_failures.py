"""Errors from the operating system are reported with advice on how to fix them."""

from __future__ import annotations

import errno
import os

import pytest

from storage.failures import explain, storage_error


@pytest.mark.parametrize(
    ("code", "cure"),
    [
        (errno.EACCES, f"`chown -R {os.geteuid()} '/my data'`"),
        (errno.EROFS, "/my data is mounted read-only"),
        (errno.ENOSPC, "free up space on the disk of /my data"),
        (errno.EDQUOT, "free up space on the disk of /my data"),
        (errno.EMFILE, "`ulimit -n`, or with LimitNOFILE="),
        (errno.ENOLCK, "choose a directory on a local disk"),
        (errno.EIO, "dmesg"),
        (errno.EIO, "fsck --repair"),
    ],
)
def test_an_error_includes_its_remedy(code: int, cure: str) -> None:
    error = OSError(code, os.strerror(code), "/my data/t-0/x.log")
    told = explain(error, "/my data")
    assert told.startswith(f"{error}; ") and cure in told
    assert told in str(storage_error("/my data", error, "appending to t-0"))


def test_an_error_without_a_remedy_is_reported_unchanged() -> None:
    error = OSError(errno.ESTALE, "Stale file handle")
    assert explain(error, "/data") == str(error)
