"""Images that stand in for those beside Kafka in compose files, so that the checks need no registry.

zookeeper   Apache ZooKeeper
connect     Apache Kafka Connect
manager     a client with Kafka Manager's library, Curator (tests/features/zookeeper_bridge)
"""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from functools import cache
from pathlib import Path

from tests.features.zookeeper_bridge import curator
from tests.packaging.compose.engine import docker
from tests.support import zookeeper
from tests.support.kafka_peer import kafka_libs
from tests.support.maven import libraries

HERE = Path(__file__).parent


@cache
def companion(name: str) -> str:
    """Builds the image, and returns its name."""
    image = f"barnabas-test-{name}"
    base = [f"--build-arg=PYTHON_IMAGE={os.environ['PYTHON_IMAGE']}"] if "PYTHON_IMAGE" in os.environ else []
    with tempfile.TemporaryDirectory() as folder:
        context = Path(shutil.copytree(HERE, Path(folder, "context")))
        for each in ("zookeeper", "connect", "manager"):
            (context / each).mkdir()
        _fill(name, context / name)
        docker("build", "--quiet", "--target", name, "--tag", image, *base, str(context))
    return image


def _fill(name: str, folder: Path) -> None:
    if name == "zookeeper":
        jars = libraries(f"zookeeper-{zookeeper.VERSION}", zookeeper.ARTIFACTS)
    elif name == "connect":
        jars = kafka_libs()
    else:
        jars = curator.jars()
        subprocess.run(["javac", "-cp", f"{jars}/*", "-d", folder, curator.SOURCE], check=True)
    shutil.copytree(jars, folder, dirs_exist_ok=True, ignore=shutil.ignore_patterns("rocksdb*", "scala*"))
