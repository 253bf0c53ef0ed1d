"""The state that the cluster must have once its owner has followed all advice."""

import json

from commands.setup.environment_file import read_variables
from config.backup_secret import SECRET_VARIABLE

URL = "barnabas.backup.url"
NOTIFY = "BARNABAS_WATCH_NOTIFY"
CREDENTIAL = "STORE_LOGIN"
IS_ENCRYPTED = "is encrypted"


def read_shared_settings(host):
    found = host.settings | read_variables(host.folder / "node.env") | read_variables(host.folder / "watch.env")
    shared = {name: found.get(name) for name in (URL, SECRET_VARIABLE, NOTIFY, CREDENTIAL)}
    password = (host.folder / "admin.password").read_text().strip()
    assert password in (host.folder / "admin.properties").read_text(), "the files have two passwords"
    return shared | {IS_ENCRYPTED: SECRET_VARIABLE in found, "ca": (host.folder / "ca.pem").read_text()}


def check_cluster(owner):
    """Returns the backup's URL."""
    owner.pass_keys_on()
    first, *others = map(read_shared_settings, owner.nodes)
    assert all(each == first for each in others), f"the nodes disagree: {first}, {others}"
    assert first | owner.wanted == first, f"the owner has chosen {owner.wanted}, and the nodes have {first}"
    for host, node_id in owner.nodes.items():
        assert owner.machines.find_process(host), f"node {node_id} is stopped"
        assert owner.machines.list_directories(host, node_id) == set(host.settings["log.dirs"].split(","))
    for file, lines in owner.edits.items():
        assert all(each in file.read_text() for each in lines), f"{file} has lost one of the edits {lines}"
    if first[URL]:
        owner.last_value = owner.name("record")
        owner.machines.back_up(owner.choose_host(), owner.last_value)
        saved = json.loads(owner.saved_keys[-1])
        assert (saved["backup_url"], saved.get("backup_secret")) == (first[URL], first[SECRET_VARIABLE]), (
            "the owner was not told to save the key"
        )
        owner.backups[first[URL]] = owner.saved_keys[-1]
    return first[URL]


def check_repetition(owner, host, *words, variables=None):
    """The command has just succeeded."""
    before = host.read_files(), owner.machines.find_process(host)
    code, _ = owner.run_once(host, *words, variables=variables)
    assert code == 0, "a repeated command fails"
    assert (host.read_files(), owner.machines.find_process(host)) == before, "a repeated command changes the node"
    assert not host.key.stat().st_mode & 0o077, "other users can read the key"
