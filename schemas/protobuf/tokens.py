"""The tokenizer for .proto files, with line numbers."""

from __future__ import annotations

import re
from typing import NoReturn

from schemas.errors import InvalidSchemaError, shown
from schemas.limits import Budget, checked_name

MAX_TOKENS = 400_000

# A word may have dashes, as in the parser of Confluent's registry.
_TOKEN = re.compile(
    r"""(?:\s++|//[^\n\r]*+|/\*.*?\*/)*+
    (?: (?P<word>[\w.-]++(?:(?<=[\d.][eE])\+\d++)?)
      | (?P<string>"(?:[^"\\]++|\\.)*+"|'(?:[^'\\]++|\\.)*+')
      | (?P<sign>/\*|.)
      | (?P<end>\Z) )""",
    re.VERBOSE | re.DOTALL | re.ASCII,
)
_ESCAPE = re.compile(r"\\(?:[xX]([0-9a-fA-F]{1,2})|([0-7]{1,3})|(.))", re.DOTALL)
_INTEGER = re.compile(r"-?(?:0[xX][0-9a-fA-F]{1,16}|\d{1,20})")
_OCTAL = re.compile(r"-?0[0-7]+")
ESCAPES = dict(zip("abfnrtv", "\a\b\f\n\r\t\v", strict=True))


class Tokens:
    """A stream of the tokens of a .proto file. `kind` and `text` describe the next token."""

    def __init__(self, text: str) -> None:
        self._source = text
        self._matches = _TOKEN.finditer(text)
        self._budget = Budget(MAX_TOKENS, f"The schema has more than the limit of {MAX_TOKENS:,} tokens.")
        self._position = self._counted = 0
        self._line = 1
        self.kind = self.text = ""
        self.take()

    def take(self) -> str:
        taken = self.text
        if self.kind != "end":
            self._budget.spend()
            match = next(self._matches)
            self.kind = match.lastgroup or "end"
            self.text, self._position = match[self.kind], match.start(self.kind)
            if self.kind == "sign" and self.text in ("/*", '"', "'"):
                self.refuse(f"a {'comment' if self.text == '/*' else 'string'} has no end")
        return taken

    def line(self) -> int:
        self._line += self._source.count("\n", self._counted, self._position)
        self._counted = self._position
        return self._line

    def refuse(self, cause: str) -> NoReturn:
        raise InvalidSchemaError(f"The schema is not valid in line {self.line()}: {cause}.")

    def expected(self, what: str) -> NoReturn:
        self.refuse(f"expected {what}, but found {'the end' if self.kind == 'end' else shown(self.text)}")

    def skip(self, text: str) -> bool:
        if self.text != text:
            return False
        self.take()
        return True

    def skip_keyword(self, keyword: str) -> bool:
        """Consumes a keyword that precedes a type, and returns whether it was there.

        Unlike `skip`, this also handles `repeated.a.B`, where a qualified name follows without a space.
        """
        if not self.text.startswith(f"{keyword}."):
            return self.skip(keyword)
        self.text = self.text.removeprefix(keyword)
        return True

    def signed_word(self, what: str) -> str:
        """Consumes and returns a word, with its leading minus sign if it has one. Whitespace may follow the sign."""
        word = self.word(what)
        return word + self.word(what) if word == "-" else word

    def expect(self, text: str) -> None:
        if not self.skip(text):
            self.expected(f"'{text}'")

    def word(self, what: str) -> str:
        if self.kind != "word":
            self.expected(what)
        return checked_name(self.take())

    def name(self, what: str) -> str:
        """Consumes and returns a qualified name, which may have whitespace around its dots."""
        name = self.word(what)
        while self.kind == "word" and (name.endswith(".") or self.text.startswith(".")):
            name = checked_name(name + self.take())
        return name

    def integer(self, what: str) -> int:
        sign = -1 if self.skip("-") else 1
        if not _INTEGER.fullmatch(self.text):
            self.expected(what)
        digits = self.take().lower()
        return sign * int(digits, 16 if "x" in digits else 8 if _OCTAL.fullmatch(digits) else 10)

    def string(self, what: str) -> str:
        """Consumes a string literal, and returns its unescaped value. Adjacent literals are concatenated."""
        if self.kind != "string":
            self.expected(what)
        pieces = []
        while self.kind == "string":
            pieces.append(_ESCAPE.sub(_unescape, self.take()[1:-1]))
        return "".join(pieces)


def _unescape(escape: re.Match[str]) -> str:
    if escape[3]:
        return ESCAPES.get(escape[3], escape[3])
    return chr(int(escape[1], 16) if escape[1] else int(escape[2], 8))
