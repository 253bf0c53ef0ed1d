"""Finds the conditions of a function, and compiles it without one of them."""

import ast
import copy
import importlib
import inspect
from collections.abc import Iterator
from types import CodeType, FunctionType
from typing import NamedTuple


class Mutant(NamedTuple):
    name: str
    """The function, the condition and its replacement. It has no line number, so that other edits leave it alone."""
    code: CodeType


def function_named(name: str) -> FunctionType:
    """`name` is `MODULE:QUALIFIED_NAME`."""
    module, _, path = name.partition(":")
    found = importlib.import_module(module)
    for part in path.split("."):
        found = inspect.getattr_static(found, part)
    return inspect.unwrap(found.fget if isinstance(found, property) else found)


def mutants_of(name: str) -> Iterator[Mutant]:
    code = function_named(name).__code__
    module = ast.parse(inspect.getsource(importlib.import_module(name.partition(":")[0])))
    function = next(each for each in ast.walk(module) if _first_line(each) == code.co_firstlineno)
    for node, replacement in list(_replacements(function)):
        text = f"{name.partition(':')[2]}: {ast.unparse(node)} -> {ast.unparse(replacement)}"
        # The copy has the replacement wherever the original has the node.
        mutated = copy.deepcopy(module, {id(node): ast.copy_location(replacement, node)})
        yield Mutant(text, _find_code(compile(mutated, code.co_filename, "exec"), code))


def _first_line(node: ast.AST) -> int | None:
    is_function = isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
    return min(each.lineno for each in (node, *node.decorator_list)) if is_function else None


def _replacements(function: ast.AST) -> Iterator[tuple[ast.expr, ast.expr]]:
    """Each operand of `and`, `or` and `min` is left out, and any other condition is made always true and never true."""
    for node in ast.walk(function):
        if isinstance(node, ast.BoolOp):
            yield from ((each, ast.Constant(isinstance(node.op, ast.And))) for each in node.values)
        elif isinstance(node, ast.Call) and getattr(node.func, "id", "") == "min" and len(node.args) == 2:
            yield from ((node, copy.deepcopy(each)) for each in node.args)
        for condition in _conditions(node):
            if not isinstance(condition, ast.BoolOp | ast.NamedExpr):
                yield from ((condition, ast.Constant(value)) for value in (False, True))


def _conditions(node: ast.AST) -> list[ast.expr]:
    if isinstance(node, ast.Return) and isinstance(node.value, ast.Compare):
        return [node.value]
    if isinstance(node, ast.comprehension):
        return node.ifs
    return [node.test] if isinstance(node, ast.If | ast.IfExp | ast.While) else []


def _find_code(parent: CodeType, original: CodeType) -> CodeType | None:
    if (parent.co_qualname, parent.co_firstlineno) == (original.co_qualname, original.co_firstlineno):
        return parent
    children = (_find_code(each, original) for each in parent.co_consts if isinstance(each, CodeType))
    return next(filter(None, children), None)
