"""Matches clients' regular expressions, in Java or RE2 syntax, in linear time. Start with `pattern.py`."""
