"""The script at the start of the package, with a release that only says from where it runs."""

import fcntl
import os
import platform
import shutil
import subprocess

import pytest

from common.packages import RELEASE_FILE
from ops.release.package import pack
from tests.support.waiting import DEADLINE_S

pytestmark = pytest.mark.skipif(platform.libc_ver()[0] != "glibc", reason="the package is for Linux with glibc")


class Package:
    def __init__(self, folder):
        tree = folder / "tree"
        (tree / "bin").mkdir(parents=True)
        (tree / "bin/barnabas").write_text('#!/bin/sh\necho "$1 runs from $0"\n')
        (tree / "bin/barnabas").chmod(0o755)
        (tree / "library").write_text("right")
        (tree / "link").symlink_to("library")
        self.file = pack(tree, "1.0.0", folder, is_quick=True)
        self.prefix = folder / "my prefix"
        self.stored = self.prefix / "releases" / (tree / RELEASE_FILE).read_text().strip()

    def store(self):
        self.stored.mkdir(parents=True)
        archive = self.file.read_bytes().partition(b"\nexit\n")[2]
        subprocess.run(["tar", "-xz", "--no-same-owner", "-C", self.stored], input=archive, check=True, umask=0o022)

    def run(self, *, has_space):
        if not has_space:
            self.file.write_bytes(self.file.read_bytes().replace(b'mb -ge "', b'mb -ge "999999999', 1))
        done = subprocess.run(
            ["sh", self.file, "--prefix", self.prefix], capture_output=True, text=True, timeout=DEADLINE_S
        )
        return done.stdout + done.stderr


@pytest.fixture
def package(tmp_path):
    return Package(tmp_path)


def make_folders(package, *names):
    for name in names:
        (package.prefix / name / "lib").mkdir(parents=True)


def test_leftovers_go_before_the_free_space_is_measured(package):
    # Process 1 runs, and is no package.
    make_folders(package, ".barnabas-unpacked-1", ".barnabas-unpacked-99999999", ".barnabas-temporary", ".mine", "data")
    assert "MB free" in package.run(has_space=False)
    assert sorted(os.listdir(package.prefix)) == [".mine", "data"]


def test_the_folders_of_a_running_installer_stay(package):
    names = [".barnabas-temporary", ".barnabas-unpacked-99999999"]
    make_folders(package, *names)
    lock = os.open(package.prefix, os.O_RDONLY)
    script = 'exec 9< "$0"; echo open; exec cat'
    words = ["sh", "-c", script, package.prefix / names[1]]
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as other:
            assert other.stdout.readline() == b"open\n"
            assert "package-installer runs" in package.run(has_space=True)
    finally:
        os.close(lock)
    assert sorted(os.listdir(package.prefix)) == names


def test_a_stored_release_needs_no_space(package):
    package.store()
    os.utime(package.stored / "library", (0, 0))
    assert f"package-installer runs from {package.stored}/bin" in package.run(has_space=False)


def change_silently(file):
    before = file.stat()
    file.write_text("wrong")
    os.utime(file, ns=(before.st_atime_ns, before.st_mtime_ns))


@pytest.mark.parametrize(
    "damage",
    [
        lambda stored: change_silently(stored / "library"),
        lambda stored: (stored / "library").write_text("wrong"),
        lambda stored: (stored / "library").unlink(),
        lambda stored: (stored / "library").chmod(0o600),
        lambda stored: (stored / "link").unlink(),
        lambda stored: shutil.rmtree(stored / "bin"),
    ],
)
def test_a_damaged_release_is_not_run(package, damage):
    package.store()
    damage(package.stored)
    assert f"package-installer runs from {package.prefix}/.barnabas-unpacked-" in package.run(has_space=True)
    assert os.listdir(package.prefix) == ["releases"]
