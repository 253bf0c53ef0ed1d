"""`barnabas schema check -I` predicts `schema register -I`, and registers nothing."""

import pytest

from tests.support.lines import run_line
from tests.support.registry import running_registry

pytestmark = pytest.mark.extended


def test_a_check_with_imports_has_the_verdict_of_the_registration(node, tmp_path, alone):
    with running_registry(tmp_path, node.bootstrap, alone) as registry:

        def run(action, options=f"-I {tmp_path}"):
            line = f"schema {action} sales {tmp_path}/sale.proto {options} --schema-registry {registry.url}"
            return run_line(line, node.bootstrap)

        for money, tax, item, reason in [
            ("int32", "int32", "string", None),
            ("int32", "int32", "string", None),
            ("int32", "int32", "double", "Sale"),
            ("int64", "int32", "string", None),
            ("string", "int32", "string", "'cents'"),
            ("int64", "string", "string", "money.proto: The field 'rate'"),
            ("int64", "int64", "double", "'item'"),
        ]:
            files = {
                "money": f"message Money {{ {money} cents = 1; }} message Tax {{ {tax} rate = 1; }}",
                "price": 'import "money.proto"; message Price { Money net = 1; }',
                "sale": f'import "price.proto"; message Sale {{ {item} item = 1; Price price = 2; }}',
            }
            for name, text in files.items():
                (tmp_path / f"{name}.proto").write_text(f'syntax = "proto3"; {text}')
            before, checked = registry.ask("GET", "/schemas").json, run("check")
            assert registry.ask("GET", "/schemas").json == before
            assert checked.code == run("register").code == bool(reason)
            assert (reason or '"reasons":[]') in checked.out.replace('": ', '":')
        without = run("check", "")
        assert (without.code, without.out) == (1, "") and "Give its folder with -I" in without.errors
