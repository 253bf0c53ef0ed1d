"""Sets a cluster's default retention (`init --retention`), and warns while retention is suspended."""

from __future__ import annotations

from client.configs import BROKER, Resource, alter_configs
from commands.setup.members import read_broker_settings
from commands.setup.node_setup import NodeSetup
from commands.setup.plan import wait_until_clear
from common.quantities import duration_text
from config.retention_hold import RETENTION_MS, is_held


def plan_chosen_retention(setup: NodeSetup, retention_ms: int) -> None:
    """Adds a setup step that stores the default retention as a cluster-wide dynamic setting. That setting overrides
    each node's files."""
    action = (
        "Keep records forever" if retention_ms < 0 else f"Delete records after {duration_text(retention_ms / 1000)}"
    )
    setup.plan.add(
        f"{action}, unless a topic has its own retention",
        lambda: _store_retention(setup, str(retention_ms)),
        [f"{RETENTION_MS}={retention_ms}, for the cluster"],
    )


def _store_retention(setup: NodeSetup, value: str) -> None:
    with setup.connect() as client:
        alter_configs(client, Resource(BROKER, ""), {RETENTION_MS: value})
        # A value that is stored for the node would take precedence. Adopted data can have one.
        alter_configs(client, Resource(BROKER, str(setup.node.id)), {}, [RETENTION_MS])

        def find_obstacle() -> str | None:
            in_effect = read_broker_settings(client, setup.node.id, [RETENTION_MS]).get(RETENTION_MS)
            return None if in_effect == value else f"the new {RETENTION_MS} is not in effect yet"

        wait_until_clear(find_obstacle)


def describe_hold(setup: NodeSetup) -> list[str]:
    """Returns the lines of a warning if retention is on hold on the node. Otherwise returns an empty list.

    The setup command may find existing data on a node, and not know how long that data should be kept. The command then
    puts retention on hold: it writes an unlimited default retention time to server.properties.

    The user can end the hold with a dynamic, cluster-wide retention setting, which server.properties does not show. So
    this function asks the running node instead of reading the file.
    """
    with setup.connect() as client:
        if not is_held(read_broker_settings(client, setup.node.id)):
            return []
    return [
        "Retention It is on hold, because the former settings of this data are unknown: topics without a retention.ms",
        "          of their own keep all records, and can fill the disk. If the former server.properties had other",
        "          changes, such as log.cleanup.policy, repeat them first. Then choose a time such as 7d, or forever:",
        f"          {setup.installation.format_command('init', setup.node.host, '--retention', 'TIME')}",
    ]
