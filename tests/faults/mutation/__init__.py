"""Shows that each guard against data loss has a test: `make mutants`.

`guards.py` names the functions that decide whether data is destroyed or skipped. `mutants.py` removes one condition of
one function at a time, and `runner.py` runs the listed tests that call that function. One of them must fail,
unless `guards.py` says why the condition cannot be observed.
"""
