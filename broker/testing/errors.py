"""What a test can get wrong when it asks something of its node."""


class UnknownNameError(Exception):
    """There is no such API, or no such error code."""


class ConversionError(Exception):
    """A value or a record does not fit its schema, or the registry does not have the schema."""
