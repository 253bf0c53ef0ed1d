"""The configured log levels. `--log-level` has the highest precedence, followed by `--override`, the environment
variable BARNABAS_LOG_LEVEL, and the configuration file.
"""

from __future__ import annotations

import argparse
from collections.abc import Mapping

from broker.environment.logs import LEVEL_VARIABLE, parse_levels
from config.log_variables import LOG_LEVEL_KEY
from config.node_config import NodeConfig


def configured_levels(config: NodeConfig, options: argparse.Namespace, environ: Mapping[str, str]) -> dict[str, int]:
    """Returns the configured log level of each subsystem. Raises ConfigError."""
    texts = [environ.get(LEVEL_VARIABLE, ""), *config.barnabas_log_level]
    if not any(each.startswith(f"{LOG_LEVEL_KEY}=") for each in options.override):
        texts.reverse()  # The variable overrides the file.
    return parse_levels([*texts, *options.log_level])


def has_configured_levels(config: NodeConfig, options: argparse.Namespace, environ: Mapping[str, str]) -> bool:
    return bool(options.log_level or environ.get(LEVEL_VARIABLE, "").strip() or LOG_LEVEL_KEY in config.original)
