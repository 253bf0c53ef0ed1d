#!/bin/sh
# `docker run IMAGE COMMAND ...` runs a Barnabas command or any other program, as Apache Kafka's images do.
set -eu
if [ "$*" = serve ] && ! env | grep -Eq '^KAFKA_(CFG_)?(PROCESS_ROLES|ZOOKEEPER_CONNECT|(ADVERTISED_)?(LISTENERS|HOST_NAME))=.'; then
    # An unconfigured node must be reachable from outside its container. Explicit settings are left unchanged.
    export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092
fi
case "${1-} ${2-}" in 'serve '* | 'barnabas serve')
    [ "$1" = serve ] || shift
    exec bash -ec '. /opt/barnabas/docker/node.sh; choose_data_for_serve "$@"; exec barnabas "$@"' bash "$@"
esac
case ${1-} in
    '' | -* | fsck | top) exec barnabas "$@" ;; # Debian also has programs named fsck and top.
    *) if command -v "$1" > /dev/null; then exec "$@"; else exec barnabas "$@"; fi ;;
esac
