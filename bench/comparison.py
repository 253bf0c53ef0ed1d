"""The arithmetic of comparing servers that were measured in the same rounds, and the rule for publishing a ratio.

The speed of a shared machine drifts, so only figures from the same round are comparable. One of the servers is the
*control*: a second copy of this build. Its true ratio to this build is 1, so its measured ratio shows the noise.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from statistics import fmean, median, stdev
from typing import Final, NamedTuple

from bench.results import three_digits

BARNABAS: Final = "barnabas"
CONTROL: Final = "control"
KAFKA: Final = "kafka"
PREVIOUS: Final = "previous"

SPREAD_MAX: Final = 0.05
NOISE_MIN: Final = 0.02
"""A few rounds can agree by chance, so no smaller difference counts as a regression."""
WITHHELD: Final = "–"

ByServer = Mapping[str, Sequence[float]]
"""The values of one figure, round by round."""


class Ratio(NamedTuple):
    value: float
    error: float = math.inf
    """The standard error, as a share of the value. It is infinite if it is unknown."""


def divide(ours: Sequence[float], theirs: Sequence[float]) -> Ratio:
    """Divides the means, because medians would leave out work that only some rounds have, such as garbage collection.

    Drift that slows both servers in a round does not add to the error.
    """
    if fmean(ours) <= 0 or fmean(theirs) <= 0:
        return Ratio(math.nan)
    value = fmean(ours) / fmean(theirs)
    residuals = [one - value * other for one, other in zip(ours, theirs, strict=True)]
    if len(residuals) < 2:
        return Ratio(value)
    return Ratio(value, stdev(residuals) / math.sqrt(len(residuals)) / fmean(ours))


class Comparison(NamedTuple):
    ratio: Ratio
    control: Ratio | None
    """None for figures that were measured without one. Their ratio is that of the medians."""

    @property
    def spread(self) -> float:
        """The control's distance from 1, or its standard error if that is larger: it can be near 1 by chance."""
        if self.control is None or math.isnan(self.control.value):
            return math.inf
        return max(abs(self.control.value - 1), self.control.error)

    @property
    def uncertainty(self) -> float:
        """A share of the ratio. The peer can vary more than this build does."""
        return max(self.spread, self.ratio.error)

    @property
    def noise(self) -> float:
        """The share by which two builds must differ before the difference counts."""
        return max(NOISE_MIN, 2 * self.uncertainty)

    @property
    def is_worse(self) -> bool:
        """For a cost, such as time or memory."""
        return self.ratio.value > 1 + self.noise

    @property
    def is_publishable(self) -> bool:
        return self.control is None or (self.spread <= SPREAD_MAX and self.uncertainty < math.inf)

    def format(self) -> str:
        """Rounds the uncertainty up to one digit, and ends the ratio at that digit."""
        if self.control is None:
            return f"{self.ratio.value:.2f}"
        if not self.is_publishable:
            return WITHHELD
        margin = round(self.ratio.value * self.uncertainty, 6)
        digits = 2 if margin <= 0.09 else 1
        margin = max(1, math.ceil(round(margin * 10**digits, 4))) / 10**digits
        return f"{self.ratio.value:.{digits}f} ± {margin:.{digits}f}"


def compare(rounds: ByServer, peer: str, server: str = BARNABAS) -> Comparison:
    """Returns the server over its peer."""
    if CONTROL not in rounds:
        return Comparison(Ratio(median(rounds[server]) / median(rounds[peer])), None)
    return Comparison(divide(rounds[server], rounds[peer]), divide(rounds[BARNABAS], rounds[CONTROL]))


def geometric_mean(comparisons: Sequence[Comparison]) -> Comparison:
    """Includes the rows that are too noisy on their own, because leaving them out would change what is averaged."""

    def combine(ratios: Sequence[Ratio]) -> Ratio:
        value = math.exp(fmean(math.log(each.value) for each in ratios))
        return Ratio(value, math.hypot(*(each.error for each in ratios)) / len(ratios))

    controls = [each.control for each in comparisons if each.control is not None]
    ratio = combine([each.ratio for each in comparisons])
    return Comparison(ratio, combine(controls) if len(controls) == len(comparisons) else None)


def list_pairs(servers: Sequence[str]) -> list[tuple[str, str]]:
    """Returns the servers to divide: this build by each other one, and each other build by Apache Kafka."""
    pairs = [(BARNABAS, peer) for peer in servers if peer != BARNABAS]
    if KAFKA in servers:
        pairs += [(server, KAFKA) for server in servers if server not in (BARNABAS, CONTROL, KAFKA)]
    return pairs


def format_percent(share: float) -> str:
    return f"{100 * share:.1f} %" if math.isfinite(share) else "unknown"


def format_report(rows: Mapping[str, ByServer], mean_title: str = "") -> str:
    """Returns a table for the terminal, with every ratio, also those that are too noisy to publish."""
    servers = list(next(iter(rows.values())))
    pairs = list_pairs(servers)

    def format_ratios(comparisons: Sequence[Comparison]) -> list[str]:
        ratios = [WITHHELD if math.isnan(each.ratio.value) else f"{each.ratio.value:.3f}" for each in comparisons]
        return [*ratios, *(format_percent(each.spread) for each in comparisons[:1])]

    compared = {name: [compare(rounds, peer, server) for server, peer in pairs] for name, rounds in rows.items()}
    table = [["", *servers, *map("/".join, pairs), *(["control's spread"] if pairs else [])]]
    for name, rounds in rows.items():
        table.append([name, *(three_digits(fmean(rounds[each])) for each in servers), *format_ratios(compared[name])])
    if mean_title:
        means = [geometric_mean(column) for column in zip(*compared.values(), strict=True)]
        table.append([mean_title, *[""] * len(servers), *format_ratios(means)])
    widths = [max(map(len, column)) for column in zip(*table, strict=True)]
    return "\n".join(
        "  ".join((name.ljust(widths[0]), *map(str.rjust, cells, widths[1:], strict=False))) for name, *cells in table
    )
