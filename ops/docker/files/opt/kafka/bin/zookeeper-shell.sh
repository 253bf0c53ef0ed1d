#!/bin/sh
# See zookeeper_shell.py.
exec /opt/barnabas/bin/python3 /opt/barnabas/docker/zookeeper_shell.py "$@"
