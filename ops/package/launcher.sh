#!/bin/sh
# Runs Barnabas on the Python of this release. The path has no links, so a process keeps its files after an upgrade.
launcher=$(command -p readlink -f -- "$0") || exit
# Child processes must not load the libraries of another Python either.
unset PYTHONHOME PYTHONPATH
exec "${launcher%/bin/*}/python/bin/python3" -I -m barnabas "$@"
