"""Increases the open file limit of a node's or a gateway's process, as the JVM does."""

from __future__ import annotations

import resource
from typing import Final

DESCRIPTORS_MAX: Final = 1_048_576


def raise_descriptor_limit() -> int:
    """Increases the file descriptor limit as far as the system allows, and returns the new limit."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    wanted = DESCRIPTORS_MAX if hard == resource.RLIM_INFINITY else hard
    while soft != resource.RLIM_INFINITY and soft < wanted:
        try:
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
            soft = wanted
        except ValueError:
            wanted //= 2  # macOS allows fewer than the hard limit says.
    return DESCRIPTORS_MAX if soft == resource.RLIM_INFINITY else soft
