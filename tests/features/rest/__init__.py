"""The REST proxy and the commands with schemas, on real nodes."""
