"""The package's folder `licenses`: the texts that its libraries bring, and a list with links to their source.

The list comes from the files of the build: conda's recipes, the wheels' metadata and SBOMs (CycloneDX), and the machine
code itself, for C libraries that a wheel links statically and does not declare.
"""

from __future__ import annotations

import json
import re
import shutil
from collections.abc import Iterable, Iterator, Sequence
from importlib.metadata import Distribution, distributions
from pathlib import Path
from typing import Any, NamedTuple

import yaml

from ops.release import ReleaseError

_SOURCE_LABELS = ("source", "source code", "repository", "github", "homepage")
"""Labels of Project-URL, the best first."""
_SOURCE_REFERENCES = ("distribution", "vcs", "website")
"""Types of an SBOM's external references, the best first."""
_SEE_SOURCE = "see its source"
_C_LIBRARIES = (
    # The name, a pattern in the machine code with the version if that is there, and the repository on GitHub.
    ("abseil", rb"absl\d+lts_(\d{8})", "abseil/abseil-cpp"),
    ("cJSON", rb"cJSON_Version", "DaveGamble/cJSON"),
    ("curl", rb"curl_easy_init", "curl/curl"),
    ("http-parser", rb"http_parser_parse_url", "nodejs/http-parser"),
    ("librdkafka", rb"rd_kafka_version_str", "confluentinc/librdkafka"),
    ("libuv", rb"uv_version_string", "libuv/libuv"),
    ("libyaml", rb"yaml_get_version", "yaml/libyaml"),
    ("llhttp", rb"llhttp_init", "nodejs/llhttp"),
    ("lz4", rb"LZ4_versionNumber", "lz4/lz4"),
    ("openssl", rb"OpenSSL (\d+\.\d+\.\d+) +\d+ \w+ \d{4}", "openssl/openssl"),
    ("xxHash", rb"XXH_versionNumber", "Cyan4973/xxHash"),
    ("zlib", rb"inflate (\d[\d.]+) Copyright", "madler/zlib"),
    ("zstd", rb"ZSTD_versionNumber", "facebook/zstd"),
)
_INTRODUCTION = """\
# Software in this package

The build generates this list. The folders beside it have the texts of the licenses.
"""
_INNER_INTRODUCTION = """\
## Libraries inside other libraries

These change only with the library that contains them. Their notices are in their source. The build finds them in that
library's SBOM, or by their names in its machine code, which does not always have a version.
"""


class Library(NamedTuple):
    name: str
    version: str
    license: str
    source: str
    """Links, in Markdown."""


def collect_licenses(licenses: Path, site_packages: Path, packages: Sequence[dict[str, Any]]) -> None:
    """`packages` are conda's records. Raises ReleaseError if the source of a library is unknown."""
    licenses.mkdir(exist_ok=True)
    libraries = {each["name"]: _collect_conda_package(licenses, each) for each in packages}
    inner: list[tuple[str, ...]] = []
    for wheel in distributions(path=[str(site_packages)]):
        if wheel.name not in libraries:
            libraries[wheel.name] = _collect_wheel(licenses, wheel)
        declared = set(_read_sboms(wheel, libraries[wheel.name].source))
        found = {each for each in _scan_machine_code(wheel) if each[:2] not in {other[:2] for other in declared}}
        inner += [(wheel.name, *each) for each in declared | found]
    tables = (_format_table(Library._fields, libraries.values()), _format_table(("in", *Library._fields), inner))
    (licenses / "README.md").write_text("\n".join([_INTRODUCTION, tables[0], _INNER_INTRODUCTION, tables[1]]))


def _collect_conda_package(licenses: Path, package: dict[str, Any]) -> Library:
    """The feedstock has conda-forge's patches and build scripts, which are part of the source."""
    info = Path(package["extracted_package_dir"], "info")
    if (info / "licenses").is_dir():
        shutil.copytree(info / "licenses", licenses / package["name"])
    if (rendered := info / "recipe" / "rendered_recipe.yaml").exists():  # From rattler-build.
        recipe = yaml.safe_load(rendered.read_text())["recipe"]
    else:
        recipe = yaml.safe_load((info / "recipe" / "meta.yaml").read_text())
    # Further URLs of one source are mirrors.
    urls = [url for each in _as_list(recipe.get("source")) for url in _as_list(each.get("url"))[:1]]
    feedstock = json.loads((info / "about.json").read_text()).get("extra", {})
    if feedstock.get("remote_url") and feedstock.get("sha"):
        urls.append(f"{feedstock['remote_url'].removesuffix('.git')}/tree/{feedstock['sha']}")
    return Library(package["name"], package["version"], package["license"], _format_links(package["name"], urls))


def _collect_wheel(licenses: Path, wheel: Distribution) -> Library:
    for file in wheel.files or ():
        is_license = "licenses" in file.parts or file.name.upper().startswith(("LICEN", "COPYING", "NOTICE"))
        if is_license or file.name == "METADATA":
            copy = licenses.joinpath(wheel.name, *file.parts[1:])
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(str(file.locate()), copy)

    def read(*fields: str) -> list[str]:
        return [value for field in fields for value in wheel.metadata.get_all(field) or () if value.strip()]

    labelled = {label.lower(): url.strip() for label, _, url in (each.partition(",") for each in read("Project-URL"))}
    urls = [*(labelled[each] for each in _SOURCE_LABELS if each in labelled), *read("Home-page")]
    name = [*read("License-Expression", "License"), "see its folder"][0].splitlines()[0]
    return Library(wheel.name, wheel.version, name, _format_links(wheel.name, urls[:1]))


def _read_sboms(wheel: Distribution, own_source: str) -> Iterator[Library]:
    for file in wheel.files or ():
        if file.suffix != ".json" or not ("sboms" in file.parts or file.name.endswith(".cdx.json")):
            continue
        for component in json.loads(file.read_text()).get("components", ()):
            if component.get("scope") == "excluded" or component["name"] == wheel.name:  # The former only builds it.
                continue
            references = {each["type"]: each["url"] for each in component.get("externalReferences", ())}
            urls = [references[each] for each in _SOURCE_REFERENCES if each in references]
            purl = component.get("purl", "")
            if urls:
                source = _format_links(component["name"], urls[:1])
            elif purl.startswith("pkg:cargo/") and "file://" not in purl:
                source = f"`{purl}`"
            else:  # The wheel's source has a copy.
                source = own_source
            names = [_name_license(each) for each in component.get("licenses", ())]
            yield Library(component["name"], component.get("version", ""), ", ".join(names) or _SEE_SOURCE, source)


def _name_license(entry: dict[str, Any]) -> str:
    return str(entry.get("expression") or entry["license"].get("id") or entry["license"]["name"])


def _scan_machine_code(wheel: Distribution) -> Iterator[Library]:
    for file in wheel.files or ():
        if ".so" in file.suffixes:
            code = file.read_binary()
            for name, pattern, repository in _C_LIBRARIES:
                if found := re.search(pattern, code):
                    version = b"".join(found.groups()).decode()
                    yield Library(name, version, _SEE_SOURCE, f"<https://github.com/{repository}>")


def _as_list(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value] if value else []


def _format_links(name: str, urls: Sequence[str]) -> str:
    if not urls:
        raise ReleaseError(f"the metadata of {name} has no link to its source")
    return " ".join(f"<{each}>" for each in urls)


def _format_table(columns: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    lines = [columns, ["---"] * len(columns), *sorted(rows, key=lambda row: [each.lower() for each in row])]
    return "".join("| " + " | ".join(cell.replace("|", r"\|") for cell in line) + " |\n" for line in lines)
