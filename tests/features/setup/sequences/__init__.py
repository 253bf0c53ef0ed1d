"""Random sequences of the setup commands, which must reach the same state in any order.

`owner.py` runs commands and follows the remedies that they print. `steps.py` has the owner's actions, and `checks.py`
the state that must result. `simulated_machines.py` replaces the nodes by a model, and `real_machines.py` runs them.
"""
