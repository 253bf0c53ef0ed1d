"""Output and prompts of the commands, on a terminal and in a pipe. Start with `rows.py`, which prints results."""
