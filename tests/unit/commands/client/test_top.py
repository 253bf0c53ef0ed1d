"""What `barnabas top` says about a lag that is only partly known."""

import pytest
from rich.console import Console

from admin.diagnosis.rates import GroupLag, Rates
from admin.diagnosis.snapshot import Snapshot
from commands.client.top import TopView, render


@pytest.mark.parametrize(
    ("change", "is_whole", "shown"), [(-3.0, True, "-3.0"), (-3.0, False, "unknown"), (3.0, False, "+3.0")]
)
def test_a_partly_known_lag_is_never_shown_as_falling(change, is_whole, shown):
    rates = Rates(0.0, [], [], [GroupLag("billing", "Stable", 50, change, is_whole)])
    console = Console(width=120, record=True)
    console.print(render(TopView(snapshot=Snapshot(taken_ms=0), rates=rates, wrong=[]), 120, 40))
    assert console.export_text().split()[-1] == shown
