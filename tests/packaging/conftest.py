import sys
import zipfile

import pytest

from tests.packaging.programs import ROOT, run


@pytest.fixture(scope="session")
def fixture_package(tmp_path_factory):
    """A folder with the contents of the wheel of pytest-barnabas, for PYTHONPATH."""
    folder = tmp_path_factory.mktemp("fixture")
    options = ("--quiet", "--no-deps", "--no-build-isolation", "--no-index", "--wheel-dir", folder)
    run(sys.executable, "-m", "pip", "wheel", *options, ROOT / "barnabas" / "testing")
    [wheel] = folder.glob("*.whl")
    zipfile.ZipFile(wheel).extractall(folder / "installed")
    return folder / "installed"
