"""Recovery from crashes and power failures (docs/durability.md)."""
