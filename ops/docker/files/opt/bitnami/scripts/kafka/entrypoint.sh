#!/usr/bin/env bash
# Runs a command. If the command starts the node, runs the setup first.
set -o errexit
if [[ "$*" == *run.sh* ]]; then /opt/bitnami/scripts/kafka/setup.sh; fi
exec "$@"
