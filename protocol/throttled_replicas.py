"""The settings that throttle replication during a reassignment, and the marks that distinguish this throttle from one
that a user has set.

A throttle has two parts: rates in the brokers' settings, and lists of throttled replicas in the topics' settings. Each
list entry has the form PARTITION:BROKER.

When a Barnabas command throttles a reassignment, the command marks each topic by adding the entry `MARK` to the topic's
list of throttled leaders. `MARK` names no real broker. When the reassignment ends, the controller removes the lists of
the marked topics, and the rates of the brokers in those lists.

A user may have set a broker's rates before the reassignment, and those rates must stay. In that case, commands such as
`rebalance` use a different mark: a `KEEPS_RATES` entry for that broker. The controller then keeps the broker's rates.

A topic with a `KEEPS_RATES` entry does not get `MARK`.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

from common.digits import is_digits

LEADER_RATE: Final = "leader.replication.throttled.rate"
FOLLOWER_RATE: Final = "follower.replication.throttled.rate"
RATES: Final = (LEADER_RATE, FOLLOWER_RATE)
LEADER_REPLICAS: Final = "leader.replication.throttled.replicas"
FOLLOWER_REPLICAS: Final = "follower.replication.throttled.replicas"
REPLICAS: Final = (LEADER_REPLICAS, FOLLOWER_REPLICAS)
MARK: Final = "0:2147483647"
KEEPS_RATES: Final = "2147483647:"
"""The prefix of a special entry in a topic's list of throttled replicas. A broker id follows the prefix.

The entry says that a user has set that broker's throttle rates. These rates must therefore be kept when the
reassignment ends.
"""
DIRECTORY_RATE: Final = "replica.alter.log.dirs.io.max.bytes.per.second"


class ThrottledReplicas(NamedTuple):
    leaders: frozenset[str]
    followers: frozenset[str]

    @classmethod
    def of(cls, settings: Mapping[str, str]) -> ThrottledReplicas:
        """Reads the lists of throttled replicas from a topic's settings."""
        return cls(*(frozenset(filter(None, settings.get(key, "").split(","))) for key in REPLICAS))

    @property
    def is_marked(self) -> bool:
        return MARK in self.leaders or any(pair.startswith(KEEPS_RATES) for pair in self.leaders)

    @property
    def brokers(self) -> set[int]:
        """The ids of the brokers that were given throttle rates for this topic's reassignment.

        These are the brokers in the topic's lists of throttled replicas. A broker is left out if a user has set its
        rates (`KEEPS_RATES`). The result is empty if the lists are wildcards.
        """
        named = (pair.partition(":")[2] for pair in (self.leaders | self.followers) - {MARK})
        return {int(broker) for broker in named if is_digits(broker) and KEEPS_RATES + broker not in self.leaders}
