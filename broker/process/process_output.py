"""The output of `barnabas serve --processes`: each node's lines with its id, and the supervisor's own lines.

If the nodes log JSON, so does the supervisor.
"""

from __future__ import annotations

import logging
import sys

from broker.environment.logs import JsonFormatter, gap_line
from broker.environment.output import NonBlockingOutput
from client.escaping import escape_lines


def say(text: str) -> None:
    sys.stdout.write(text)
    sys.stdout.flush()


def prefix_node_id(node_id: int, line: str) -> str:
    """Adds the node id to a line. JSON stays valid JSON."""
    return f'{{"node": {node_id}, {line[1:]}' if line.startswith('{"') else f"node {node_id}  {line}"


class SupervisorOutput:
    """Writes the supervisor's own lines."""

    def __init__(self, *, as_json: bool = False) -> None:
        self._formatter = JsonFormatter() if as_json else None
        if self._formatter is not None and isinstance(sys.stdout, NonBlockingOutput):
            sys.stdout.format_gap = gap_line(self._formatter)

    def tell(self, text: str, node_id: int | None = None, level: int = logging.WARNING) -> None:
        """Writes a line about node `node_id`. Only JSON lines include the level."""
        line = escape_lines(text)
        if self._formatter is not None:
            line = self._formatter.format(logging.LogRecord(__name__, level, __file__, 0, "%s", (text,), None))
        say(f"{line if node_id is None else prefix_node_id(node_id, line)}\n")
