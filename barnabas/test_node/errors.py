"""Errors in a test's requests to its node."""


class InvalidRequestError(Exception):
    """A test has asked for something impossible, such as a fault in an API that does not exist."""


class ConversionError(Exception):
    """A value or record does not match its schema, or the registry does not have the schema."""
