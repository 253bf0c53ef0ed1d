"""Matches clients' regular expressions in linear time.

Python's engine backtracks, so a pattern such as `(a+)+b` would block the process indefinitely. Here a pattern becomes a
Thompson NFA whose states are followed in parallel. State sets are cached, so most characters cost one table lookup.

Counterparts: java.util.regex.Pattern, as ListTransactions uses it, and com.google.re2j.Pattern.
"""

from __future__ import annotations

from collections.abc import Generator
from typing import Final

from protocol.patterns.java_syntax import JavaParser
from protocol.patterns.syntax import Anchor, Chars, Choice, Node, PatternError, Repeat, Sequence

PATTERN_LENGTH_MAX: Final = 4096
STATES_MAX: Final = 50_000
KNOWN_STEPS_MAX: Final = 1000

type _Condition = Chars | Anchor | None
type _Steps = dict[tuple[frozenset[int], str], frozenset[int]]
"""A cache of NFA transitions. It maps (set of current states, next character) to the set of next states."""


class _Builder:
    """Builds the NFA for a syntax tree.

    States are numbers. An edge between two states either consumes a character, or requires an anchor such as `^`, or
    has no condition.
    """

    def __init__(self) -> None:
        self.edges: list[list[tuple[_Condition, int]]] = []

    def state(self) -> int:
        if len(self.edges) >= STATES_MAX:
            raise PatternError("the pattern is too large")
        self.edges.append([])
        return len(self.edges) - 1

    def add(self, node: Node, start: int) -> int:
        """Adds the NFA states for the syntax tree `node`, starting from the state `start`. Returns the state in which a
        match of `node` ends.
        """
        match node:
            case Chars() | Anchor():
                end = self.state()
                self.edges[start].append((node, end))
                return end
            case Sequence(items):
                for item in items:
                    start = self.add(item, start)
                return start
            case Choice(items):
                return self._choice(items, start)
            case Repeat(item, low, high):
                for _ in range(low):
                    start = self.add(item, self._after(start))
                return self._endless(item, start) if high is None else self._optional(item, start, high - low)

    def _choice(self, items: tuple[Node, ...], start: int) -> int:
        """Adds alternatives, which share the states of a common prefix, as in a trie.

        Otherwise `.*(name|name|...)` would follow one state for each of its names, at every character of the text.
        """
        end = self.state()
        shared: dict[tuple[int, Chars], int] = {}
        for item in items:
            state = start
            for part in item.items if isinstance(item, Sequence) else (item,):
                if not isinstance(part, Chars):
                    state = self.add(part, state)
                    continue
                if (state, part) not in shared:
                    shared[state, part] = self.add(part, state)
                state = shared[state, part]
            self.edges[state].append((None, end))
        return end

    def _after(self, start: int) -> int:
        state = self.state()
        self.edges[start].append((None, state))
        return state

    def _endless(self, item: Node, start: int) -> int:
        loop = self._after(start)
        self.edges[self.add(item, self._after(loop))].append((None, loop))
        return self._after(loop)

    def _optional(self, item: Node, start: int, count: int) -> int:
        end = self.state()
        for _ in range(count):
            self.edges[start].append((None, end))
            start = self.add(item, self._after(start))
        self.edges[start].append((None, end))
        return end


class Pattern:
    def __init__(self, node: Node) -> None:
        builder = _Builder()
        start = builder.state()
        self._end = builder.add(node, start)
        # These two states have no edges. They record the context before the next character.
        self._at_start, self._after_word = builder.state(), builder.state()
        self._edges = builder.edges
        self._begin = frozenset({start, self._at_start})
        self._known: _Steps = {}
        self._known_before: _Steps = {}
        """The previous contents of `_known`, the cache of NFA transitions.

        When `_known` is full, its entries move here, and the entries that were here are dropped. A lookup that finds an
        entry here copies the entry back to `_known`. So entries that are in use stay cached.
        """
        self._is_final: dict[frozenset[int], bool] = {}

    @property
    def size(self) -> int:
        """The number of NFA states."""
        return len(self._edges)

    def fullmatch(self, text: str) -> bool:
        """Whether the pattern matches the whole text."""
        steps = self.match_in_steps(text)
        while True:
            try:
                next(steps)
            except StopIteration as end:
                return bool(end.value)

    def match_in_steps(self, text: str) -> Generator[int, None, bool]:
        """Does the same as `fullmatch`, but yields amounts of work, so that the caller can pause.

        One unit is a character of the text, or an NFA edge that is examined. A single character can take thousands.
        """
        yield len(text)
        states = self._begin
        known = self._known
        for char in text:
            after = known.get((states, char))
            if after is None:
                after = self._known_before.get((states, char))
                if after is None:
                    after = yield from self._step(states, char)
                known = self._remember(states, char, after)
            if not after:
                return False
            states = after
        return (yield from self._accepts(states))

    def _step(self, states: frozenset[int], char: str) -> Generator[int, None, frozenset[int]]:
        edges = [edge for state in self._closure(states, char) for edge in self._edges[state]]
        reached = {target for condition, target in edges if isinstance(condition, Chars) and condition.has(char)}
        yield len(edges)
        if reached and _is_word(char):
            reached.add(self._after_word)
        return frozenset(reached)

    def _remember(self, states: frozenset[int], char: str, after: frozenset[int]) -> _Steps:
        if len(self._known) >= KNOWN_STEPS_MAX:
            self._known_before, self._known = self._known, {}
        self._known[states, char] = after
        return self._known

    def _accepts(self, states: frozenset[int]) -> Generator[int, None, bool]:
        """Whether the text matches the pattern, given that the NFA is in `states` at the end of the text."""
        is_final = self._is_final.get(states)
        if is_final is None:
            if len(self._is_final) >= KNOWN_STEPS_MAX:
                self._is_final.clear()
            closure = self._closure(states, "")
            is_final = self._is_final[states] = self._end in closure
            yield len(closure)
        return is_final

    def _closure(self, states: frozenset[int], char: str) -> set[int]:
        """Returns the NFA states that can be reached from `states` without consuming a character.

        `char` is the next character, which decides whether anchors match. `char` is empty at the end of the text.
        """
        is_word_edge = (self._after_word in states) != _is_word(char)
        passable = {None, Anchor.WORD_EDGE if is_word_edge else Anchor.NO_WORD_EDGE}
        if self._at_start in states:
            passable.add(Anchor.START)
        if not char:
            passable.add(Anchor.END)
        waiting = list(states)
        reached = set(states)
        while waiting:
            for condition, target in self._edges[waiting.pop()]:
                if target not in reached and not isinstance(condition, Chars) and condition in passable:
                    reached.add(target)
                    waiting.append(target)
        return reached


def _is_word(char: str) -> bool:
    return char.isascii() and (char.isalnum() or char == "_")


def compile_pattern(text: str) -> Pattern:
    """Compiles a pattern. Raises PatternError if it is invalid or unsupported."""
    if len(text) > PATTERN_LENGTH_MAX:
        raise PatternError(f"the pattern is longer than {PATTERN_LENGTH_MAX} characters")
    return Pattern(JavaParser(text).parse())
