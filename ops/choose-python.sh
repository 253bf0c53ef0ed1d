#!/bin/sh
# Prints the Python with which `make` creates .venv. That is the version in .python-version, or python3 if it is missing.
# If that Python was built without profile-guided optimization, as pyenv does by default, the system's is faster, and is
# taken if it has all that is needed.
python=python$(cat "$(dirname "$0")/../.python-version")
"$python" -c '' 2> /dev/null || python=python3
is_optimized='import sysconfig; assert "--enable-optimizations" in sysconfig.get_config_var("CONFIG_ARGS")'
is_complete='import ensurepip, os, sys, sysconfig
assert sys.version_info >= (3, 14) and os.path.exists(sysconfig.get_path("include") + "/Python.h")'
if ! "$python" -c "$is_optimized" 2> /dev/null && /usr/bin/python3 -c "$is_complete" 2> /dev/null; then
    echo /usr/bin/python3
else
    echo "$python"
fi
