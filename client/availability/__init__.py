"""Whether nodes can stop: the pure rules, the check that collects their inputs, and its source for the commands."""
