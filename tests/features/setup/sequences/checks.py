"""The state that the cluster must have once its owner has followed all advice."""

import json
from functools import partial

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


def check_cordon(owner, host, retired, *, was_interrupted):
    """Follows an `init` or `join` on the host. `retired` are the directories that have returned with their data.

    After an interruption, the command may leave a new disk cordoned, but must then name the remedy."""
    list_cordoned = partial(owner.machines.list_cordoned, host, owner.nodes[host])
    cordoned = list_cordoned()
    assert retired <= cordoned, "a retired disk takes partitions again"
    assert was_interrupted or retired == cordoned, "a new disk is cordoned"
    assert bool(cordoned) == bool(owner.cordon_remedy), f"the command is wrong about the cordon of {cordoned}"
    if cordoned:
        owner.run(host, *owner.cordon_remedy)
        owner.machines.wait_until(lambda: not list_cordoned())


def check_repetition(owner, host, *words, variables=None):
    """The command has just succeeded."""
    before = host.read_files(), owner.machines.find_process(host)
    code, _ = owner.run_once(host, *words, variables=variables)
    assert code == 0, "a repeated command fails"
    assert (host.read_files(), owner.machines.find_process(host)) == before, "a repeated command changes the node"
    assert not host.key.stat().st_mode & 0o077, "other users can read the key"
