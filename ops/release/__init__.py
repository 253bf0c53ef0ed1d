"""The tools behind `make release`, `make rehearse`, `make lock` and publishing. README.md here has the procedure."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
OUTPUT = ROOT / "dist" / "release"
CHART = Path("ops/helm/barnabas")


class ReleaseError(Exception):
    """A check or a step has failed. The message says what to do."""
