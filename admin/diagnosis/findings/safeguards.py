"""Reports the safeguards (protections against data loss) that brokers have activated, each with its remedy.

`protocol/extensions/safeguards.py` defines the safeguards.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

from admin.backup_status import STATUS_KEYS
from admin.diagnosis import kinds
from admin.diagnosis.finding import Finding, Severity, some
from admin.diagnosis.findings.addresses import suggest_change, suggest_command
from admin.diagnosis.findings.differences import collect_differences
from admin.diagnosis.findings.tiering import advise_store_repair
from admin.diagnosis.remedy import Advice, Command, advise, join_steps, prefix_advice
from admin.diagnosis.snapshot import Snapshot
from client.advice import shell_quote
from config.internal_retention import list_keeping_settings
from config.retention import DELETING_KEYS
from protocol.extensions.safeguards import Blockage, Reason, Safeguard
from protocol.extensions.tiering_status import STORE_ERROR_KEY
from protocol.ids import TopicPartition
from protocol.internal_topics import INTERNAL_TOPICS


class Case(NamedTuple):
    """The facts from which `doctor` writes its advice about an active safeguard.

    A broker activates a safeguard to prevent data loss. `subject` names what is affected, such as a partition. If
    several things are affected, `subject` names the first.
    """

    snapshot: Snapshot
    broker: int
    subject: str
    blockage: Blockage | None = None

    def command(self, *words: str, names: tuple[str, ...] = ()) -> str:
        return suggest_command(self.snapshot, *words, names=names)

    def change(self, *words: str, names: tuple[str, ...] = ()) -> Command:
        return suggest_change(self.snapshot, *words, names=names)

    @property
    def has_unusable_store(self) -> bool:
        return any(each.id == self.broker and each.configs.get(STORE_ERROR_KEY) for each in self.snapshot.brokers)

    def suggest_repair(self, *options: str) -> Command:
        """Returns the command that repairs the broker's log directories."""
        paths = [each.path for broker in self.snapshot.brokers if broker.id == self.broker for each in broker.log_dirs]
        arguments = " ".join(map(shell_quote, [*options, *(paths or ["LOG_DIR"])]))
        return Command(f"barnabas fsck --repair {arguments}", () if paths else ("LOG_DIR",))


def _unset_setting(case: Case) -> Advice:
    """Returns the remedy for an unusable setting.

    `case.subject` names the setting, in one of these forms: `cluster KEY`, `broker ID KEY` or `topic NAME KEY`.
    """
    kind, *names = case.subject.split(" ")
    if kind == "topic" and names[-1] == "log.cleanup.policy":
        own_policy = case.change("config", "set", kind, names=(names[0], "cleanup.policy=delete"))
        return advise("check the topic's retention, and give it a policy of its own", own_policy)
    if kind == "topic" and (internal := INTERNAL_TOPICS.get(names[0])):
        topic, key = names
        if value := list_keeping_settings(is_compacted=internal.is_compacted).get(key):
            keep = case.change("config", "set", kind, names=(topic, f"{key}={value}"))
            return advise("set the value with which this internal topic keeps its records", keep)
    unset = case.change("config", "unset", kind, names=tuple(names))
    is_deleting = kind == "topic" and names[-1] in DELETING_KEYS
    return advise("set a valid value, or remove it", unset._replace(deletes_from=names[0]) if is_deleting else unset)


def _move_folder(case: Case) -> Advice:
    move = Command(f"mv {shell_quote(case.subject)} DESTINATION", ("DESTINATION",))
    return advise(f"on broker {case.broker}, move it out of the log directory", move)


def _free_log_folder(case: Case) -> Advice:
    move = Command(f"mv LOG_DIR/{shell_quote(case.subject)} DESTINATION", ("LOG_DIR", "DESTINATION"))
    return advise(f"on broker {case.broker}, move that folder", move)


def _return_log_directory(case: Case) -> Advice:
    topic, _, partition = case.subject.rpartition("-")
    elect = case.change("cluster", "elect", "--unclean", names=(f"{topic}:{partition}",))
    return join_steps(
        f"repair or mount the log directory of broker {case.broker}, list it in log.dirs, and restart the broker",
        advise(
            "If only the partition's folder is gone, stop the broker, and put the folder back or run",
            case.suggest_repair(),
        ),
        advise(
            "If the directory is lost and the partition has no leader, delete the topic, or accept the loss of records",
            elect,
        ),
    )


def _move_stray_log(case: Case) -> Advice:
    recover = 'to get its records back, follow "Records of a stray log" in fix/repair.md of the manual'
    return prefix_advice(f"{recover}. If you need none of them, ", _move_folder(case))


def _resume_retention(case: Case) -> Advice:
    unset = case.change("config", "unset", "cluster", names=("barnabas.retention.paused",))
    return advise("check the retention of the cluster and of each topic, and then", unset)


def _correct_clock(case: Case) -> Advice:
    return advise(
        f"if the new time is right, do nothing. Otherwise correct the clock of broker {case.broker} within the hour",
        "timedatectl set-ntp true",
    )


