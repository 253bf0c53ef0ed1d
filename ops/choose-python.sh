#!/bin/sh
# Prints the Python with which `make` creates .venv. That is python3, unless it was built without profile-guided
# optimization, as pyenv does by default. The system's is faster then, and is taken if it has all that is needed.
is_optimized='import sysconfig; assert "--enable-optimizations" in sysconfig.get_config_var("CONFIG_ARGS")'
is_complete='import ensurepip, os, sys, sysconfig
assert sys.version_info >= (3, 11) and os.path.exists(sysconfig.get_path("include") + "/Python.h")'
if ! python3 -c "$is_optimized" 2> /dev/null && /usr/bin/python3 -c "$is_complete" 2> /dev/null; then
    echo /usr/bin/python3
else
    echo python3
fi
