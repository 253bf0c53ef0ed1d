"""Runs cells on two builds at the same time, so that both meet the same load on the machine, and compares them."""

from concurrent.futures import ThreadPoolExecutor

from tests.faults.client_events.comparison.cluster_run import run_cells
from tests.faults.client_events.comparison.outcomes import find_regressions
from tests.faults.client_events.comparison.workload import build_command

RUNS = 3
"""Of each build, for a cell that is worse in its first run. They show how far a build differs from itself."""


def compare(cells, previous, current, directory, report=lambda cell, build, outcome: None):
    """Returns a line for each count that is worse on the checkout `current` than on `previous`.

    A further run cannot excuse a problem of the current code, unless the previous release turns out to have it too.
    """
    checkouts = {"previous": previous, "current": current}
    outcomes = {cell: {build: [] for build in checkouts} for cell in cells}
    for cell in cells:
        build_command(cell)
    for run in range(RUNS):
        with ThreadPoolExecutor() as threads:
            futures = {
                build: threads.submit(run_cells, cells, checkout, directory / f"{build}-{run}")
                for build, checkout in checkouts.items()
            }
        for cell in cells:
            for build, future in futures.items():
                outcomes[cell][build].append(future.result()[cell])
                report(cell, build, future.result()[cell])
        cells = [each for each in cells if find_regressions(each, **outcomes[each])]
        if not cells:
            break
    return [line for each in cells for line in find_regressions(each, **outcomes[each])]
