"""The package's list of libraries, from small stand-ins. test_package.py checks that of a real build."""

import json

import pytest

from ops.release import ReleaseError
from ops.release.package_licenses import collect_licenses


def write_files(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def add_wheel(site, metadata, files):
    files = {"tool-1.0.dist-info/METADATA": f"Name: tool\nVersion: 1.0\n{metadata}", **files}
    write_files(site, {**files, "tool-1.0.dist-info/RECORD": "".join(f"{each},,\n" for each in files)})


def test_it_links_the_source_of_packages_wheels_and_their_contents(tmp_path):
    write_files(
        tmp_path / "gcc/info",
        {
            "recipe/meta.yaml": "source: [{url: [https://gnu.example/gcc.tgz, https://mirror.example/gcc.tgz]}]",
            "about.json": json.dumps({"extra": {"remote_url": "https://git.example/feedstock.git", "sha": "abc"}}),
            "licenses/COPYING": "text",
        },
    )
    vcs = [{"type": "documentation", "url": "https://docs.example"}, {"type": "vcs", "url": "https://git.example/a"}]
    components = [
        {"name": "crate", "version": "2", "licenses": [{"expression": "MIT"}], "externalReferences": vcs},
        {"name": "own", "version": "3", "licenses": [{"license": {"id": "ISC"}}], "purl": "pkg:cargo/own?url=file://a"},
        {"name": "unlinked", "version": "4", "purl": "pkg:cargo/unlinked@4"},
        {"name": "compiler", "version": "5", "scope": "excluded"},
    ]
    add_wheel(
        tmp_path / "site",
        "License: A | B\nProject-URL: Homepage, https://tool.example\nProject-URL: Source, https://git.example/tool\n",
        {
            "tool-1.0.dist-info/sboms/tool.json": json.dumps({"components": components}),
            "tool.libs/libtool.so.1": "\0OpenSSL 3.5.8 25 Aug 2026\0uv_version_string\0",
        },
    )
    package = {"name": "libgcc", "version": "16", "license": "GPL", "extracted_package_dir": tmp_path / "gcc"}
    collect_licenses(tmp_path / "licenses", tmp_path / "site", [package])
    lines = (tmp_path / "licenses/README.md").read_text().splitlines()
    assert [each for each in lines if each.startswith(("| libgcc", "| tool"))] == [
        "| libgcc | 16 | GPL | <https://gnu.example/gcc.tgz> <https://git.example/feedstock/tree/abc> |",
        r"| tool | 1.0 | A \| B | <https://git.example/tool> |",
        "| tool | crate | 2 | MIT | <https://git.example/a> |",
        "| tool | libuv |  | see its source | <https://github.com/libuv/libuv> |",
        "| tool | openssl | 3.5.8 | see its source | <https://github.com/openssl/openssl> |",
        "| tool | own | 3 | ISC | <https://git.example/tool> |",
        "| tool | unlinked | 4 | see its source | `pkg:cargo/unlinked@4` |",
    ]
    assert (tmp_path / "licenses/libgcc/COPYING").exists() and (tmp_path / "licenses/tool/METADATA").exists()


def test_a_library_without_a_link_fails_the_build(tmp_path):
    add_wheel(tmp_path / "site", "", {})
    with pytest.raises(ReleaseError, match="tool has no link"):
        collect_licenses(tmp_path / "licenses", tmp_path / "site", [])
