"""The parts that `schema`, `produce` and `consume` share: locating the registry, and reading schema files."""
