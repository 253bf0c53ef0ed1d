"""The history of changes that a release has stored is read whole.

`audit/VERSION` is the file `barnabas-audit` of a stopped node. A new version of the format adds another.
"""

from pathlib import Path

import msgspec

from broker.environment.environment import SystemClock, ThreadExecutor
from broker.environment.time_slicing import run_to_completion
from broker.security.audit import AuditLog
from broker.security.audit_persister import LOADING, AuditPersister, open_audit_file
from protocol.extensions.audit_call import AuditEntry, ReadAudit
from protocol.extensions.files import AUDIT_HISTORY
from storage.files import DiskFiles
from tests.support.waiting import until

CLUSTER_ID, METADATA_END_OFFSET, BEGAN_MS = "dVrDJSBuThmzDpb_1r3bvg", 24, 1_799_172_143_359


async def test_version_1_has_its_entries_and_is_complete(tmp_path):
    (tmp_path / AUDIT_HISTORY).write_bytes((Path(__file__).with_name("audit") / "1").read_bytes())
    history, executor = AuditLog(SystemClock(), int).history, ThreadExecutor(1)
    file = open_audit_file(DiskFiles(), str(tmp_path), CLUSTER_ID, 1)
    persister = AuditPersister(history, file, executor, lambda: True, METADATA_END_OFFSET)
    await until(lambda: history.gap.reason != LOADING)
    await persister.close(None)
    executor.close()
    reply = run_to_completion(history.read(ReadAudit(count=100, with_routine=True), []))
    assert (reply.complete.since_ms, reply.complete.reason) == (BEGAN_MS, "began its history")
    created, altered, purged = (msgspec.msgpack.decode(each, type=AuditEntry) for each in reply.entries)
    assert (created.principal, created.claimed_name, created.address) == ("User:ANONYMOUS", "ann", "127.0.0.1")
    assert (created.client_id, created.action) == ("barnabas", "create-topic")
    assert BEGAN_MS < created.time_ms <= altered.time_ms and created.position < altered.position < purged.position
    assert altered.fields == (("topic", "app-repartition"), ("set:segment.ms", "700000"), ("old:segment.ms", "600000"))
    assert (purged.action, purged.is_routine, altered.is_routine) == ("delete-records", True, False)
