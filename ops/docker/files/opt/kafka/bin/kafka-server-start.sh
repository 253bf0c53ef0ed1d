#!/usr/bin/env bash
# Starts a node from a properties file, as Apache Kafka does. Settings in environment variables are ignored.
set -o errexit -o nounset
if [[ $# = 0 ]]; then
    echo "USAGE: $0 [-daemon] server.properties [--override property=value]*"
    exit 1
fi
. /opt/barnabas/docker/node.sh
is_daemon=
if [[ $1 = -daemon ]]; then
    is_daemon=yes
    shift
fi

zookeeper=$(sed -n 's/^[[:blank:]]*zookeeper\.connect[[:blank:]]*[=:][[:blank:]]*//p' "$1" | tail -n 1)
for argument; do
    case $argument in *zookeeper.connect=*) zookeeper=${argument#*zookeeper.connect=} ;; esac
done
if [[ -n $zookeeper ]] && is_zookeeper_here "$zookeeper"; then export BARNABAS_LONE_NODE=yes; fi

choose_cluster
remove_setting_variables "$1"
[[ -n $is_daemon ]] || exec barnabas serve "$@"
output=${LOG_DIR:-/opt/kafka/logs}/kafkaServer.out
mkdir -p "${output%/*}"
nohup barnabas serve "$@" > "$output" 2>&1 < /dev/null &
