"""Changes settings for `config set`, `config unset` and `topic alter`."""

from __future__ import annotations

import argparse
from collections.abc import Mapping, Sequence
from types import MappingProxyType

from admin import policy_settings
from admin.effects.settings import predict_settings, select_deleting
from admin.ineffective_settings import find_ineffective_changes
from admin.setting_guards import find_dead_letter_refusals, find_refusals
from admin.settings import config_error_hints
from admin.topic_changes import check_compaction
from client.client import Client
from client.configs import TOPIC, Resource, alter_many_configs
from client.errors import RefusedError
from commands.client.attempts import Attempts
from commands.client.deletions import review_deletions
from commands.terminal.questions import describe_names
from commands.terminal.rows import warn


def change_settings(
    client: Client,
    options: argparse.Namespace,
    attempts: Attempts,
    kind: str,
    resources: Sequence[Resource],
    values: Mapping[str, str | None],
    details: Mapping[str, object] = MappingProxyType({}),
) -> list[Resource]:
    """Gives the resources the `values`, of which None removes a setting. Asks first if that deletes records.

    Returns the resources that were changed, or that would be in a dry run. The others are reported to `attempts`.
    `details` has further fields for the JSON of a dry run.
    """

    def drop_refused(chosen: Sequence[Resource], errors: Mapping[Resource, RefusedError]) -> list[Resource]:
        for resource in filter(errors.__contains__, chosen):
            with attempts.attempt(resource.name or kind), config_error_hints(kind, values):
                raise errors[resource]
        return [each for each in chosen if each not in errors]

    def alter(chosen: Sequence[Resource], *, validate_only: bool) -> list[Resource]:
        errors = alter_many_configs(client, dict.fromkeys(chosen, values), validate_only=validate_only)
        return drop_refused(chosen, errors)

    if kind == "topic":
        refusals = find_refusals(client, [each.name for each in resources], values, is_forced=options.force)
        resources = drop_refused(resources, {Resource(TOPIC, name): error for name, error in refusals.items()})
    elif kind == "group" and not options.force:
        resources = drop_refused(resources, find_dead_letter_refusals(client, resources, values))
    # Nobody should be asked about a change that the cluster then rejects.
    if options.dry_run or (not options.yes and select_deleting(dict.fromkeys(resources, values))):
        resources = alter(resources, validate_only=True)
    if not resources:
        return []
    names = [each.name for each in resources]
    settings = {key: value for key, value in values.items() if value is not None}
    removed = [key for key in values if key not in settings]
    problems = find_ineffective_changes(client, kind, resources, settings, removed)
    if kind == "topic":
        for name, warning in check_compaction(client, names, settings).items():
            problems[name].append(warning)
        for name, warnings in policy_settings.check_changes(client, names, values).items():
            problems[name] += [f"{name}: {each}" for each in warnings]
    question = f"Change the settings of {'the cluster' if kind == 'cluster' else describe_names(names, kind)}?"
    changes = dict.fromkeys(resources, values)
    if review_deletions(client, options, lambda: predict_settings(client, changes)._replace(details=details), question):
        resources = alter(resources, validate_only=False)
    warn(*(problem for each in resources for problem in problems[each.name]))
    return list(resources)
