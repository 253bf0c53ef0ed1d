"""Which tests `make test` runs, and which ones `make test-all` adds.

`make test` needs nothing but Python and ends within five minutes on two cores, yet runs every feature end to end. All
other tests get the mark `extended`, from these tables or from a decorator. Tests with the mark `long`, from
`LONG` or from a decorator, are in neither.
"""

from fnmatch import fnmatchcase

QUICK = (
    "unit/*",
    "apply/*",
    "clients/*",
    "console/*",
    "diagnosis/*",
    "registry/*",
    "released/*",
    "rest/*",
    "restore/*",
    "scenarios/*",
    "sql/*",
    "testing/*",
    "tiering/test_folder_store.py*",
    "tiering/test_slow_store.py*",
    "cluster/test_balance.py::test_a_cluster_is_balanced*",
    "cluster/test_eligible_leaders.py*",
    "cluster/test_logins.py*",
    "cluster/test_replication.py::test_leaders_are_killed_under_load*",
    "crash/test_power_cut.py*",
    "packaging/test_compose_files.py*",
    "packaging/test_dependencies.py*",
    "packaging/test_release.py*",
    "simulation/test_check_*",
    *(f"simulation/test_simulation.py::test_promises_*[[]{seed}]" for seed in (4, 2003725, 3000001)),
)
"""Patterns of test ids below tests/."""

EXCEPT = (
    # They need a tool.
    "clients/test_java_clients.py*",
    "clients/test_kcat.py*",
    "clients/test_prometheus.py*",
    "console/test_browser*",
    # They repeat a check for many random inputs, or at every step of a crash.
    "unit/broker/security/test_malformed_input.py*",
    "unit/broker/security/test_acls.py*",
    "unit/raft/test_crash.py*",
    "unit/restore/test_restoring.py::test_it_can_be_interrupted*",
    "unit/raft/test_simulation.py*",
    "unit/schemas/test_random_schemas.py*",
    "unit/storage/compaction/test_histories.py*",
    "unit/storage/compaction/test_planted_bugs.py*",
    "unit/fsck/checks/test_damage.py*",
    "unit/storage/test_directory_crash.py*",
    # They are slow, and quicker tests cover the same feature.
    "clients/test_stop.py*",
    "clients/test_start.py*",
    "clients/test_kafka_commands.py*",
    "released/test_directories.py::test_it_opens_whole[[][!c]*",
    "clients/test_logins.py*",
    "clients/test_record_commands.py*",
    "clients/test_required_acls.py*",
    "rest/test_logins.py*",
    "rest/test_schemas.py*",
    "testing/test_broker.py::test_members_share_a_topic*",
    "unit/broker/network/server/test_connection.py*",
    "unit/broker/web/test_gateway.py*",
    "unit/commands/terminal/test_tables.py::test_a_table_looks_as_rich_draws_it",
    "registry/test_multiple_registries.py*",
    "released/test_backups.py*",
    "restore/test_serve.py*",
    "restore/test_surviving_producers.py*",
    "rest/test_lossless.py*",
    "rest/test_isolation.py*",
    "sql/test_csv_round_trip.py::test_random_*",
    "sql/test_random_*",
    "scenarios/test_directories.py*",
    "scenarios/test_dynamic_config.py*",
    "testing/test_examples.py*",
    "unit/broker/environment/test_gc_scheduler.py*",
    "unit/commands/test_ctrl_c.py*",
    "unit/schemas/test_limits.py*",
    "unit/tools/*",
)

LONG = (
    # They start a server of another project.
    "bridge/*",
    "kerberos/*",
    "tiering/test_with_kafka.py*",
    *(f"zookeeper/test_{name}.py*" for name in ("acls", "discovery", "killed", "logins", "migrations")),
    # They repeat a test of `make test-all` with another fault, client or setting.
    "clients/test_java_clients.py::*3.6.2*",
    "clients/test_logins.py::test_barnabas_commands_authenticate*SCRAM*",
    "clients/test_logins.py::test_java_clients_authenticate*OAUTHBEARER*",
    "clients/test_tls.py::*3.6.2*",
    "cluster/test_balance.py::test_a_controller_that_joins_automatically*",
    "cluster/test_commands_in_outages.py::*two nodes die*",
    "cluster/test_controllers.py::*SecuredCluster*",
    "crash/test_directory_moves.py::*power cut*",
    "crash/test_directory_moves.py::*torn*",
    "crash/test_steps.py::*torn*",
    "crash/test_steps.py::*power cut*",
    "fuzz/test_requests.py::test_damaged_requests*",
    "oracle/directories/test_alternating_brokers.py::*apache-kafka-killed*",
    "oracle/metadata/test_older_versions.py::*3.6*",
    "oracle/raft/test_handover.py::test_kafka_loads_a_snapshot*",
    "oracle/test_dump_log.py::*kafkas-*",
    "oracle/test_dump_log.py::test_damage_is_reported*",
    "simulation/test_simulation.py::test_other_seed_other_trace",
    "testing/test_broker.py::test_members_share_a_topic*classic*",
    "testing/test_examples.py::*two_hundred_tests*",
    # They are slow, and quicker tests cover the same feature.
    "clients/test_examples.py*",
    "clients/test_missing_acls.py*",
    "cluster/test_administration.py*",
    "cluster/test_documented_files.py*",
    "cluster/test_kafka_commands.py*",
    "cluster/test_transaction_steps.py*",
    "console/test_browser.py::test_a_schema_is_checked_*",
    "console/test_browser.py::test_a_search_*",
    "console/test_browser_records.py*",
    "ecosystem/compaction/test_schemas.py*",
    "elections/test_elections.py*",
    "fuzz/test_compiled.py*",
    "fuzz/test_handshakes.py*",
    "macos/test_emulated_mac.py*",
    "oracle/client/test_like_java.py*",
    "oracle/config/test_config.py*",
    "oracle/metadata/test_metadata.py*",
    "oracle/security/test_key_stores.py*",
    "oracle/test_group_directories.py*",
    "oracle/test_rest.py*",
    "simulation/test_simulation.py::test_planted_bugs_are_caught*",
    "tools/test_acls.py*",
    "unit/test_benchmarks.py::test_every_row_runs",
)


def is_long(test_id):
    return any(fnmatchcase(test_id.removeprefix("tests/"), each) for each in LONG)


def is_quick(test_id):
    name = test_id.removeprefix("tests/")
    return any(fnmatchcase(name, each) for each in QUICK) and not any(fnmatchcase(name, each) for each in EXCEPT)


def has_quick_tests(path):
    return is_quick(path) or any(each.startswith(f"{path.removeprefix('tests/')}::") for each in QUICK)
