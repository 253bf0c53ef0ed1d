"""The C extension passes its tests on ARM64, and a node there recovers and compacts logs that x86-64 has written."""

import os
import platform
import random
import shlex
import shutil
import subprocess
import sys
from contextlib import contextmanager

import pytest

from protocol.records.batch import iter_batches
from tests.packaging.arm64.environment import COMPILER, ROOT, TOOLS, build_extension, create_environment
from tests.support.librdkafka import create_topic, produce, producer, read_all
from tests.support.needs import needs_linux, needs_tool
from tests.support.node import BarnabasNode, running_node
from tests.support.waiting import DEADLINE_S, poll

pytestmark = pytest.mark.long

CRC_TESTS = "tests/unit/protocol/records/test_native_crc.py"
# Emulation is slow, so the mark `extended` is included only for files that have no other tests.
QUICK, EXTENDED = "not extended and not long", "not long"
EXTENSION_TESTS = {
    "tests/unit/protocol/records": QUICK,
    "tests/unit/protocol/test_tables.py": QUICK,
    "tests/unit/storage/test_batch_runs.py": QUICK,
    "tests/unit/storage/test_files.py": QUICK,
    "tests/unit/storage/damage/test_verification.py": QUICK,
    # Not the whole folder: test_key_map.py checks madvise, which QEMU ignores.
    "tests/unit/storage/compaction/test_compact.py": QUICK,
    "tests/unit/storage/compaction/test_damage.py": QUICK,
    "tests/unit/broker/api/fast_path": QUICK,
    "tests/unit/broker/api/fast_path/test_commits.py": EXTENDED,
    "tests/unit/broker/coordinator/runtime/test_batches.py": QUICK,
    "tests/unit/broker/coordinator/runtime/test_latest_records.py": EXTENDED,
    "tests/unit/broker/environment/test_gc_scheduler.py": EXTENDED,
    "tests/unit/broker/replication/directories/test_sync_fast_path.py": QUICK,
    "tests/unit/broker/replication/follower/test_fast_path.py": QUICK,
}
CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
TOPIC = "events"
KEYS = 50
SMALL_SEGMENTS = {"internal.segment.bytes": "65536"}


@pytest.fixture(scope="module")
def python(tmp_path_factory):
    needs_linux("QEMU runs single programs only on Linux")
    if platform.machine() != "x86_64":
        pytest.skip("the data must come from x86-64")
    for tool in TOOLS:
        needs_tool(shutil.which(tool) is not None, tool)
    python = create_environment(tmp_path_factory.mktemp("arm64") / "python")
    # Without the extension, its tests would be skipped, and the nodes would use Python.
    assert describe(python) == "aarch64 True"
    return python


