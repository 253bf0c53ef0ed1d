#!/bin/sh
# `docker run IMAGE COMMAND ...` runs a Barnabas command or any other program, as Apache Kafka's images do.
set -eu
# PID 1 inherits orphaned processes, such as those of a health check that has timed out. They stay zombies unless it reaps them.
if [ $$ = 1 ] && command -v tini > /dev/null; then exec tini -- sh "$0" "$@"; fi
if [ "$*" = serve ] && ! env | grep -Eq '^KAFKA_(CFG_)?(PROCESS_ROLES|ZOOKEEPER_CONNECT|(ADVERTISED_)?(LISTENERS|HOST_NAME))=.'; then
    # An unconfigured node must be reachable from outside its container. Explicit settings are left unchanged.
    export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092
fi
written=/opt/bitnami/kafka/config/server.properties
if env | grep -Eq '^KAFKA_.*_(USER|PASSWORD)S?_FILE=.' && grep -qs "^# Written from the container's" $written; then
    rm $written # It is from an earlier start of this container, and a password file may have changed since.
fi
case "${1-} ${2-}" in 'serve '* | 'barnabas serve')
    [ "$1" = serve ] || shift
    exec bash -ec '. /opt/barnabas/docker/node.sh; choose_data_for_serve "$@"; exec barnabas "$@"' bash "$@"
esac
case ${1-} in
    '' | -* | fsck | top) exec barnabas "$@" ;; # Debian also has programs named fsck and top.
    start | watch-topic | create-topic | list-topics) exec /docker-entrypoint.sh "$@" ;;
    *) if command -v "$1" > /dev/null; then exec "$@"; else exec barnabas "$@"; fi ;;
esac
