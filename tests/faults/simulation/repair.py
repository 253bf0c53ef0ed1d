"""Repairs the damaged files of a stopped node."""

from __future__ import annotations

import posixpath
import random

from commands.fsck.node_plan import plan_node
from fsck.checks.directory import check_directories
from fsck.checks.findings import Finding, Findings
from fsck.journals import replay_directories
from fsck.metadata_check import check_metadata_log
from fsck.repairs.archive import Archive, archive_name
from fsck.repairs.directory import run_repair
from storage.checkpoints import CLEAN_SHUTDOWN, META_PROPERTIES
from storage.directory_names import parse_name
from tests.faults.simulation.machine import Machine, MachineRandom


def run_fsck(machine, rng, now_ms, *, is_only_replica=False):
    """Runs `barnabas fsck --repair`. Returns its plan, and the steps that failed."""
    disk, directories = machine.disk, machine.directories
    replay_directories(disk, directories, ["barnabas"])
    findings: list[Finding] = []
    reports = check_directories(disk, directories, Findings(findings.append), check_metadata_log=check_metadata_log)
    plan = plan_node(
        disk, reports, findings, new_uuid=MachineRandom(rng).uuid, now_ms=now_ms, is_only_replica=is_only_replica
    )
    archives = {path: Archive(disk, path, archive_name(str(now_ms))) for path in directories}
    return plan, run_repair(disk, plan.steps, archives, on_step=lambda _: None)


def repair(machine: Machine, rng: random.Random, now_ms: int) -> list[str]:
    """Runs fsck, and deletes the replicas that it leaves, as operators of Apache Kafka do. Returns the actions."""
    disk, directories = machine.disk, machine.directories
    plan, failed = run_fsck(machine, rng, now_ms)
    done = [f"{step.path}: {step.text}" for step in plan.steps]
    for left in (*plan.left, *failed):
        directory, folder = posixpath.split(left.path)
        if left in plan.left and parse_name(folder) is not None:
            disk.remove_tree(left.path)
            if disk.exists(f"{directory}/{CLEAN_SHUTDOWN}"):
                disk.remove(f"{directory}/{CLEAN_SHUTDOWN}")
            disk.sync_dir(directory)
            done.append(f"{left.path} is deleted")
        elif folder == META_PROPERTIES:
            machine.format_again(directory)
            done.append(f"{directory} is formatted again")
        else:
            done.append(f"{left.path} is left: {left.problem}")
    return done + [f"{each} gets the cluster's id" for each in directories if machine.correct_cluster_id(each)]
