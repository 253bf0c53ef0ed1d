"""Runs the `barnabas` command from a source checkout, as `python -m broker`."""

import sys

from barnabas.__main__ import main

if __name__ == "__main__":
    sys.exit(main())
