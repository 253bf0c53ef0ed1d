"""Turns the options and property files of all commands into a client: ours, or librdkafka's."""
