"""Apache Kafka's vulnerabilities as rules for this node, each with the tests that enforce it.

The list is that of https://kafka.apache.org/community/cve-list, without those of log4j, Connect, Streams and consumer
groups, which have no counterpart here. `test_cves.py` checks that every test exists.
"""

from __future__ import annotations

from typing import NamedTuple

LISTED = """
CVE-2017-12610 CVE-2018-1288 CVE-2018-17196 CVE-2019-12399 CVE-2021-38153 CVE-2022-34917 CVE-2023-25194 CVE-2023-34455
CVE-2024-27309 CVE-2024-31141 CVE-2024-56128 CVE-2025-27817 CVE-2025-27818 CVE-2025-27819 CVE-2026-33557 CVE-2026-33558
CVE-2026-35554 CVE-2026-83525 CVE-2026-110952 CVE-2026-110985 CVE-2026-111073 CVE-2026-111108
CVE-2026-111115 CVE-2026-112375 CVE-2026-114349
"""


class Rule(NamedTuple):
    cve: str
    rule: str
    tests: tuple[str, ...]
    """FILE::NAME, from the folder of the tests."""


HERE = "kafka/conformance/secured/test_cves.py"

RULES = (
    Rule(
        "CVE-2017-12610",
        "Who logs in is who he says he is: an authorization id other than the user's own is refused.",
        (f"{HERE}::test_nobody_is_somebody_else",),
    ),
    Rule(
        "CVE-2018-1288", "A client is no replica, whatever its fetch says.", (f"{HERE}::test_clients_are_no_replicas",)
    ),
    Rule(
        "CVE-2018-17196",
        "Transactional records need the right to their transactional id, whatever the request around them says.",
        (f"{HERE}::test_transactional_records_need_rights_to_the_transaction",),
    ),
    Rule("CVE-2019-12399", "Secrets are never told.", (f"{HERE}::test_secrets_are_not_told",)),
    Rule(
        "CVE-2021-38153",
        "Comparing secrets takes the same time whatever is in them.",
        (f"{HERE}::test_secrets_are_compared_in_constant_time",),
    ),
    Rule(
        "CVE-2022-34917",
        "No memory is reserved for a size that an unauthenticated client announces.",
        ("faults/fuzz/test_handshakes.py::test_unauthenticated_clients_are_limited_to_small_frames",),
    ),
    Rule(
        "CVE-2023-34455",
        "What a compressed batch unpacks to is bounded.",
        ("unit/broker/api/handlers/test_produce_and_fetch.py::test_a_decompression_bomb_is_refused",),
    ),
    *(
        Rule(
            cve,
            "No class is loaded because a configuration names it.",
            (f"{HERE}::test_no_login_module_is_loaded_for_a_client",),
        )
        for cve in ("CVE-2023-25194", "CVE-2025-27818", "CVE-2025-27819")
    ),
    Rule(
        "CVE-2026-112375",
        "Who may not alter a configuration is refused before it is looked at, and nothing that it refers to is read.",
        ("features/clients/test_required_acls.py::test_an_unauthorized_broker_config_change_reveals_nothing",),
    ),
    Rule(
        "CVE-2024-31141",
        "References to files and variables in altered configurations are not looked up.",
        (f"{HERE}::test_references_in_altered_configs_are_not_looked_up",),
    ),
    Rule(
        "CVE-2024-56128",
        "A proof holds for the exchange alone that it was made in.",
        (f"{HERE}::test_a_proof_of_another_exchange_is_none",),
    ),
    Rule(
        "CVE-2026-111073",
        "Metrics that clients push are no larger unpacked than they may be packed.",
        ("unit/broker/telemetry/test_pushing.py::test_metrics_are_no_larger_unpacked_than_packed",),
    ),
    Rule(
        "CVE-2026-111108",
        "No array of a request is longer than anybody needs.",
        ("unit/protocol/test_schema.py::test_the_length_of_an_array_is_limited",),
    ),
    Rule(
        "CVE-2026-111115",
        "No struct of a request has more tagged fields than anybody needs.",
        ("unit/protocol/test_schema.py::test_the_number_of_tagged_fields_is_limited",),
    ),
    Rule(
        "CVE-2024-27309",
        "ACLs decide as a plain set of them does, whichever are removed.",
        ("unit/broker/security/test_acls.py::test_acls_decide_as_a_plain_set_of_them",),
    ),
    Rule(
        "CVE-2025-27817",
        "Keys and tokens are fetched only from where the operator has allowed it.",
        ("unit/broker/security/test_bearer_tokens.py::test_addresses_must_be_allowed",),
    ),
    *(
        Rule(
            cve,
            "A token counts only if it is signed, unless the operator has said otherwise in so many words.",
            (
                "unit/broker/security/test_bearer_tokens.py::test_tokens_that_are_refused",
                "unit/broker/security/test_bearer_tokens.py::test_tokens_without_a_signature",
            ),
        )
        for cve in ("CVE-2026-33557", "CVE-2026-110985")
    ),
    Rule(
        "CVE-2026-110952",
        "A token of another issuer, or for somebody else, is refused once the listener says whose and for whom.",
        ("unit/broker/security/test_bearer_tokens.py::test_tokens_that_are_refused",),
    ),
    Rule(
        "CVE-2026-33558",
        "Secrets are in no log, whatever its level.",
        ("features/operations/test_secrets.py::test_no_secret_is_leaked",),
    ),
    Rule(
        "CVE-2026-35554",
        "Records land in the topic that they were written to, whatever breaks off beside them.",
        (f"{HERE}::test_requests_that_break_off_leave_nothing_in_others",),
    ),
    Rule(
        "CVE-2026-83525",
        "No request of a node ends a controller.",
        ("faults/fuzz/test_quorum_requests.py::test_no_request_makes_a_step_fail",),
    ),
    Rule(
        "CVE-2026-114349",
        "What a compressed batch unpacks to is bounded, for every codec.",
        ("unit/storage/test_validation.py::test_bombs",),
    ),
)
