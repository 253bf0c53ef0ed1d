"""Each system and Python of docs/start/install.md gets the libraries that the page says, and a wheel of each."""

import email
import itertools
import re
import shutil
import subprocess
import sys
import tarfile
import tomllib
import zipfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

import pytest
from hatchling.builders.wheel import WheelBuilder
from packaging import tags
from packaging.requirements import Requirement

from tests.packaging.programs import ROOT, run
from tests.support.manual import section

PAGE = section("start/install") + section("start/install", "Platforms")
OLDEST_PYTHON, NEWEST_PYTHON = map(int, re.search(r"Python 3\.(\d+) to 3\.(\d+)", PAGE).groups())
PYTHONS = [f"3.{minor}" for minor in range(OLDEST_PYTHON, NEWEST_PYTHON + 1)]
GLIBC_MINOR = re.search(r"glibc 2\.(\d+) or later", PAGE)[1]
OLDEST_MACOS = int(re.search(r"macOS (\d+) or later", PAGE)[1])
DARWIN_OF_MACOS = {11: 20, 12: 21, 13: 22, 14: 23, 15: 24, 26: 25}
FEATURE_LIBRARIES = {"confluent-kafka", "google-re2"}
"""Any other library is either always installed, or has a replacement."""


@dataclass(frozen=True)
class System:
    name: str
    processor: str
    macos: int = 0

    def __str__(self):
        return f"{self.name}{self.macos or ''}-{self.processor}"

    @property
    def uv_platform(self):
        suffixes = {"Linux": f"manylinux_2_{GLIBC_MINOR}", "Alpine": "unknown-linux-musl", "macOS": "apple-darwin"}
        return f"{self.processor}-{suffixes[self.name]}"

    def markers(self, python):
        common = {"python_version": python, "python_full_version": f"{python}.0", "platform_machine": self.processor}
        if not self.macos:
            kernel = {"platform_release": "6.1.0-13-amd64", "platform_version": "#1 SMP Debian 6.1.55-1 (2023-09-29)"}
            return common | kernel | {"sys_platform": "linux", "platform_system": "Linux"}
        release = f"{DARWIN_OF_MACOS[self.macos]}.6.0"
        return common | {
            "sys_platform": "darwin",
            "platform_system": "Darwin",
            "platform_machine": self.processor.replace("aarch64", "arm64"),
            "platform_release": release,
            "platform_version": f"Darwin Kernel Version {release}: Mon Jul 29 21:14:30 PDT 2024; root:xnu/RELEASE",
        }


SYSTEMS = [
    System(name, processor, macos)
    for name, macos in [("Linux", 0), ("Alpine", 0), *(("macOS", each) for each in DARWIN_OF_MACOS)]
    for processor in ("x86_64", "aarch64")
    if not 0 < macos < OLDEST_MACOS
]


def built_requirements(folder, *, has_musl):
    """The dependencies of a wheel that an installer builds from the folder."""
    platform = "musllinux_1_2_x86_64" if has_musl else "manylinux_2_28_x86_64"
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(tags, "sys_tags", lambda: [tags.Tag("cp311", "cp311", platform)])
        return {Requirement(each) for each in WheelBuilder(str(folder)).metadata.core.dependencies}


@pytest.fixture(scope="module")
def of_clone():
    return {has_musl: built_requirements(ROOT, has_musl=has_musl) for has_musl in (False, True)}


def selected(of_clone, system, python):
    """Evaluates the markers with pip's library. For another system, uv would leave `platform_version` empty."""
    markers = system.markers(python)
    return [each for each in of_clone[system.name == "Alpine"] if not each.marker or each.marker.evaluate(markers)]


def left_out_by_page(system, python):
    def is_within(number, text):
        bounds = [int(each) for each in re.findall(r"(?:3\.)?(\d+)", text)]
        return not bounds or bounds[0] <= number <= bounds[-1]

    for name, versions, pythons, libraries in re.findall(r"^\| (\w+)(.*?) \| (3\..+?) \| (.+) \|$", PAGE, re.M):
        if name == system.name and is_within(system.macos, versions) and is_within(int(python[2:]), pythons):
            return set(libraries.split(", "))
    return set()


