#!/usr/bin/env bash
# Starts the node as wurstmeister/kafka does.
set -o errexit -o nounset
. /opt/barnabas/docker/node.sh
configure_node
if [[ -z ${CUSTOM_INIT_SCRIPT-} ]]; then start_node; fi
# The user's script may edit the file or append to it.
file=/opt/kafka/config/server.properties
write_settings "$file"
eval "$CUSTOM_INIT_SCRIPT"
format_data_of_file "$file"
exec /opt/kafka/bin/kafka-server-start.sh "$file"
