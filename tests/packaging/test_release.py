"""Versions, the lock file, the workflows, and the refusals of `make release`."""

import re
import shutil

import pytest
import yaml

from commands.installer.rules import OLDEST_COMPATIBLE_RELEASE
from common.version import __version__
from hatch_build import REPOSITORY_VARIABLE, build_version
from ops.release import ReleaseError, build, lock, publish
from ops.release.versions import changelog_problem, chart_version, image_tag, outdated_copies
from protocol import exchange
from tests.packaging.programs import ROOT, commit_all, run
from tests.shards.table import NAMES as SHARDS
from tests.support.needs import needs, needs_docker, needs_tool
from tests.support.releases import PREVIOUS_RELEASE, read_files, resolve_commit


def test_the_chart_and_the_manual_have_the_version_of_the_package():
    assert outdated_copies(__version__) == {}
    assert [text.count("9.0.0-dev1") for text in outdated_copies("9.0.0.dev1").values()] == [2, 2]


def test_the_changelog_agrees_with_the_version():
    assert changelog_problem(__version__, (ROOT / "CHANGELOG.md").read_text()) is None


@pytest.mark.extended
def test_the_previous_release_of_the_tests_is_that_of_the_changelog():
    """Otherwise the soak test would upgrade from an older release, and outdated records of shards would count."""
    source = run("git", "show", f"{resolve_commit(PREVIOUS_RELEASE)}:common/version.py", cwd=ROOT)
    [version] = re.findall(r'(?m)^__version__ = "(.+)"', source)
    released = re.findall(r"(?m)^## (\d\S+)", (ROOT / "CHANGELOG.md").read_text())
    # The commit of a release cannot name itself, so it still names the release before it.
    assert version in (released[:2] if __version__ == released[0] else released[:1])
    assert version == OLDEST_COMPATIBLE_RELEASE


@pytest.mark.extended
def test_the_changelog_names_the_commit_of_each_earlier_release():
    """Users need it to upgrade through that release."""
    commits = {}
    for version, details in re.findall(r"(?m)^## (\d\S+)(.*)", (ROOT / "CHANGELOG.md").read_text()):
        if version != __version__:  # The commit of a release cannot name itself.
            [commits[version]] = re.findall(r"commit (\w+)\)", details)
    for version, commit in commits.items():
        assert f'__version__ = "{version}"' in read_files(commit, "common/version.py", "barnabas/__init__.py")
    assert resolve_commit(commits[OLDEST_COMPATIBLE_RELEASE]) == PREVIOUS_RELEASE


@pytest.mark.parametrize(
    ("version", "headings", "problem"),
    [
        ("1.2.0", ["1.2.0 (2027-01-05)", "1.1.0"], None),
        ("1.3.0.dev0", ["Unreleased", "1.2.0 (2027-01-05)"], None),
        ("1.2.0", ["Unreleased", "1.2.0 (2027-01-05)"], "has changes after 1.2.0"),
        ("1.2.0", ["1.2.0"], "YYYY-MM-DD"),
        ("1.2.0.dev0", ["Unreleased", "1.2.0 (2027-01-05)"], "sorts before"),
        ("1.3.0.dev0", ["1.2.0 (2027-01-05)"], "Unreleased"),
        ("1.3", ["1.3 (2027-01-05)"], "neither the form"),
    ],
)
def test_changes_after_a_release_need_another_version(version, headings, problem):
    found = changelog_problem(version, "".join(f"## {heading}\n\n- A change.\n" for heading in headings))
    assert found is None if problem is None else problem in found


def test_only_a_clean_tag_builds_the_plain_version(tmp_path):
    needs(shutil.which("git") is not None, "git")
    source = tmp_path / "common" / "version.py"
    source.parent.mkdir()
    source.write_text('__version__ = "1.2.0"\n')
    assert build_version(tmp_path) == "1.2.0"
    commit = commit_all(tmp_path)[:8]
    assert build_version(tmp_path) == f"1.2.0+g{commit}"
    run("git", "update-ref", "refs/tags/v1.2.0", "HEAD", cwd=tmp_path)
    assert build_version(tmp_path) == "1.2.0"
    source.write_text('__version__ = "1.2.0"  # Changed.\n')
    assert build_version(tmp_path) == f"1.2.0+g{commit}.dirty"
    assert build_version(tmp_path) != f"1.2.0+g{commit_all(tmp_path)[:8]}"
    (tmp_path / ".git" / "HEAD").write_text("ref: refs/heads/missing\n")
    assert build_version(tmp_path) == "1.2.0+unknown"


