#!/bin/sh
# zookeeper-server-start.sh [-daemon] FILE: see zookeeper.py.
if [ "$1" = -daemon ]; then
    shift
    nohup /opt/barnabas/bin/python3 /opt/barnabas/docker/zookeeper.py "$@" > /dev/null 2>&1 < /dev/null &
else
    exec /opt/barnabas/bin/python3 /opt/barnabas/docker/zookeeper.py "$@"
fi
