"""The topic setting that protects a topic's records from every client, and the rule for such a topic. No I/O.

The rule: no request may remove a record that the topic's own retention and cleanup policy would keep. A protected topic
stores those settings itself, because a broker's default can change without a request that names the topic.

The list of remote segments needs no such setting: it is protected while any topic is tiered.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Final

from config.retention import COMPACT, LIMITS, POLICY, TIERED, Values, find_reductions, parse_policies

PROTECTED: Final = "barnabas.protected"
"""A topic is protected if it has this key, so that an unreadable value protects it too. Setting it to false removes it.

It cannot be reset like other settings, because tools that manage topics reset every key that they do not know.
"""
_DELETE_REMOTE: Final = "remote.log.delete.on.disable"


def list_stored_keys(values: Values) -> list[str]:
    """Returns the settings that a protected topic with these effective values must not inherit."""
    is_compacted = COMPACT in parse_policies(values.get(POLICY))
    return [POLICY, *(key for key, policy in LIMITS.items() if is_compacted or policy != COMPACT)]


def list_kept_keys(own: Mapping[str, str]) -> list[str]:
    """Returns those of a topic's own settings that no request can reset, because the topic is protected."""
    keys = [PROTECTED, *list_stored_keys(own)] if PROTECTED in own else []
    return [key for key in keys if key in own]


def is_tiered(own: Mapping[str, str]) -> bool:
    """Whether a topic with these settings may have remote segments. That is so if the setting is unreadable."""
    return own.get(TIERED, "false").strip().lower() != "false"


def find_forbidden_changes(before: Values, after: Values) -> list[str]:
    """Returns the settings that must not change in this way on a protected topic. The values are parsed."""
    # If tiering is already off, this confirmation alone deletes the remote segments.
    confirms = after[_DELETE_REMOTE] and not before[_DELETE_REMOTE]
    return find_reductions(before, after) + ([_DELETE_REMOTE] if confirms else [])


def describe_refusal(topic: str, consequence: str, unprotect: str = "") -> str:
    """Returns the message for a refused request. `unprotect` is the command, for a caller that knows its options."""
    unprotect = unprotect or f"barnabas topic unprotect {topic}"
    return f"The topic '{topic}' is protected, so {consequence}. To end the protection, run `{unprotect}`"


def describe_resets(keys: Iterable[str]) -> str:
    """Returns the consequence, for `describe_refusal`, of resetting keys of `list_kept_keys`."""
    return f"{', '.join(keys)} cannot be reset"


def describe_segment_list_refusal(topic: str, consequence: str, tiered_topic: str) -> str:
    return (
        f"The topic '{topic}' is the only list of the segments in tiered storage, so {consequence} while a topic is "
        f"tiered, such as '{tiered_topic}'"
    )
