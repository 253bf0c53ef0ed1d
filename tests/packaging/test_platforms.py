"""Each system and Python of docs/start/install.md gets the libraries that the page says, and a wheel of each.

A project that depends on Barnabas gets their newest versions.
"""

import email
import itertools
import json
import re
import shutil
import subprocess
import sys
import tarfile
import tomllib
import zipfile
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial

import pytest
from hatchling.builders.wheel import WheelBuilder
from packaging import tags
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from tests.packaging.programs import ROOT, run
from tests.support.manual import section

PAGE = section("start/install") + section("start/install", "Platforms")
OLDEST_PYTHON, NEWEST_PYTHON = map(int, re.search(r"Python 3\.(\d+) to 3\.(\d+)", PAGE).groups())
PYTHONS = [f"3.{minor}" for minor in range(OLDEST_PYTHON, NEWEST_PYTHON + 1)]
THIS_PYTHON = f"3.{sys.version_info.minor}"
GLIBC_MINOR = re.search(r"glibc 2\.(\d+) or later", PAGE)[1]
OLDEST_MACOS = int(re.search(r"macOS (\d+) or later", PAGE)[1])
MACOS_VERSIONS = (11, 12, 13, 14, 15, 26)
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

    @property
    def wheel_platform(self):
        if self.macos:
            return f"macosx_{self.macos}_0_{self.processor.replace('aarch64', 'arm64')}"
        return f"{'musllinux_1_2' if self.name == 'Alpine' else 'manylinux_2_28'}_{self.processor}"

    def markers(self, python):
        common = {"python_version": python, "python_full_version": f"{python}.0", "platform_machine": self.processor}
        if not self.macos:
            return common | {"sys_platform": "linux", "platform_system": "Linux"}
        processor = self.processor.replace("aarch64", "arm64")
        return common | {"sys_platform": "darwin", "platform_system": "Darwin", "platform_machine": processor}


SYSTEMS = [
    System(name, processor, macos)
    for name, macos in [("Linux", 0), ("Alpine", 0), *(("macOS", each) for each in MACOS_VERSIONS)]
    for processor in ("x86_64", "aarch64")
    if not 0 < macos < OLDEST_MACOS
]
LINUX = System("Linux", "x86_64")


