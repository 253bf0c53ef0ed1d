"""A result that is known to be incomplete or wrong is an error, unless the user accepts it."""

import argparse

import pytest

from commands.result_rule import WrongResultError, add_allow_partial, add_force

OPTIONS = [(add_allow_partial, "--allow-partial"), (add_force, "--force")]


def rule_of(add, *words):
    parser = argparse.ArgumentParser()
    add(parser, "accept it")
    return parser.parse_args(words).result_rule


@pytest.mark.parametrize(("add", "option"), OPTIONS)
def test_the_error_has_the_problems_the_remedy_and_the_option(add, option, capsys):
    with pytest.raises(WrongResultError) as raised:
        rule_of(add).reject("One is missing", "Two\x1b is wrong", remedy="Try again")
    assert str(raised.value).splitlines() == [
        "One is missing.",
        "Two\\x1b is wrong.",
        "Try again.",
        f"To accept this result, add {option}.",
    ]
    assert capsys.readouterr().err == ""


@pytest.mark.parametrize(("add", "option"), OPTIONS)
def test_an_accepted_problem_is_a_warning(add, option, capsys):
    rule_of(add, option).reject("One is missing", remedy="Try again")
    assert capsys.readouterr().err == "barnabas: warning: One is missing\n"


def test_a_result_without_problems_passes_in_silence(capsys):
    rule_of(add_allow_partial).reject(remedy="Try again")
    assert capsys.readouterr().err == ""
