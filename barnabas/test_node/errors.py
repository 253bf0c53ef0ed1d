"""Errors in a test's requests to its node."""


class UnknownNameError(Exception):
    """A test has named an API or an error code that does not exist."""


class ConversionError(Exception):
    """A value or record does not match its schema, or the registry does not have the schema."""
