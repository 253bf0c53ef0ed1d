"""Generates docs/reference/configuration.md for readers and attributes.py for the type checker, from the table of keys.

`python -m docs.generators.config_document` (`make docs`) writes both; a test fails if they are stale.
"""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path
from textwrap import fill

from config import tiered_storage, tiered_topics
from config.definition import ConfigKey, Effect, Type
from config.keys import (
    BROKER_KEYS,
    CLIENT_METRICS_KEYS,
    GROUP_KEYS,
    REFUSALS,
    REFUSED_UNKNOWN_KEYS,
    TOPIC_KEYS,
    broker_sections,
)

ROOT = Path(__file__).resolve().parents[2]

_PYTHON_TYPES = {
    Type.UNKNOWN: "str",
    Type.BOOLEAN: "bool",
    Type.STRING: "str",
    Type.INT: "int",
    Type.SHORT: "int",
    Type.LONG: "int",
    Type.DOUBLE: "float",
    Type.LIST: "list[str]",
    Type.CLASS: "str",
    Type.PASSWORD: "str",
}

_OTHER_TABLES = {"Topics' own keys": TOPIC_KEYS, "Groups": GROUP_KEYS, "Client metrics": CLIENT_METRICS_KEYS}

_PREFIXED_TABLES = {
    "Tiered storage: rsm.config": (tiered_storage.DEFAULT_PREFIX, tiered_storage.plugin_keys()),
    "Tiered storage: rlmm.config": (tiered_topics.DEFAULT_PREFIX, tiered_topics.metadata_keys()),
}

_ATTRIBUTES_HEAD = '''"""Types of NodeConfig's attributes, one for each configuration key.

Generated from keys.py by `make docs`; do not edit.
"""

from __future__ import annotations


class BrokerAttributes:
'''

_DOCUMENT_HEAD = """# Configuration

[All pages of the manual](../README.md)

Generated from `config/keys.py` by `make docs`; edit that table.

Keys, defaults and allowed values are those of Apache Kafka 4.4.0.

| to | set |
|---|---|
| store the data elsewhere | `log.dirs` |
| serve other machines | `listeners`, and in `advertised.listeners` the address that they can reach |
| accept larger records | `message.max.bytes`, or a topic's `max.message.bytes`; and the producer's `max.request.size` |
| keep records for longer or shorter | `log.retention.hours`, or `retention.ms` of a topic |
| give new topics more partitions or replicas | `num.partitions`, `default.replication.factor` |
| disable automatic topic creation | `auto.create.topics.enable=false` |

Change settings of a running cluster with [`barnabas config set`](../develop/commands.md#changing-settings).
The column *changes* says for each key whether that is possible: for the whole cluster, for each broker, or only by a
restart (read-only).

## Where settings come from

The first of these that sets a key wins. `barnabas properties` prints the result.

1. `--data`, `--port` and `--override KEY=VALUE` on the command line.
2. Environment variables, as in [Apache Kafka's images](../start/containers.md): `KAFKA_LOG_DIRS` is `log.dirs`; two
   underscores mean one, and three a dash. `--no-environment` ignores them.
3. The file: `barnabas serve server.properties`. Any encoding and line endings work.
4. The defaults. Without a file they are those of [a single node](../start/serve.md), unless you
   set `controller.quorum.*` or only one role: that describes a cluster, which gets Apache Kafka's defaults.

Unknown keys cause a warning. Invalid values prevent the start, with a message that names the key, the value, its
source, and the allowed values.

Apache Kafka reads files as ISO-8859-1, so `log.dirs=/data/Málaga` in UTF-8 becomes the directory `/data/MÃ¡laga`. If
that directory has more data than `/data/Málaga`, the node uses it, and logs that it does.

A folder's name need not be UTF-8. Logs, commands and responses show each invalid byte as an escape, such as `\\udce4`
for the byte `e4`. Write it that way in a properties file, in `cordoned.log.dirs`, and when you move a partition. In a
`file://` URL, write `%E4`.
"""

_REFUSED_HEAD = """
## Refused keys

If these keys are set, the node does not start, because ignoring them would weaken security or durability.
`--insecure-ignore KEY` starts it without them, with a warning.

"""

_WITHOUT_EFFECT_HEAD = """
## Keys without effect

These keys are validated and shown, but change nothing. Most concern the JVM or its thread pools. The
node logs the ones that your file sets.
"""


def attributes_module() -> str:
    from config.node_config import DERIVED_ATTRIBUTES

    lines = [
        f"    {key.attribute}: {_python_type(key)}"
        for key in sorted(BROKER_KEYS.values())
        if key.attribute not in DERIVED_ATTRIBUTES
    ]
    return _ATTRIBUTES_HEAD + "\n".join(lines) + "\n"


def configuration_document() -> str:
    parts = [_DOCUMENT_HEAD]
    for title, names in broker_sections():
        parts.append(_section(title, (BROKER_KEYS[name] for name in names)))
    for title, (prefix, table) in _PREFIXED_TABLES.items():
        parts.append(_section(title, (key._replace(name=prefix + key.name) for key in table.values())))
    for title, table in _OTHER_TABLES.items():
        parts.append(_section(title, table.values()))
    parts.append(_REFUSED_HEAD)
    for reason, sentence in REFUSALS.items():
        parts.append(fill(f"- {_names(_refused_for(reason))}: {sentence}.", 120, subsequent_indent="  ") + "\n")
    parts.append(_WITHOUT_EFFECT_HEAD)
    for title, table in {
        "Nodes": BROKER_KEYS,
        **_OTHER_TABLES,
        "After `rsm.config`": tiered_storage.plugin_keys(),
    }.items():
        idle = sorted(key.name for key in table.values() if key.effect is Effect.NONE and not key.internal)
        if idle:
            parts.append("\n" + fill(f"**{title}.** {_names(idle)}", 120) + "\n")
    return "".join(parts)


def _refused_for(reason: str) -> list[str]:
    keys = [key.name for table in (BROKER_KEYS, TOPIC_KEYS) for key in table.values() if key.reason == reason]
    return keys or [name for name, each in REFUSED_UNKNOWN_KEYS.items() if each == reason]


def _names(names: Iterable[str]) -> str:
    return ", ".join(f"`{name}`" for name in names)


def _python_type(key: ConfigKey) -> str:
    python_type = _PYTHON_TYPES[key.type]
    return f"{python_type} | None" if key.default_text is None else python_type


def _section(title: str, keys: Iterable[ConfigKey]) -> str:
    """Returns a table of the keys that have an effect, or nothing if there are none."""
    rows = [_row(key) for key in keys if key.effect is Effect.EFFECT and not key.internal]
    head = "| key | type | default | allowed | changes | meaning |\n|---|---|---|---|---|---|\n"
    return f"\n## {title}\n\n{head}{''.join(rows)}" if rows else ""


def _row(key: ConfigKey) -> str:
    default = "*required*" if key.is_required else "null" if key.default_text is None else key.default_text
    cells = (
        f"`{key.name}`",
        key.type.name.lower(),
        default.replace(",", ", "),
        key.allows,
        key.update_mode.value,
        key.documentation,
    )
    return "| " + " | ".join(cell.replace("|", "\\|") for cell in cells) + " |\n"


def main() -> None:
    (ROOT / "config" / "attributes.py").write_text(attributes_module(), encoding="utf-8")
    document = ROOT / "docs/reference/configuration.md"
    document.parent.mkdir(exist_ok=True)
    document.write_text(configuration_document(), encoding="utf-8")


if __name__ == "__main__":
    main()
