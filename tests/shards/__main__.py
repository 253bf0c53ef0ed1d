import sys

from tests.shards.runner import main

sys.exit(main())
