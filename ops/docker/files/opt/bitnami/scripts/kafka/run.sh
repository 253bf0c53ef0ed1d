#!/usr/bin/env bash
# Starts the node as bitnami/kafka does: run.sh [ARGUMENT of kafka-server-start]...
set -o errexit -o nounset
file=/opt/bitnami/kafka/config/server.properties
[[ -f $file ]] || /opt/bitnami/scripts/kafka/setup.sh
. /opt/barnabas/docker/node.sh
choose_jaas_file
format_data_of_file "$file"
read -r -a flags <<< "${KAFKA_EXTRA_FLAGS-}"
exec /opt/kafka/bin/kafka-server-start.sh "$file" "${flags[@]}" "$@"
