"""The console's forms. Each has a page, and a function that applies the change when the form is submitted.

`table.py` lists the forms, and `change.py` serves them.
"""
