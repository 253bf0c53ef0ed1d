"""Arguments of a wrong type are refused where a test gives them: no broker is needed for that."""

from __future__ import annotations

import asyncio
import inspect
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from barnabas.testing import Broker, Cluster


class Thing:
    """A type that no parameter accepts."""

    def __repr__(self) -> str:
        return "a thing"


def parameters() -> Iterator[tuple[type[Broker | Cluster], str, str]]:
    for kind in (Broker, Cluster):
        for method, function in inspect.getmembers(kind, inspect.isfunction):
            if method == "__init__" or not method.startswith("_"):
                yield from ((kind, method, name) for name in inspect.signature(function).parameters if name != "self")


@pytest.mark.parametrize(("kind", "method", "name"), list(parameters()))
def test_each_parameter_rejects_a_wrong_type(kind: type[Broker | Cluster], method: str, name: str) -> None:
    call: Callable[..., Any] = kind if method == "__init__" else getattr(kind(), method)
    taken = inspect.signature(call).parameters
    examples = {"str": "1", "bytes": b"1", "int": 1, "float": 1.0, "bool": True, "Mapping": {}}
    arguments = {
        each: examples[str(parameter.annotation).split(" |")[0].split("[")[0]]
        for each, parameter in taken.items()
        if parameter.default is parameter.empty and parameter.kind is not parameter.VAR_POSITIONAL
    }
    with pytest.raises(TypeError, match=rf"^{name} takes .*, not Thing: a thing"):
        is_list = taken[name].kind is inspect.Parameter.VAR_POSITIONAL
        outcome = call(1, Thing()) if is_list else call(**{**arguments, name: Thing()})
        if inspect.isawaitable(outcome):
            asyncio.run(_awaited(outcome))


async def _awaited(outcome: Any) -> None:
    await outcome


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ({"value": {"total": 12}}, r"value takes bytes \| str \| None, not dict: {'total': 12}; json\.dumps"),
        ({"value": 7}, "value takes"),
        ({"partition": True}, r"partition takes int \| None, not bool: True"),
        ({"timestamp": 1.5}, "timestamp takes int"),
        ({"headers": "trace"}, "headers takes pairs of str and bytes"),
        ({"headers": {"trace": 7}}, "header 'trace' takes bytes"),
        ({"headers": [(b"trace", "7")]}, "headers takes pairs of str"),
        ({"headers": iter([("trace", "7", "8")])}, "headers takes pairs of str"),
    ],
)
def test_a_record_says_which_part_of_it_is_wrong(arguments: dict[str, Any], message: str) -> None:
    with pytest.raises(TypeError, match=message):
        Broker().produce(**{"topic": "orders", "value": "x", **arguments})


@pytest.mark.parametrize("config", [{"num.partitions": None}, {1: "x"}, {"log.dirs": ["a"]}])
def test_settings_are_texts_or_numbers(config: Any) -> None:
    for take in (Broker, lambda config: Cluster(1, config), lambda config: Broker().create_topic("x", config=config)):
        with pytest.raises(TypeError, match="takes str"):
            take(config)


def test_a_time_is_a_number() -> None:
    with pytest.raises(TypeError, match=r"timeout takes float, not float: nan"):
        Broker().wait_for_records("orders", timeout=float("nan"))
