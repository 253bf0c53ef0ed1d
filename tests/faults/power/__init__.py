"""Recovery from crashes and power failures (docs/run/durability.md)."""
