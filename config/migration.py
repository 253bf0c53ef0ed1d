"""The topic setting that marks an unfinished copy of another cluster's topic.

While a topic has the setting, only `barnabas migrate topics` can append to it, and neither retention nor compaction
removes any record. Nodes do not interpret the value, in which the command describes the source.
"""

from __future__ import annotations

from typing import Final

SOURCE_KEY: Final = "barnabas.migration.source"
