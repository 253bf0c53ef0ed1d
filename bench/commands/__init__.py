"""The CPU time of the daily commands, on a small input and on a large one. `rows.py` lists them."""