def test_the_page_names_the_libraries_that_a_system_lacks(of_clone):
    cases = list(itertools.product(SYSTEMS, PYTHONS))
    left_out = {case: FEATURE_LIBRARIES - {each.name for each in selected(of_clone, *case)} for case in cases}
    assert left_out == {case: left_out_by_page(*case) for case in cases}


def build(target, folder):
    # A compiler would take most of the time, and does not change the dependencies.
    run(sys.executable, "-m", "hatchling", "build", "--target", target, "--directory", folder, cwd=ROOT, CC="false")
    [file] = folder.iterdir()
    return file


@pytest.mark.extended
def test_the_wheel_has_the_dependencies_of_a_clone(of_clone, tmp_path):
    with zipfile.ZipFile(build("wheel", tmp_path)) as wheel:
        [name] = (each for each in wheel.namelist() if each.endswith(".dist-info/METADATA"))
        listed = email.message_from_bytes(wheel.read(name)).get_all("Requires-Dist")
    assert {Requirement(each) for each in listed if "extra ==" not in each} == of_clone[False]


@pytest.mark.extended
def test_the_sdist_has_the_dependencies_of_a_clone_on_the_system_that_installs_it(of_clone, tmp_path):
    with tarfile.open(build("sdist", tmp_path)) as sdist:
        for member in sdist:
            if member.name.count("/") == 1 or member.name.endswith("/common/version.py"):
                path = tmp_path / "sources" / member.name.partition("/")[2]
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(sdist.extractfile(member).read())
    sources = tmp_path / "sources"
    assert {has_musl: built_requirements(sources, has_musl=has_musl) for has_musl in of_clone} == of_clone
    # Otherwise uv does not ask the build backend.
    assert "Requires-Dist" in email.message_from_bytes((sources / "PKG-INFO").read_bytes()).get_all("Dynamic")


@pytest.fixture(scope="module")
def uv(tmp_path_factory):
    if found := shutil.which("uv"):
        return found
    folder = tmp_path_factory.mktemp("uv")
    run(sys.executable, "-m", "pip", "install", "--quiet", "--target", folder, "uv")
    return folder / "bin" / "uv"


def missing_wheels(uv, requirements, system, python):
    """Resolves as pip and uv do: they take the newest allowed version, with or without a wheel."""
    command = [uv, "pip", "compile", "-", "--quiet", "--no-header", "--format=pylock.toml", "--python", sys.executable]
    command += [f"--python-version={python}", f"--python-platform={system.uv_platform}"]
    if system.macos:
        command = ["env", f"MACOSX_DEPLOYMENT_TARGET={system.macos}.0", *command]
    done = subprocess.run(command, input="\n".join(requirements), capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    # uv lists only the wheels that fit the system and the Python.
    packages = tomllib.loads(done.stdout)["packages"]
    return [f"{each['name']} {each['version']}" for each in packages if not each.get("wheels")]


@pytest.mark.long
@pytest.mark.xdist_group("platforms")
@pytest.mark.parametrize("system", SYSTEMS, ids=str)
def test_each_library_has_a_wheel(system, of_clone, uv):
    """It asks the package index, so a library's new release can fail it."""
    extras = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["optional-dependencies"]
    optional = [] if system.name == "Alpine" else extras["sql"]

    def check(python):
        requirements = [f"{each.name}{each.specifier}" for each in selected(of_clone, system, python)]
        return missing_wheels(uv, requirements + optional, system, python)

    with ThreadPoolExecutor(len(PYTHONS)) as threads:
        missing = dict(zip(PYTHONS, threads.map(check, PYTHONS), strict=True))
    assert missing == {python: [] for python in PYTHONS}


@pytest.mark.long
@pytest.mark.xdist_group("platforms")
@pytest.mark.parametrize("system", [System("macOS", "aarch64", 12), System("Alpine", "x86_64")], ids=str)
def test_the_check_finds_a_library_whose_wheels_are_for_other_systems(system, uv):
    assert missing_wheels(uv, ["google-re2==1.1.20251105"], system, "3.13") == ["google-re2 1.1.20251105"]