def run(*command, **variables):
    done = subprocess.run(command, cwd=ROOT, env={**os.environ, **variables}, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout[-8000:] + done.stderr[-8000:]
    return done.stdout.strip()


def describe(python, **variables):
    """Returns the architecture, and whether the extension uses CRC instructions."""
    code = "import os; from protocol.native import native; print(os.uname().machine, native.has_crc_instructions)"
    return run(python, "-c", code, **variables)


def run_tests(python, path, folder, marks=QUICK, **variables):
    options = ["-q", "-n", "0", "-m", marks, "-p", "no:cacheprovider", f"--basetemp={folder}"]
    run(python, "-m", "pytest", *options, path, **variables)


@pytest.mark.timeout(3000)  # The first case also creates the environment.
@pytest.mark.parametrize("path", EXTENSION_TESTS)
def test_the_extension_passes_its_tests(python, path, tmp_path):
    run_tests(python, path, tmp_path, EXTENSION_TESTS[path])


def find_clang(_):
    needs_tool(shutil.which("clang-22") is not None, "clang-22")
    return "clang-22 --target=aarch64-linux-gnu"


def install_zig(folder):
    """As in `make wheels`."""
    run(sys.executable, "-m", "pip", "install", "--quiet", f"--target={folder}", "ziglang")
    return shlex.join([str(folder / "ziglang" / "zig"), "cc", "-s", "-target", "aarch64-linux-gnu.2.17"])


@pytest.mark.parametrize("prepare_compiler", [find_clang, install_zig], ids=["clang", "zig"])
def test_other_compilers_build_it_with_crc_instructions(python, prepare_compiler, tmp_path):
    library = tmp_path / "_native.abi3.so"
    build_extension(python, prepare_compiler(tmp_path / "compiler"), library)
    assert describe(python, ARM64_EXTENSION=str(library)) == "aarch64 True"
    run_tests(python, CRC_TESTS, tmp_path / "tests", ARM64_EXTENSION=str(library))


def test_without_crc_instructions_the_tables_are_used(python, tmp_path):
    """Each of QEMU's processors has the instructions, so a library hides them."""
    source, library = tmp_path / "no_features.c", tmp_path / "no_features.so"
    source.write_text("unsigned long getauxval(unsigned long type) { return 0; }\n")
    run(COMPILER, "-shared", "-fPIC", source, "-o", library)
    hidden = {"QEMU_SET_ENV": f"LD_PRELOAD={library}"}
    assert describe(python, **hidden) == "aarch64 False"
    run_tests(python, "tests/unit/storage/test_batch_runs.py", tmp_path / "tests", **hidden)


@contextmanager
def emulated_node(python, directory, properties=None):
    node = BarnabasNode(directory, properties)
    try:
        node.spawn(command=[str(python), *node.command()[1:]])
        yield node.await_ready()
    finally:
        node.kill()


def write_with_each_codec(bootstrap):
    """The values have many lengths, and bytes above 127, because `char` is unsigned on ARM64 Linux."""
    draw = random.Random(1)
    for codec in CODECS:
        values = [draw.randbytes(draw.randrange(8, 200)) * 3 for _ in range(400)]
        settings = {"compression.type": codec, "enable.idempotence": True}
        produce(bootstrap, TOPIC, values, settings, keys=KEYS, values_at_once=10)


def write_transactions(bootstrap):
    writer = producer(bootstrap, {"transactional.id": "writer"})
    writer.init_transactions(DEADLINE_S)
    for value, end in (b"committed", writer.commit_transaction), (b"aborted", writer.abort_transaction):
        writer.begin_transaction()
        writer.produce(TOPIC, value, key=b"\xff\x80")
        assert writer.flush(DEADLINE_S) == 0
        end(DEADLINE_S)


def read_committed(node):
    return read_all(node.bootstrap, TOPIC, isolation="read_committed", settings={"check.crcs": True})


def test_recovery_rebuilds_the_indexes_and_drops_a_damaged_last_batch(python, tmp_path):
    with running_node(tmp_path) as node:
        create_topic(node.bootstrap, TOPIC, config=SMALL_SEGMENTS)
        write_transactions(node.bootstrap)
        write_with_each_codec(node.bootstrap)
        written = read_committed(node)
    folder = node.data / f"{TOPIC}-0"
    *closed, active = sorted(folder.glob("*.log"))
    indexes = {path: path.read_bytes() for each in closed for path in folder.glob(f"{each.stem}.*index")}
    assert {path.suffix for path in indexes} == {".index", ".timeindex", ".txnindex"}
    for path in indexes:
        path.unlink()
    data = bytearray(active.read_bytes())
    *_, last_batch = iter_batches(bytes(data))
    data[-1] ^= 0x80
    active.write_bytes(data)
    intact = [each for each in written if each.offset < last_batch.base_offset]

    with emulated_node(python, tmp_path) as node:
        assert read_committed(node) == intact != written
        assert node.stop() == 0
    assert {path: path.read_bytes() for path in indexes} == indexes
    node.check_files()


def test_compaction_keeps_the_last_value_of_each_key(python, tmp_path):
    with running_node(tmp_path, {"log.cleaner.enable": "false"}) as node:
        config = {**SMALL_SEGMENTS, "cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0"}
        create_topic(node.bootstrap, TOPIC, config=config)
        write_transactions(node.bootstrap)
        write_with_each_codec(node.bootstrap)
        written = read_committed(node)
        assert node.stop() == 0
    active_offset = int(max((node.data / f"{TOPIC}-0").glob("*.log")).stem)
    latest = {each.key: each for each in written if each.offset < active_offset}
    expected = [each for each in written if each.offset >= active_offset or each == latest[each.key]]
    assert len(expected) < len(written) / 2

    with emulated_node(python, tmp_path, {"log.cleaner.backoff.ms": "100"}) as node:
        poll(lambda: read_committed(node), expected.__eq__, "the closed segments are compacted", pause_s=0.5)
        assert node.stop() == 0
    node.check_files()
    with running_node(tmp_path) as node:
        assert read_committed(node) == expected