def test_a_build_between_releases_has_a_version_that_helm_docker_and_brokers_accept(monkeypatch):
    version = "1.3.0.dev0+g1a2b3c4d"
    assert (chart_version(version), image_tag(version)) == ("1.3.0-dev0+g1a2b3c4d", "1.3.0-dev0-g1a2b3c4d")
    monkeypatch.setattr(exchange, "__version__", version)
    assert exchange.first_request().client_software_version == "1.3.0.dev0-g1a2b3c4d"


def test_the_lock_file_has_every_library_with_a_hash_and_no_address():
    text = lock.LOCK_FILE.read_text()
    assert lock.unsatisfied(lock.requirements(), text) == []
    assert lock.unsatisfied(["rich>=999", "missing"], text) == ["rich>=999", "missing"]
    assert lock.unsatisfied(["rich"], "rich==15.0.0\n") == ["rich"]
    assert not re.search(r"://|index-url|find-links", text)


def test_a_release_fails_without_docker(monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr("sys.platform", "linux")
    with pytest.raises(ReleaseError, match="the image needs a running Docker"):
        build.check_tools()


def test_a_release_refuses_another_tag_and_uncommitted_files(monkeypatch):
    monkeypatch.setattr(build, "run", lambda *_: "?? passwords.txt\n")
    with pytest.raises(ReleaseError, match=r"passwords\.txt\nthe tag is v1\.2\.1, but .* version 1\.2\.0"):
        build.check_sources("1.2.0", "v1.2.1")


def test_a_tag_needs_the_address_of_the_repository(monkeypatch):
    monkeypatch.setattr(build, "run", lambda *_: "")
    monkeypatch.delenv(REPOSITORY_VARIABLE, raising=False)
    with pytest.raises(ReleaseError, match=f"set {REPOSITORY_VARIABLE}"):
        build.check_sources("1.2.0", "v1.2.0")
    monkeypatch.setenv(REPOSITORY_VARIABLE, "https://git.example/owner/barnabas")
    build.check_sources("1.2.0", "v1.2.0")


def test_a_release_reports_every_shard_before_it_builds(monkeypatch, tmp_path, capsys):
    monkeypatch.setattr(build, "check_sources", lambda *_: None)
    monkeypatch.setenv("PATH", str(tmp_path))  # Without git, no record can be confirmed.
    with pytest.raises(ReleaseError):
        build.build(None, tmp_path)
    assert f"make long SHARDS='{' '.join(SHARDS)}'" in capsys.readouterr().out


def test_a_build_that_can_be_published_needs_the_audit(monkeypatch, tmp_path, capsys):
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(ReleaseError, match="make"):
        build.audit_libraries("1.2.0")
    build.audit_libraries("1.2.0+g1a2b3c4d")
    assert "NOT checked" in capsys.readouterr().out


@pytest.fixture
def sent(monkeypatch):
    """The commands of `publish` for Docker and the registry, and the images of a pushed chart. None of them runs."""
    commands = []

    def record(*words, stdin=""):
        if words[0] == "tar" or words[1] in ("package", "template"):
            return run(*words)
        commands.append(" ".join(map(str, words)))
        if words[:2] == ("helm", "push"):
            commands.extend(set(re.findall(r"image: .*", run("helm", "template", "kafka", words[2]))))

    monkeypatch.setattr(publish, "run", record)
    for name, value in zip(publish.VARIABLES, ("127.0.0.1:1/Team", "user", "secret"), strict=True):
        monkeypatch.setenv(name, value)
    return commands


def test_only_the_build_of_a_tag_is_published(sent, tmp_path):
    (tmp_path / "VERSION").write_text("1.2.0+g1a2b3c4d\n")
    with pytest.raises(ReleaseError, match="not built from the tag"):
        publish.publish(tmp_path)
    assert sent == []


@pytest.mark.extended
def test_the_published_chart_names_the_image_for_both_processors(sent, tmp_path):
    needs_tool(shutil.which("helm") is not None, "helm")
    build.build_chart(ROOT, "1.2.0", tmp_path)
    (tmp_path / "VERSION").write_text("1.2.0\n")
    publish.publish(tmp_path)
    image = "127.0.0.1:1/team/barnabas:1.2.0"
    assert f"docker buildx imagetools create --tag {image} {image}-amd64 {image}-arm64" in sent
    assert [each for each in sent if each.startswith("image:")] == [f'image: "{image}"']
    assert not [command for command in sent if "secret" in command]


def read_workflow(name):
    return yaml.safe_load((ROOT / ".github" / "workflows" / f"{name}.yml").read_text())


def test_publishing_waits_for_the_long_tests_and_both_images_and_pypi_comes_last():
    jobs = read_workflow("release")["jobs"]
    assert {name: job["needs"] for name, job in jobs.items() if "needs" in job} == {
        "containers": ["test", "long", "build"],
        "packages": "containers",
        "pages": "packages",
        "python": ["packages", "pages"],
    }
    assert jobs["test"]["uses"] == "./.github/workflows/linux.yml"
    assert jobs["long"]["uses"] == read_workflow("nightly")["jobs"]["long"]["uses"] == "./.github/workflows/long.yml"
    builds = read_workflow("build")["jobs"]["build"]["strategy"]["matrix"]["include"]
    assert tuple(each["architecture"] for each in builds) == publish.ARCHITECTURES


def test_the_build_of_a_release_also_runs_nightly_and_by_hand_without_uploads():
    nightly, release = (read_workflow(each)["jobs"]["build"] for each in ("nightly", "release"))
    assert nightly == {"uses": release["uses"]}
    workflow = read_workflow("build")
    assert "workflow_dispatch" in workflow[True]  # YAML 1.1 reads the key `on` as a boolean.
    assert REPOSITORY_VARIABLE in workflow["env"]
    steps = [step for job in workflow["jobs"].values() for step in job["steps"]]
    assert {step.get("if") for step in steps if "upload" in step.get("uses", "")} == {"inputs.tag"}


def test_runners_are_pinned():
    """A new image brings another Docker and another Java."""
    workflows = (ROOT / ".github" / "workflows").iterdir()
    assert [each.name for each in workflows if re.search(r"(ubuntu|macos)-latest", each.read_text())] == []


def test_all_workflows_use_the_same_version_of_an_action():
    texts = [each.read_text() for each in (ROOT / ".github" / "workflows").iterdir()]
    used = {each for text in texts for each in re.findall(r"uses: (\S+)@(\S+)", text)}
    assert len(used) == len({action for action, _ in used}) > 5


def test_each_change_is_tested_in_the_container_and_by_an_ordinary_user():
    jobs = read_workflow("linux")["jobs"].values()
    is_in_container = {job["steps"][-1]["run"]: "container" in job for job in jobs}
    assert is_in_container == {'make ci PART="$PART"': True, "make test": False}


def test_a_test_without_the_mark_cannot_use_docker():
    with pytest.raises(pytest.fail.Exception, match="mark this test `docker`"):
        needs_docker()


def test_workflows_run_only_make_and_write_only_to_publish():
    targets = set(re.findall(r"(?m)^([\w-]+):", (ROOT / "Makefile").read_text()))
    commands, writers = [], {}
    for path in (ROOT / ".github" / "workflows").iterdir():
        workflow = yaml.safe_load(path.read_text())
        for name, job in workflow["jobs"].items():
            commands += [step["run"] for step in job.get("steps", ()) if "run" in step]
            permissions = job.get("permissions", workflow["permissions"])
            if scopes := [scope for scope, access in permissions.items() if access == "write"]:
                writers[f"{path.stem} {name}"] = scopes
    assert {re.fullmatch(r"make (\S+)( \w+=\S+)*", command)[1] for command in commands} - targets == set()
    assert writers == {
        "release python": ["id-token"],
        "release containers": ["packages"],
        "release packages": ["contents"],
        "release pages": ["id-token", "pages"],
    }


def test_git_ignores_the_passwords_of_the_secure_example():
    assert "cp tools:/etc/kafka/secrets/clients .\n" in (ROOT / "docker-compose.secure.yml").read_text()
    assert "/clients/" in (ROOT / ".gitignore").read_text().splitlines()
