"""Decides which of the cluster's settings are copied into a node's server.properties."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Final

from commands.setup.default_changes import DEFAULT_CHANGES
from commands.setup.plan import SetupError
from commands.setup.rules.security import NODE_KEYS, is_node_file
from config.broker_changes import alternatives
from config.cluster_settings import ClusterSettings, is_secret, merge_settings, select_cluster_settings
from config.key_scopes import Scope, find_scope, find_table_name, is_path
from config.safest_values import COMPARED_KEYS
from config.single_node import CLUSTER_ID_KEY

_LISTENER_PREFIX: Final = "listener.name."
_SECURITY_PREFIXES: Final = ("ssl.", "sasl.", "allow.everyone.", "java.security.", _LISTENER_PREFIX)


def adapt_settings(
    reported: ClusterSettings, generated: Mapping[str, str], listeners: Collection[str]
) -> dict[str, str | None]:
    """Adapts the cluster settings that another node has `reported`, for use on this node.

    `generated` has the settings that this release generates for this node, and `listeners` has this node's listeners.

    - A setting for any other listener is dropped.
    - A value that is an older release's default is replaced by the generated value.
    - A missing setting gets the generated value. Retention and durability settings stay missing, because the user may
      have removed them on purpose.

    Different rules apply if the reporting node was set up by hand. Its settings for other listeners are dropped, and so
    are its security settings. All cluster settings in `generated` are then added, and replace any reported values.
    """
    settings = {
        name: value
        for name, value in select_cluster_settings(reported).items()
        if not name.startswith(_LISTENER_PREFIX) or name.split(".")[2].upper() in listeners
    }
    defaults = {name: value for name, value in generated.items() if _find_scope(name) is Scope.CLUSTER}
    if CLUSTER_ID_KEY not in settings:
        # That node was set up by hand. Its logins would lock out the certificates and users of the cluster key.
        return {
            **{name: each for name, each in settings.items() if not name.startswith(_SECURITY_PREFIXES)},
            **defaults,
        }
    for name, value in defaults.items():
        changes = [each for each in DEFAULT_CHANGES if (each.file, each.key) == ("server.properties", name)]
        is_outdated = any(each.is_old_default(settings.get(name)) for each in changes)
        # The manual lets users remove the line that syncs writes. A line that secures the node always returns.
        if is_outdated or (settings.get(name) is None and name not in COMPARED_KEYS):
            settings[name] = value
    return settings


def build_new_file(generated: Mapping[str, str], carried: ClusterSettings) -> dict[str, str | None]:
    return {**{name: value for name, value in generated.items() if name not in COMPARED_KEYS}, **carried}


def complete_old_file(present: Mapping[str, str], carried: ClusterSettings) -> dict[str, str | None]:
    """Merges the cluster's settings (`carried`) with the server.properties (`present`) that a node had before a
    restore.

    If both have a key, the file's value normally wins. For a retention or durability setting, the safer of the two
    values wins, such as the longer retention.
    """
    return merge_settings({0: present, 1: carried})


def select_common(nodes: Mapping[int, ClusterSettings]) -> dict[str, str | None]:
    """Merges the settings of several nodes, and leaves out any setting that some of the nodes lack.

    Retention and durability settings are the exception: they are included even if only one node has them.
    """
    return {
        name: value
        for name, value in merge_settings(nodes).items()
        if name in COMPARED_KEYS or all(name in each for each in nodes.values())
    }


def find_reserved(given: Collection[str], generated: Collection[str]) -> list[str]:
    """Returns the keys in `given` that users may not set, because the setup command chooses their values.

    `given` has such keys if the user passes another node's whole server.properties as `--settings`.
    """
    scopes = {name: _find_scope(name) for name in given}
    chosen = {CLUSTER_ID_KEY, *NODE_KEYS, *(["cordoned.log.dirs"] if is_node_file(given) else [])}
    return [
        name
        for name, scope in scopes.items()
        if name in chosen or scope is Scope.STORED or (name in generated and scope is not Scope.CLUSTER)
    ]


def apply_given(settings: ClusterSettings, given: Mapping[str, str]) -> dict[str, str]:
    """Returns `settings` with the values from the `--settings` file (`given`) applied.

    If `given` has an empty value for a secret or a path, that setting is removed.

    The cluster does not reveal secret values, so these are None in `settings`. `given` must set or remove each of them,
    or SetupError is raised.
    """
    replaced = {each for name in given for each in (name, *alternatives(name))}
    kept = {name: value for name, value in settings.items() if name not in replaced}
    if withheld := [name for name, value in kept.items() if value is None]:
        raise SetupError(
            f"the cluster's nodes set {', '.join(withheld)}. Such values may be secret, so neither nodes nor backups "
            "reveal them. Put them into a file, in lines KEY=VALUE, and add --settings FILE. An empty value leaves "
            "a setting out"
        )
    result = {name: value or "" for name, value in kept.items()}
    for name, value in given.items():
        table_name = find_table_name(name, given)
        assert table_name is not None, "the caller refuses unknown keys"
        is_optional = settings.get(name, "") is None or is_secret(table_name, value) or is_path(table_name)
        if value or not is_optional:
            result[name] = value
    return result


def _find_scope(name: str) -> Scope:
    return find_scope(find_table_name(name, {}) or name)
