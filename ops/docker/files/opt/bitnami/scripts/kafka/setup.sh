#!/usr/bin/env bash
# Writes the node's server.properties from the environment, unless the user supplied one.
set -o errexit -o nounset
. /opt/barnabas/docker/node.sh
file=/opt/bitnami/kafka/config/server.properties
if [[ -f /bitnami/kafka/config/server.properties ]]; then
    cp /bitnami/kafka/config/server.properties "$file"
elif [[ ! -f $file ]]; then
    configure_node
    write_settings "$file"
fi
