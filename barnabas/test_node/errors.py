"""Errors in a test's requests to its node."""


class UnknownNameError(Exception):
    """There is no such API, or no such error code."""


class ConversionError(Exception):
    """A value or record does not match its schema, or the registry does not have the schema."""
