"""A Python environment in which every process behaves as on a Mac (see `sitecustomize.py`).

python -m tests.packaging.macos.environment /tmp/mac && /tmp/mac/bin/python -m barnabas serve
"""

from __future__ import annotations

import site
import sys
import venv
from pathlib import Path
from unittest import mock

from ops.build_native import TARGET, build_native

ROOT = Path(__file__).resolve().parents[3]
WITHOUT_LINUX = "cc -U__linux__"


def emulated_mac(directory: Path) -> Path:
    """Makes the environment, which has all that this process can import, and returns its Python."""
    venv.EnvBuilder(symlinks=True).create(directory)
    [packages] = directory.glob("lib/python*/site-packages")
    (packages / "sitecustomize.py").symlink_to(Path(__file__).with_name("sitecustomize.py"))
    lines = [f"import site; site.addsitedir({each!r})\n" for each in site.getsitepackages()]
    (packages / "ours.pth").write_text("".join(lines))
    with mock.patch.dict("os.environ", CC=WITHOUT_LINUX):
        build_native(ROOT, packages / TARGET.name)
    return directory / "bin" / "python"


if __name__ == "__main__":
    print(emulated_mac(Path(sys.argv[1])))  # noqa: T201
