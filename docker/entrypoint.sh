#!/bin/sh
# `docker run IMAGE COMMAND ...`: a command of Barnabas, or any other, as in the images of Apache Kafka.
set -eu
if [ "$*" = serve ] && ! env | grep -Eq '^KAFKA_(CFG_)?(PROCESS_ROLES|ZOOKEEPER_CONNECT|(ADVERTISED_)?(LISTENERS|HOST_NAME))=.'; then
    # A node of which nothing is said is to be found from outside its container. Else all is as it was said.
    export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092
fi
case ${1-} in
    '' | -* | serve | fsck | top) exec barnabas "$@" ;; # Debian has programs of the last two names.
    *) if command -v "$1" > /dev/null; then exec "$@"; else exec barnabas "$@"; fi ;;
esac
