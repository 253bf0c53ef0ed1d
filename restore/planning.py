"""Chooses the backup point to restore, decides whether the restore may take over the backup, and creates or finds the
restore's plan.

A restore that replaces the original cluster takes over that cluster's backup, so the original cluster must have
stopped. The only proof is a clean stop that is recorded in the backup. A lack of new points proves nothing, because an
idle cluster writes none.

The first node to be restored takes over the backup by writing the next backup point. That point begins a new
*generation* (the points written by one cluster), so the original cluster can no longer write to the backup. The point
also contains the plan, which the other nodes read when they are restored.

When a node's restore is complete, the restore writes the marker object `restores/GENERATION/NODE` to the backup. A
second restore of the same node finds the marker, and makes a new plan instead of reusing the old plan. The new plan has
higher epochs and ids than the old plan. That holds even if the cluster from the first restore has never written a point
of its own.

A restore that makes a copy of the cluster writes nothing to the backup. Its plan is derived from the point, so all
nodes of the copy compute the same plan.

With `--topics`, the topic `_schemas` is always restored too. If a selected topic is tiered, `__remote_log_metadata` is
restored as well. Group offsets are restored only if the option names `__consumer_offsets`.

`--at` skips unreadable points, unless one of them might be the right point for the requested time.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress
from typing import Final, NamedTuple

from msgspec.structs import replace

from broker.environment.environment import Random
from common.times import time_text
from config.node_config import NodeConfig
from config.restore_keys import METADATA_OFFSET_GAP
from config.single_node import is_single_node
from protocol.coordinator.partitioning import TRANSACTION_STATE_TOPIC
from protocol.ids import Uuid, derived_id, uuid_to_string
from protocol.internal_topics import SCHEMAS_TOPIC
from restore.damage import Losses
from restore.errors import OriginalMayRunError, PointExpiredError, RestoreError
from restore.plan import EPOCH_GAP, PRODUCER_ID_GAP, Mode, PreparedCommit, RestorePlan, decode_plan, encode_plan
from restore.point_run import MapFunction
from restore.source import BackupPoint
from restore.transactions import prepared_commits
from storage.backup.chain import Chain
from storage.backup.encoding import BackupFormatError
from storage.backup.points import FIRST_NUMBER, PartitionKey, PointHeader
from storage.backup.state import BackupState, full_point, repeated_point
from storage.backup.times import with_next_time
from storage.remote.errors import ObjectExistsError, ObjectNotFoundError, StoreAccessError, StoreError
from storage.remote.object_store import ObjectStore

_EPOCH_MAX: Final = 2**31 - 1
_APPEND_ATTEMPTS: Final = 20
_NEEDS_WRITES: Final = "This restore must write to the backup; `barnabas restore --fork NEW_URL` only reads it"


class RestoreOptions(NamedTuple):
    mode: Mode = Mode.REPLACE
    at_ms: int | None = None
    at_text: str = ""
    """The `--at` argument as it was typed.

    The text is used to recognize a repeated command, which may continue the existing restore plan. `at_ms` is
    unsuitable for that, because a relative time, such as an hour ago, gives a different value in each run.
    """
    point: int | None = None
    """The number of the backup point to restore. This is the only way to select an incomplete point, in which some
    partitions have older data than the rest.
    """
    brokers: Sequence[int] | None = None
    force: bool = False
    fork_url: str = ""
    initial_controllers: str | None = None
    """The first voters of a dynamic quorum, as for `barnabas format --initial-controllers`."""
    schemas_topics: Sequence[str] = ()
    """The topics of schema registries, besides `_schemas`."""
    topics: Sequence[str] = ()
    """The names and patterns of the topics to restore into a read-only copy. If empty, all topics are restored."""
    skips_damage: bool = False
    """Whether to skip damaged records instead of failing.

    Each node decides this for itself, so this option is not part of the restore plan that all nodes share.
    """
    is_automatic: bool = False
    """Whether `barnabas serve` started the restore automatically."""


class Planner:
    """Chooses the backup point, and makes or finds the plan of a restore.

    Its methods raise RestoreError, BackupFormatError and StoreError.
    """

    def __init__(
        self,
        store: ObjectStore,
        configs: Sequence[NodeConfig],
        options: RestoreOptions,
        map_function: MapFunction,
        *,
        latest: PointHeader | None = None,
    ) -> None:
        """Finds the newest backup point, and reads any plan that an earlier restore has stored in the backup.

        `configs` has the configuration of each node that this command restores.
        """
        self._store = store
        self._configs = configs
        self._options = options
        self._map = map_function
        self._chain = Chain(store)
        latest = latest or self._chain.latest()
        if latest is None:
            raise RestoreError("there is no backup point at this URL")
        self._latest = latest
        self._opened_numbers: list[int] = []
        self.losses = Losses(skips_damage=options.skips_damage)
        """The damage that the planner has found in the backup while making the restore plan.

        To make the plan, the planner reads `__transaction_state` and the schema registry's topics from the backup.
        """
        try:
            self._current_plan = current_plan(self._chain, latest)
        except BackupFormatError as error:
            if not options.skips_damage:
                raise BackupFormatError(f"{error}; every restore without --skip-damage needs it") from None
            self._current_plan = None

    def _open_point(self, number: int) -> BackupPoint:
        self._opened_numbers.append(number)
        return BackupPoint(self._store, number, self._map)

    def check_not_expired(self) -> None:
        """Raises PointExpiredError if a backup point has expired since this planner opened it.

        The original cluster may still be running. In that case, it deletes the objects of expired points. So call this
        method before reporting a missing object as damage.
        """
        number = min(self._opened_numbers, default=None)
        with suppress(StoreError, BackupFormatError):  # The caller's own error then stands.
            if number is not None and number < self._chain.oldest_now(self._latest):
                raise PointExpiredError(
                    f"point {number} has expired while it was read, and the running cluster has deleted its objects. "
                    "Choose a later point, and raise barnabas.backup.window.ms if the download takes long"
                )

    def find_or_make_plan(
        self, interrupted: Sequence[RestorePlan], random: Random, now_ms: int
    ) -> tuple[RestorePlan, BackupPoint, bool]:
        """Returns the restore's plan, its backup point, and whether the plan is new.

        `interrupted` lists the plans that unfinished restores left in the nodes' directories.
        """
        plan = self._plan_to_continue(next(iter(interrupted), None))
        if plan is not None and (number := self._source_of(plan)) is not None:
            return plan, self._open_point(number), False
        return *self._new_plan(random.uuid(), now_ms), True

    def _source_of(self, plan: RestorePlan) -> int | None:
        """Returns the number of the backup point from which to read the records for `plan`. Returns None if no suitable
        point is left.

        Normally the result is `plan.point`. But nodes are restored one by one, and the nodes that are already running
        may have deleted that point as expired. In that case, the result is the number of a copy of the point. The copy
        was appended to the backup when the first node was restored.

        The copy cannot expire during the restore. It can expire only after the cluster has written a newer point with
        current data for all partitions. The cluster cannot write such a point until every partition is restored.
        """
        latest = self._latest
        if plan.point >= latest.oldest:
            return plan.point
        if plan.generation != latest.generation:
            return None
        number = max(latest.generation_start, latest.oldest)
        with suppress(BackupFormatError):  # A damaged old point must not prevent a new restore.
            return number if self._chain.point(number).header.restore else None
        return None

    def _plan_to_continue(self, interrupted: RestorePlan | None) -> RestorePlan | None:
        """Returns an existing plan that this restore should continue, or None if a new plan is needed.

        The plan may come from an interrupted attempt, or from the restore of other nodes. The plan must fit this
        command's options.
        """
        if self._options.mode is not Mode.REPLACE:
            return interrupted if interrupted is not None and self._fits(interrupted) else None
        plan = self._current_plan
        if plan is None:
            return None
        is_own = interrupted is not None and interrupted.generation == plan.generation
        if not is_own and any(self._completion(plan, each.node_id) for each in self._configs):
            return None
        if self._fits(plan):
            return plan
        here = {each.node_id for each in self._configs}
        done = [each for each in plan.brokers if each not in here and self._completion(plan, each)]
        if self._latest.restore and 0 < len(done) < len(plan.brokers):
            raise RestoreError(
                f"a restore of point {plan.point} for the brokers {_listed(plan.brokers)} is under way, and is "
                f"finished on {_listed(done)}. To join it, leave out --at, --point and --brokers. To begin another "
                f"one, empty the directories of broker {done[0]}, and restore it first"
            )
        return None

    def _fits(self, plan: RestorePlan) -> bool:
        options = self._options
        if (plan.mode, plan.fork_url) != (options.mode, options.fork_url) or self._source_of(plan) is None:
            return False
        if plan.topics != self._wanted_topics():
            return False
        if self._wanted_brokers() not in (None, plan.brokers):
            return False
        if any(each.is_broker and each.node_id not in plan.brokers for each in self._configs):
            return False
        if options.at_text and options.at_text == plan.at_text:
            return True
        if options.at_ms is not None:
            # A time after the original's last point selects the point that began the restore, or a later one.
            return plan.at_ms == options.at_ms or plan.point == self._chain.number_at(self._latest, options.at_ms)
        return options.point in (None, plan.point)

    def _new_plan(self, new_id: Uuid, now_ms: int) -> tuple[RestorePlan, BackupPoint]:
        options = self._options
        is_copy = options.mode is not Mode.REPLACE
        if not (is_copy or options.force or self._latest.is_clean_stop):
            raise OriginalMayRunError(self._why_original_may_run())
        point = self._open_point(
            find_restorable_point(self._chain, self._latest, self._options.point, self._options.at_ms)
        )
        header = point.header
        brokers = self._brokers(point)
        if is_copy:
            self._check_same_point(header, brokers)
            new_id = derived_id(
                options.mode.value, options.fork_url, header.generation, header.number, brokers, *self._wanted_topics()
            )
        commits, highest_schema_ids = self.read_inputs(point, self.losses)
        highest = header if is_copy else self._latest
        plan = RestorePlan(
            mode=options.mode,
            fork_url=options.fork_url,
            generation=uuid_to_string(new_id),
            cluster_id=uuid_to_string(new_id) if is_copy else header.cluster_id,
            point=header.number,
            point_time_ms=header.time_ms,
            at_ms=options.at_ms,
            at_text=options.at_text,
            time_ms=with_next_time(self._latest, now_ms).time_ms,
            brokers=brokers,
            leader_epoch=highest.highest_leader_epoch + EPOCH_GAP,
            next_producer_id=max(highest.next_producer_id, 0) + PRODUCER_ID_GAP,
            metadata_offset=highest.metadata_offset + METADATA_OFFSET_GAP,
            raft_epoch=highest.metadata_epoch + EPOCH_GAP,
            stale=decode_plan(header.restore).stale if header.restore else header.stale,
            commits=commits,
            highest_schema_ids=highest_schema_ids,
            topics=self._wanted_topics(),
            resets_sequences=not is_copy and not (header.is_clean_stop and header.number == self._latest.number),
        )
        if max(plan.leader_epoch, plan.raft_epoch) > _EPOCH_MAX - EPOCH_GAP:
            raise RestoreError("the leader epochs of this backup are used up")
        return plan, point

    def read_inputs(
        self, point: BackupPoint, losses: Losses
    ) -> tuple[tuple[PreparedCommit, ...], dict[str, dict[str, int]]]:
        """Reads the transaction states and schemas that are needed to make a restore plan.

        Returns the transactions that the restore must commit, and the highest schema ids. The ids are keyed by the
        schema registry's topic, and then by schema context.
        """
        commits = prepared_commits(point.records(TRANSACTION_STATE_TOPIC, losses), losses)
        return commits, self._highest_schema_ids(point, losses)

    def _why_original_may_run(self) -> str:
        return (
            f"the backup does not end with a clean stop, so its cluster may still run (the last point is of "
            f"{time_text(self._latest.time_ms)}, and an idle cluster writes none). If the whole cluster is gone, use "
            "`barnabas restore --force`. One lost node of a running cluster needs no restore: format it, and it copies "
            "the data from the others. For a copy, use `barnabas restore --fork URL` or `--read-only`"
        )

    def _wanted_brokers(self) -> tuple[int, ...] | None:
        return None if self._options.brokers is None else tuple(sorted(set(self._options.brokers)))

    def _wanted_topics(self) -> tuple[str, ...]:
        return tuple(sorted(set(self._options.topics)))

    def _brokers(self, point: BackupPoint) -> tuple[int, ...]:
        here = tuple(sorted(each.node_id for each in self._configs if each.is_broker))
        brokers = self._wanted_brokers()
        if brokers is None:
            has_whole_quorum = is_single_node(self._configs[0])
            brokers = here if here and has_whole_quorum else tuple(sorted(point.image.cluster.brokers))
        if not brokers or not set(here) <= set(brokers):
            raise RestoreError(
                f"the restored cluster would have the brokers {_listed(brokers)}, but not {_listed(here)}: name all "
                "its brokers with --brokers"
            )
        return brokers

    def _check_same_point(self, header: PointHeader, brokers: Sequence[int]) -> None:
        is_whole = set(brokers) <= {each.node_id for each in self._configs} and self._configs[0].is_controller
        if not is_whole and self._options.point is None and self._options.at_ms is None:
            raise RestoreError(
                f"all nodes of a copy must restore the same point: add `--point {header.number}`, the newest, on each"
            )

    def _highest_schema_ids(self, point: BackupPoint, losses: Losses) -> dict[str, dict[str, int]]:
        earlier = {} if self._current_plan is None else self._current_plan.highest_schema_ids
        points = [(point, losses)]
        if point.header.number != self._latest.number:
            # Damage in later points may be the reason for restoring this one.
            with suppress(BackupFormatError):
                points.append((self._open_point(self._latest.number), Losses(skips_damage=True)))
        raised = {}
        for topic in sorted({SCHEMAS_TOPIC, *self._options.schemas_topics, *earlier}):
            if topic in earlier or any(topic in each.image.topics.by_name for each, _ in points):
                from restore.schema_ids import raised_ids  # The registry is slow to import.

                records = (record for each, its_losses in points for _, record in each.records(topic, its_losses))
                raised[topic] = raised_ids(records, earlier.get(topic, {}))
            elif topic != SCHEMAS_TOPIC:
                raise RestoreError(f"--schemas-topic: the backup has no topic {topic}")
        return raised

    def take_over(self, plan: RestorePlan, state: BackupState) -> None:
        """Makes the restored cluster the owner of the backup.

        This appends a copy of the restored backup point, together with the restore plan. The new point has a new
        generation id, so the original cluster can no longer write to the backup.
        """
        number = self._latest.number + 1
        dated = with_next_time(self._latest, plan.time_ms)
        header = PointHeader(
            number=number,
            base=number,
            oldest=self._latest.oldest,
            time_ms=dated.time_ms,
            clock_steps=dated.clock_steps,
            cluster_id=plan.cluster_id,
            generation=plan.generation,
            generation_start=number,
            last_divergence=self._latest.last_divergence if state.header.number == self._latest.number else number,
            metadata_key=state.header.metadata_key,
            metadata_offset=plan.metadata_offset - 1,
            metadata_epoch=plan.raft_epoch,
            highest_leader_epoch=plan.leader_epoch,
            next_producer_id=plan.next_producer_id,
            last_complete=number,
            restore=encode_plan(plan),
            is_automatic_restore=self._options.is_automatic,
            settings=state.header.settings,
        )
        partitions = {key: replace(each, is_final=False) for key, each in state.partitions.items()}
        try:
            self._chain.append(full_point(BackupState(header, partitions, state.object_sizes)))
        except ObjectExistsError:
            raise RestoreError(
                f"point {number} was written meanwhile. If another node of this restore has done that, run the command "
                "again. Otherwise the original cluster still runs: stop it first, or make a copy with --fork"
            ) from None
        except StoreAccessError as error:
            raise RestoreError(f"{error}. {_NEEDS_WRITES}") from None

    def request_upload(self, plan: RestorePlan, changed: Collection[PartitionKey]) -> None:
        """Appends a backup point that makes the restored cluster upload the `changed` partitions again.

        Because of damage, the restored logs of these partitions differ from the backup. The restore has skipped
        batches, and may have turned commit markers into abort markers. Without a new upload, the backup would keep the
        damaged batches and the old markers.
        """
        for _ in range(_APPEND_ATTEMPTS if changed else 0):
            latest = self._latest_of(plan)
            state = self._chain.state(latest.number)
            flagged = {
                key: replace(each, needs_upload=True) for key, each in state.partitions.items() if key in changed
            }
            with suppress(ObjectExistsError):  # Another node of the restore was faster.
                self._chain.append(
                    repeated_point(replace(state, partitions={**state.partitions, **flagged}), latest.oldest)
                )
                return
        if changed:
            raise RestoreError("other nodes keep writing points to the backup: run the command again")

    def _latest_of(self, plan: RestorePlan) -> PointHeader:
        latest = self._chain.latest(after=self._latest.number) or self._latest
        if latest.generation != plan.generation:
            raise RestoreError("another restore has taken over the backup meanwhile: run the command again to join it")
        return latest

    def record_completion(self, plan: RestorePlan, node_id: int, attempt: str) -> None:
        """Records in the backup that a node's restore is complete.

        `attempt` is the random id of the restore attempt. The id identifies the directories into which the node was
        restored.
        """
        self._latest_of(plan)
        try:
            self._store.create(_completion_key(plan, node_id), attempt.encode())
        except ObjectExistsError:
            if self._completion(plan, node_id) != attempt.encode():
                raise RestoreError(f"node {node_id} was restored into other directories meanwhile") from None
        except StoreAccessError as error:
            raise RestoreError(f"{error}. {_NEEDS_WRITES}") from None

    def _completion(self, plan: RestorePlan, node_id: int) -> bytes | None:
        try:
            return self._store.get(_completion_key(plan, node_id))
        except ObjectNotFoundError:
            return None


def current_plan(chain: Chain, latest: PointHeader) -> RestorePlan | None:
    """Returns the plan of the last restore that took over this backup.

    Returns None unless the cluster that writes the backup came from a restore. Raises BackupFormatError.
    """
    if latest.generation_start == FIRST_NUMBER:
        return None  # No restore writes the first point, which may have expired and need not be readable.
    first = chain.point(latest.generation_start).header
    return decode_plan(first.restore) if first.restore else None


def find_point(chain: Chain, latest: PointHeader, number: int | None, at_ms: int | None) -> int:
    """Returns the number of the backup point selected by `number`, or by the time `at_ms`; by default the newest.
    Raises RestoreError if there is no such point."""
    if number is not None and not latest.oldest <= number <= latest.number:
        raise RestoreError(f"there is no point {number}: the backup has {latest.oldest} to {latest.number}")
    if at_ms is None:
        return number or latest.number
    number = chain.number_at(latest, at_ms)
    if number is None:
        oldest = chain.point(latest.oldest).header
        raise RestoreError(f"the oldest point is of {time_text(oldest.time_ms)}, after {time_text(at_ms)}")
    return number


def find_restorable_point(chain: Chain, latest: PointHeader, named: int | None, at_ms: int | None) -> int:
    """Returns the number of the backup point to restore. The point is chosen by its number (`named`) or by time
    (`at_ms`), and is the newest by default.

    In an incomplete point, some partitions have older data than the rest. Raises RestoreError for such a point, unless
    it was chosen by number.
    """
    number = find_point(chain, latest, named, at_ms)
    header = chain.point(number).header
    if header.is_complete or named is not None:
        return number
    text = (
        f"point {number} of {time_text(header.time_ms)} is incomplete: {len(header.stale)} partitions had no "
        f"leader, and are older than the others. `--point {number}` restores the most records, but transactions "
        "may be partly missing."
    )
    if header.last_complete >= latest.oldest:
        complete = chain.point(header.last_complete).header
        text += f" `--point {complete.number}` restores the last complete point, of {time_text(complete.time_ms)}."
    raise RestoreError(text.removesuffix("."))


def _completion_key(plan: RestorePlan, node_id: int) -> str:
    return f"restores/{plan.generation}/{node_id}"


def _listed(ids: Sequence[int]) -> str:
    return ",".join(map(str, ids)) or "(none)"
