"""Feature levels of the cluster. Counterparts: `Admin.describeFeatures`, `Admin.updateFeatures`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple

from client.client import ANYONE, CONTROLLER, Client
from client.errors import check
from protocol.exchange import first_request
from protocol.messages.api_versions import ApiVersionsResponse
from protocol.messages.update_features import UpdateFeaturesRequest, UpdateFeaturesResponse


class Feature(NamedTuple):
    level: int
    """The finalized level; 0 if the feature is off."""
    lowest: int
    highest: int
    """The highest level that the responding node supports."""


def describe_features(client: Client, node: int = ANYONE) -> dict[str, Feature]:
    """Returns the features that a node knows, by name. A cluster from before KRaft has no features."""

    def attempt() -> dict[str, Feature]:
        response = client.ask(first_request(), ApiVersionsResponse, node)
        check(response.error_code)
        levels = {each.name: each.max_version_level for each in response.finalized_features}
        return {
            each.name: Feature(levels.get(each.name, 0), each.min_version, each.max_version)
            for each in sorted(response.supported_features, key=lambda each: each.name)
        }

    return client.retry(attempt)


def upgrade_features(client: Client, levels: Mapping[str, int], *, is_trial: bool = False) -> None:
    """Upgrades the cluster's features to `levels`. With `is_trial`, the request is only validated."""
    updates = [
        UpdateFeaturesRequest.FeatureUpdateKey(feature=name, max_version_level=level) for name, level in levels.items()
    ]
    request = UpdateFeaturesRequest(
        feature_updates=updates, validate_only=is_trial, timeout_ms=client.request_timeout_ms
    )

    def attempt() -> None:
        response = client.ask(request, UpdateFeaturesResponse, CONTROLLER, oldest=1 if is_trial else 0)
        for result in response.results:
            check(result.error_code, result.error_message, "alter")
        check(response.error_code, response.error_message, "alter")

    client.retry(attempt)