def built_requirements(folder, system):
    """The dependencies of a wheel that an installer builds from the folder."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(tags, "sys_tags", lambda: [tags.Tag("cp314", "cp314", system.wheel_platform)])
        return {Requirement(each) for each in WheelBuilder(str(folder)).metadata.core.dependencies}


@pytest.fixture(scope="module")
def of_clone():
    return {system: built_requirements(ROOT, system) for system in SYSTEMS}


def selected(of_clone, system, python):
    markers = system.markers(python)
    return [each for each in of_clone[system] if not each.marker or each.marker.evaluate(markers)]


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


def test_the_published_wheels_have_no_upper_limit_and_only_markers_that_all_tools_know(of_clone):
    """Poetry 1.8 fails on markers about the version of the kernel."""
    assert {each.operator for requirement in of_clone[LINUX] for each in requirement.specifier} == {">="}
    assert [
        each for each in set().union(*of_clone.values()) if re.search("platform_(version|release)", str(each))
    ] == []


def build(target, folder):
    # A compiler would take most of the time, and does not change the dependencies.
    run(sys.executable, "-m", "hatchling", "build", "--target", target, "--directory", folder, cwd=ROOT, CC="false")
    [file] = folder.iterdir()
    return file


@pytest.mark.extended
def test_the_wheel_has_the_dependencies_of_a_clone(tmp_path):
    with zipfile.ZipFile(build("wheel", tmp_path)) as wheel:
        [name] = (each for each in wheel.namelist() if each.endswith(".dist-info/METADATA"))
        listed = email.message_from_bytes(wheel.read(name)).get_all("Requires-Dist")
    assert {Requirement(each) for each in listed if "extra ==" not in each} == {
        Requirement(each) for each in WheelBuilder(str(ROOT)).metadata.core.dependencies
    }


@pytest.mark.extended
def test_the_sdist_has_the_dependencies_of_a_clone_on_the_system_that_installs_it(of_clone, tmp_path):
    with tarfile.open(build("sdist", tmp_path)) as sdist:
        for member in sdist:
            if member.name.count("/") == 1 or member.name.endswith("/common/version.py"):
                path = tmp_path / "sources" / member.name.partition("/")[2]
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(sdist.extractfile(member).read())
    sources = tmp_path / "sources"
    assert {system: built_requirements(sources, system) for system in of_clone} == of_clone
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
    assert missing_wheels(uv, ["google-re2==1.1.20251105"], system, "3.14") == ["google-re2 1.1.20251105"]


def write_wheel(folder, requirements):
    """Writes a wheel of Barnabas that has only its metadata."""
    lines = ["Metadata-Version: 2.1", "Name: barnabas", "Version: 1.0", *(f"Requires-Dist: {x}" for x in requirements)]
    with zipfile.ZipFile(file := folder / "barnabas-1.0-py3-none-any.whl", "w") as wheel:
        wheel.writestr("barnabas-1.0.dist-info/METADATA", "\n".join([*lines, ""]))
        wheel.writestr("barnabas-1.0.dist-info/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        wheel.writestr("barnabas-1.0.dist-info/RECORD", "")
    return file


def read_pins(text):
    pins = [Requirement(each) for each in text.splitlines() if re.match(r"[\w.-]+==", each)]
    pins = [each for each in pins if not each.marker or each.marker.evaluate()]
    return {canonicalize_name(each.name): next(iter(each.specifier)).version for each in pins}


def lock_with_uv(uv, wheel):
    project = f'[project]\nname = "shop"\nversion = "1"\nrequires-python = ">={THIS_PYTHON}"\n'
    (wheel.parent / "pyproject.toml").write_text(project)
    run(uv, "add", "--quiet", "--no-sync", "--python", sys.executable, wheel, cwd=wheel.parent)
    return read_pins(
        run(uv, "export", "--quiet", "--frozen", "--no-hashes", "--python", sys.executable, cwd=wheel.parent)
    )


def lock_with_poetry(requirement, uv, wheel):
    """Only an installation evaluates the markers, so this reads the plan of one."""
    folder = wheel.parent
    (folder / "pyproject.toml").write_text(
        "[tool.poetry]\npackage-mode = false\n[tool.poetry.dependencies]\n"
        f'python = "^{THIS_PYTHON}"\nbarnabas = {{path = "{wheel.name}"}}\n'
    )
    for name in ("poetry", "project"):
        run(uv, "venv", "--quiet", "--python", sys.executable, folder / name)
    run(uv, "pip", "install", "--quiet", "--python", folder / "poetry", requirement)
    variables = {
        "VIRTUAL_ENV": str(folder / "project"),
        "POETRY_CACHE_DIR": str(folder / "cache"),
        "POETRY_KEYRING_ENABLED": "false",
    }
    plan = run(folder / "poetry" / "bin" / "poetry", "install", "--dry-run", "--no-ansi", cwd=folder, **variables)
    return dict(re.findall(r"Installing (\S+) \((\S+)\)", plan))


def lock_with_pip(_, wheel):
    report = run(
        sys.executable, "-m", "pip", "install", "--quiet", "--dry-run", "--ignore-installed", "--report=-", wheel
    )
    chosen = [each["metadata"] for each in json.loads(report)["install"]]
    return {canonicalize_name(each["name"]): each["version"] for each in chosen}


LOCKERS = {
    "uv": lock_with_uv,
    "poetry": partial(lock_with_poetry, "poetry"),
    "poetry-1.8": partial(lock_with_poetry, "poetry==1.8.*"),
    "pip": lock_with_pip,
}


def find_held_back(uv, lock, requirements, folder):
    """Returns the libraries that a project on this machine gets in another version than the newest."""
    names = {canonicalize_name(each.name) for each in requirements if not each.marker or each.marker.evaluate()}
    (folder / "names.txt").write_text("\n".join(names))
    newest = read_pins(
        run(uv, "pip", "compile", "--quiet", "--no-deps", "--python", sys.executable, folder / "names.txt")
    )
    assert newest.keys() == names
    locked = lock(uv, write_wheel(folder, requirements))
    return {name: locked.get(name) for name in names if locked.get(name) != newest[name]}


@pytest.mark.long
@pytest.mark.xdist_group("platforms")
@pytest.mark.skipif(sys.platform != "linux", reason="old Macs are meant to be held back")
class TestProjectThatDependsOnBarnabas:
    @pytest.mark.parametrize("tool", LOCKERS)
    def test_it_gets_the_newest_libraries(self, tool, of_clone, uv, tmp_path):
        assert find_held_back(uv, LOCKERS[tool], of_clone[LINUX], tmp_path) == {}

    @pytest.mark.parametrize("macos", [12, 14])
    def test_a_lock_file_from_an_old_mac_has_them_for_linux(self, macos, of_clone, uv, tmp_path):
        assert find_held_back(uv, lock_with_uv, of_clone[System("macOS", "x86_64", macos)], tmp_path) == {}

    def test_the_check_finds_a_limit_for_another_system(self, uv, tmp_path):
        requirements = [Requirement("cryptography"), Requirement("cryptography<49; sys_platform == 'darwin'")]
        assert list(find_held_back(uv, lock_with_uv, requirements, tmp_path)) == ["cryptography"]