def _verify_backup(case: Case) -> Advice:
    return advise(
        "if the store rejects deletions, allow them. Otherwise check which points can still be restored",
        Command("barnabas backup verify URL --all", ("URL",)),
    )


def _return_backup_store(case: Case) -> Advice:
    return (
        "mount the volume or bring the bucket back, and the backup continues there. If the store was emptied on "
        "purpose, do nothing: this ends after barnabas.backup.window.ms"
    )


def _return_tiered_store(case: Case) -> Advice:
    """Returns the remedy for a broker whose tiered storage now leads to a different object store than before.

    `case.subject` is the word `store`, followed by the new store's id.
    """
    setting = f"barnabas.tiered.accept.store={case.subject.removeprefix('store ')}"
    return join_steps(
        f"mount the volume on broker {case.broker}, or bring the bucket back",
        advise(
            "To continue in this store, without the records that only the other one has",
            case.change("config", "set", "cluster", names=(setting,)),
        ),
        "Then run doctor again, which says how to trim each topic past those records",
    )


def _read_from_backup(case: Case) -> Advice:
    if any(key in broker.configs for broker in case.snapshot.brokers for key in STATUS_KEYS):
        restore = Command("barnabas restore URL --read-only", ("URL",))
        return advise("A copy of the backup may still have the records", restore)
    return ""


def _repair_segment(case: Case) -> Advice:
    blockage = case.blockage or Blockage()
    if blockage.is_only_replica:
        remedy = f"if you have an intact copy of the file, put it back while broker {case.broker} is stopped."
    else:
        remedy = "start the other replicas, and free disk space if that is the cause: the repair then continues."
    repair = case.suggest_repair("--only-replica")
    steps = [remedy, _read_from_backup(case), advise(f"To accept the loss, stop broker {case.broker}, and run", repair)]
    if blockage.trim_offset is not None and case.subject.rpartition("-")[0] not in INTERNAL_TOPICS:
        trim = _trim(case._replace(subject=f"{case.subject}@{blockage.trim_offset}"))
        steps.append(advise("Or, without stopping it, discard all earlier records too", trim))
    return join_steps(*steps)


def _recover_records(case: Case) -> Advice:
    if case.blockage is not None:
        return _repair_segment(case)
    return join_steps(
        "find out what removed the files, and never delete segments by hand",
        _read_from_backup(case),
        "If the directory is a copy of a running node, copy it again after that node has stopped. If the gap is from a "
        "repair or from earlier compaction, do nothing",
    )


def _keep_one_history(case: Case) -> Advice:
    """Returns the remedy for a partition whose replicas have different records.

    This is the general remedy. It is used when `doctor` has no comparison to tell it which replicas differ.
    """
    return join_steps(
        advise("compare the replicas", case.command("cluster", "scrub")),
        advise(
            "If doctor then does not say which replicas differ, choose the node whose records to keep "
            '("Two histories of metadata" in fix/repair.md of the manual). Then stop all nodes, and run on each',
            Command("barnabas keep-history NODE LOG_DIR", ("NODE", "LOG_DIR")),
        ),
    )


def _remove_leftover(case: Case) -> Advice:
    return advise(
        f"once you have checked the topic, delete it on broker {case.broker}", f"rm {shell_quote(case.subject)}"
    )


def _remove_kept_journal(case: Case) -> Advice:
    prefix = shell_quote(case.subject.removesuffix(".txt"))
    return advise(
        f"check the disk of broker {case.broker} (dmesg). Other replicas have supplied the records, if there are any. "
        "Then delete the kept files there",
        f"rm {prefix}.*",
    )


def _scrub_again(case: Case) -> Advice:
    scrub = case.command("cluster", "scrub", names=(str(case.broker),))
    return advise(f"on broker {case.broker}, check the file's owner and permissions, and the disk (dmesg). Then", scrub)


def _replace_disk(case: Case) -> Advice:
    scrub = case.command("cluster", "scrub")
    return join_steps(advise("check that the other brokers' logs are intact", scrub), "Then replace this disk")


def _return_replica(case: Case) -> Advice:
    return "start that broker. If it is gone for good, replace or decommission it"


def _repair_copy(case: Case) -> Advice:
    if case.has_unusable_store:
        return advise_store_repair(case.snapshot)
    name, _, number = case.subject.rpartition("-")
    partitions = (each for topic in case.snapshot.topics if topic.name == name for each in topic.partitions)
    partition = next((each for each in partitions if str(each.number) == number), None)
    text = f"check barnabas.tiered.url of broker {case.broker}, and its permission to read the store"
    if partition is None or partition.leader == case.broker:
        return f"{text}. If the objects are lost, a leader copies its segments again by itself"
    text += f". If the objects are lost, only a leader copies its segments again, so let broker {case.broker} lead"
    if partition.replicas[0] == case.broker and case.broker in partition.isr:
        return advise(text, case.change("cluster", "elect", names=(f"{name}:{number}",)))
    return f"{text}: put it first among the replicas, and run doctor again"


def _confirm_tiering_off(case: Case) -> Advice:
    confirm = case.change("config", "set", "topic", names=(case.subject, "remote.log.delete.on.disable=true"))
    return advise("if they are not needed", confirm._replace(deletes_from=case.subject))


