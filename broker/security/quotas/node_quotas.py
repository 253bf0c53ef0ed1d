"""All client quotas of a node.

`NodeQuotas` implements the metadata `Publisher` interface to receive quota changes. Counterpart:
QuotaFactory.QuotaManagers, ClientQuotaMetadataManager.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable
from typing import Final

from broker.environment.environment import Clock
from broker.metadata.delta import MetadataDelta
from broker.metadata.image import MetadataImage, QuotaEntity
from broker.metadata.publishers import LoaderManifest, LongWork, work_on_changes
from broker.security.quotas.client_quotas import MutationQuota, Quota
from broker.security.quotas.rates import Rate, Windows
from config.node_config import NodeConfig

PERCENT: Final = 100.0


class NodeQuotas:
    def __init__(self, config: NodeConfig, clock: Clock) -> None:
        windows = Windows(config.quota_window_num, config.quota_window_size_seconds * 1000)
        of_controller = Windows(config.controller_quota_window_num, config.controller_quota_window_size_seconds * 1000)
        self.windows = windows
        self._clock = clock
        self.produce = Quota("producer_byte_rate", clock, windows)
        self.fetch = Quota("consumer_byte_rate", clock, windows)
        self.request = Quota("request_percentage", clock, windows, throttle_max_ms=windows.length_ms)
        self.mutations = MutationQuota("controller_mutation_rate", clock, of_controller)
        self.exempt = Rate(windows)
        """The share of time that is spent on requests which are exempt from the request quota, in percent."""
        self.is_active = False
        """Whether any quota is set."""

    def on_metadata(self, delta: MetadataDelta, image: MetadataImage, manifest: LoaderManifest) -> LongWork | None:
        if delta.client_quotas_delta is None:
            return None
        changed = delta.client_quotas_delta.changes.keys()
        return work_on_changes(self._change(changed, image), len(changed), self._clock)

    def _change(self, changed: Iterable[QuotaEntity], image: MetadataImage) -> Generator[None]:
        for entity in changed:
            quotas = image.client_quotas.entities.get(entity, {})
            for quota in self.all:
                quota.change(entity, quotas)
            yield
        self.is_active = any(quota.is_active for quota in self.all)

    @property
    def all(self) -> tuple[Quota, ...]:
        return self.produce, self.fetch, self.request, self.mutations

    def record_exempt(self, spent_percent: float) -> None:
        if self.request.is_active:
            self.exempt.record(spent_percent, self.request.now_ms)
