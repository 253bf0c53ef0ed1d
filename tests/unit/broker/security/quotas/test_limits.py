"""Which quota applies to a client, compared with the precedence that Apache Kafka documents."""

from __future__ import annotations

import itertools
from collections.abc import Mapping

from hypothesis import given
from hypothesis import strategies as st

from broker.metadata.image import CLIENT_ID, IP, USER, QuotaEntity
from broker.security.quotas.client_quotas import Limits, QuotaKey

KEY, OTHER = "producer_byte_rate", "consumer_byte_rate"
NAMES = (None, "a", "b")


def entity(user: str | None = "", client_id: str | None = "") -> QuotaEntity:
    """An empty name stands for no such part."""
    parts = ((CLIENT_ID, client_id), (USER, user))
    return tuple((kind, name) for kind, name in parts if name != "")


ENTITIES = [entity(*names) for names in itertools.product(("", *NAMES), repeat=2) if names != ("", "")]


def limits_of(entities: Mapping[QuotaEntity, Mapping[str, float]]) -> Limits:
    limits = Limits(KEY)
    for each, quotas in entities.items():
        limits.change(each, quotas)
    return limits


def in_order(user: str, client_id: str) -> list[QuotaEntity]:
    """The quotas that may apply to a client, most specific first, as Apache Kafka's documentation lists them."""
    return [
        entity(user, client_id),
        entity(user, None),
        entity(user),
        entity(None, client_id),
        entity(None, None),
        entity(None),
        entity("", client_id),
        entity("", None),
    ]


@given(st.sets(st.sampled_from(ENTITIES)), st.sampled_from(("a", "b", "c")), st.sampled_from(("a", "b", "c")))
def test_the_most_specific_quota_holds(chosen: set[QuotaEntity], user: str, client_id: str) -> None:
    limits = {each: float(number) for number, each in enumerate(sorted(chosen, key=repr), 1)}
    found, limit = limits_of({each: {KEY: value} for each, value in limits.items()}).of(user, client_id)
    holding = next((each for each in in_order(user, client_id) if each in limits), None)
    assert limit == (None if holding is None else limits[holding])
    if holding is not None:
        kinds = {kind for kind, _ in holding}
        assert found == QuotaKey(user if USER in kinds else "", client_id if CLIENT_ID in kinds else "")


CHANGES = st.lists(st.tuples(st.sampled_from(ENTITIES), st.dictionaries(st.sampled_from((KEY, OTHER)), st.just(1.0))))


@given(CHANGES)
def test_changes_lead_to_the_same_as_a_new_start(changes: list[tuple[QuotaEntity, dict[str, float]]]) -> None:
    changed, anew = Limits(KEY), limits_of(dict(changes))
    for each, quotas in changes:
        changed.change(each, quotas)
    assert bool(changed) is bool(anew)
    for client in itertools.product("abc", repeat=2):
        assert changed.of(*client) == anew.of(*client)


def test_other_quotas_and_those_by_address_do_not_count() -> None:
    entities = {entity("", None): {OTHER: 1.0}, ((IP, None),): {KEY: 2.0}}
    assert not limits_of(entities)
    assert limits_of(entities).of("u", "c") == (QuotaKey("", "c"), None)


def test_a_client_without_an_id_has_the_quota_of_its_user() -> None:
    limits = limits_of({entity("u", None): {KEY: 1.0}, entity(None): {KEY: 2.0}, entity("", None): {KEY: 3.0}})
    assert limits.of("u", "") == (QuotaKey("u", ""), 2.0)
    assert limits_of({entity("", None): {KEY: 3.0}}).of("u", "") == (QuotaKey("", ""), None)


def test_clients_without_a_limit_get_the_same_kind_of_quota_key() -> None:
    assert limits_of({entity("a"): {KEY: 1.0}}).of("b", "c") == (QuotaKey("b", ""), None)
    assert limits_of({entity("a", "a"): {KEY: 1.0}}).of("b", "c") == (QuotaKey("b", "c"), None)
    assert limits_of({entity("a"): {KEY: 1.0}, entity("", "a"): {KEY: 1.0}}).of("b", "c") == (QuotaKey("", "c"), None)
