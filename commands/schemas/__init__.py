"""The parts that `schema`, `produce` and `consume` share: where the registry is, and files of schemas."""