def _trim(case: Case) -> Command:
    name, _, offset = case.subject.rpartition("@")
    topic, _, partition = name.rpartition("-")
    line = case.command("topic", "trim", f"--partition={partition}", f"--before={offset}", names=(topic,))
    return Command(line, deletes_from=topic)


def _close_gap(case: Case) -> Advice:
    return advise("restore the cluster from its backup; or discard all records before the gap's end", _trim(case))


def _delete_unreferenced(case: Case) -> Advice:
    return advise("to delete them now, together with the log's own records before that offset", _trim(case))


def _end_sharing(case: Case) -> Advice:
    return "keep only one of the two clusters. Once the other is gone for good, delete this file on each broker"


REMEDIES: Final[dict[str, tuple[Severity, Callable[[Case], Advice]]]] = {
    Reason.SETTING_UNUSABLE: (Severity.WARNING, _unset_setting),
    Reason.FOREIGN_FOLDER: (Severity.NOTE, _move_folder),
    Reason.LOG_FOLDER_TAKEN: (Severity.CRITICAL, _free_log_folder),
    Reason.LOG_MISSING: (Severity.CRITICAL, _return_log_directory),
    Reason.RECORDS_MISSING: (Severity.WARNING, _recover_records),
    Reason.STRAY_LOG: (Severity.NOTE, _move_stray_log),
    Reason.RETENTION_PAUSED: (Severity.WARNING, _resume_retention),
    Reason.BACKUP_EXPIRY_STOPPED: (Severity.WARNING, _verify_backup),
    Reason.BACKUP_STORE_REPLACED: (Severity.WARNING, _return_backup_store),
    Reason.TIERED_STORE_REPLACED: (Severity.CRITICAL, _return_tiered_store),
    Reason.CLOCK_STEPPED: (Severity.WARNING, _correct_clock),
    Reason.LONG_DOWNTIME: (Severity.NOTE, _correct_clock),
    Reason.SEGMENT_DAMAGED: (Severity.CRITICAL, _repair_segment),
    Reason.REPLICAS_DIFFER: (Severity.CRITICAL, _keep_one_history),
    Reason.LEFTOVER_SEGMENT: (Severity.NOTE, _remove_leftover),
    Reason.JOURNAL_DAMAGED: (Severity.WARNING, _remove_kept_journal),
    Reason.SCRUB_INCOMPLETE: (Severity.WARNING, _scrub_again),
    Reason.DISK_FAILING: (Severity.CRITICAL, _replace_disk),
    Reason.TOMBSTONES_KEPT: (Severity.WARNING, _return_replica),
    Reason.REMOTE_COPY_UNREADABLE: (Severity.WARNING, _repair_copy),
    Reason.TIERING_OFF_UNCONFIRMED: (Severity.WARNING, _confirm_tiering_off),
    Reason.REMOTE_SEGMENTS_MISSING: (Severity.CRITICAL, _close_gap),
    Reason.REMOTE_SEGMENTS_UNREFERENCED: (Severity.WARNING, _delete_unreferenced),
    Reason.REMOTE_SEGMENTS_SHARED: (Severity.WARNING, _end_sharing),
}
assert REMEDIES.keys() == set(Reason)
_OF_LATER_RELEASE: Final = (Severity.WARNING, lambda case: f"search the log of broker {case.broker} for 'Safeguard'")


def find(snapshot: Snapshot) -> Iterator[Finding]:
    by_reason: defaultdict[tuple[str, bool], list[tuple[int, Safeguard]]] = defaultdict(list)
    with_sides = {str(TopicPartition(each.topic, each.partition)) for each in collect_differences(snapshot)}
    for broker in snapshot.brokers:
        for each in broker.safeguards:
            if each.reason == Reason.REPLICAS_DIFFER and each.subject in with_sides:
                continue  # `differences.py` reports it.
            by_reason[each.reason, each.blockage is not None].append((broker.id, each))
    for (reason, blocks_clients), active in by_reason.items():
        severity, remedy = REMEDIES.get(reason, _OF_LATER_RELEASE)
        if blocks_clients:
            severity = Severity.CRITICAL
        broker_id, first = active[0]
        brokers = dict.fromkeys(number for number, each in active if each.subject == first.subject)
        differs = any(each.subject == first.subject and each.detail != first.detail for _, each in active)
        detail = f"on broker {broker_id}, {first.detail}" if differs else first.detail
        text = f"safeguard for {first.subject} on broker {some(brokers)}: {detail}"
        if others := dict.fromkeys(each.subject for _, each in active if each.subject != first.subject):
            more = ", and further ones" if any(each.others for _, each in active) else ""
            text += f". The same applies to {some(others)}{more}"
        kind = kinds.find_kind(reason, like=kinds.SAFEGUARDS[Reason.SETTING_UNUSABLE])
        case = Case(snapshot, broker_id, first.subject, first.blockage)
        is_symptom = reason == Reason.REMOTE_COPY_UNREADABLE and case.has_unusable_store
        yield Finding(kind, severity, text, remedy(case), caused_by=kinds.TIERED_STORE_UNUSABLE if is_symptom else None)
