#!/usr/bin/env bash
# The commands of Debezium's Kafka image: start, watch-topic, create-topic and list-topics. Others run as they are.
set -o errexit -o nounset

usage() {
    echo "usage: watch-topic [-a] [-k] [-m MIN_BYTES] TOPIC | create-topic [-p PARTITIONS] [-r REPLICAS] [-c POLICY] TOPIC" >&2
    exit 1
}

# KAFKA_BROKER, or else the containers of `docker run --link`.
find_brokers() {
    local linked
    linked=$(env | sed -n 's|^[A-Za-z0-9_]*_PORT_9092_TCP=tcp://||p' | sort -u | paste -sd ,)
    echo "${KAFKA_BROKER:-${linked:-localhost:9092}}"
}

watch_topic() {
    local option
    local -a flags=()
    while getopts akm: option; do
        case $option in
            a) flags+=(--from-beginning) ;;
            k) flags+=(--property print.key=true) ;;
            m) flags+=(--consumer-property "fetch.min.bytes=$OPTARG") ;;
            *) usage ;;
        esac
    done
    shift $((OPTIND - 1))
    (($#)) || usage
    exec kafka-console-consumer --bootstrap-server "$(find_brokers)" "${flags[@]}" --topic "$@"
}

create_topic() {
    local option partitions=1 replicas=1 policy=delete
    while getopts p:r:c: option; do
        case $option in
            p) partitions=$OPTARG ;;
            r) replicas=$OPTARG ;;
            c) policy=$OPTARG ;;
            *) usage ;;
        esac
    done
    shift $((OPTIND - 1))
    (($#)) || usage
    exec kafka-topics --bootstrap-server "$(find_brokers)" --create --partitions "$partitions" \
        --replication-factor "$replicas" --config "cleanup.policy=$policy" --topic "$1"
}

case ${1-start} in
    start)
        # Redpanda's image has this command too, with options.
        [[ ${2-} != -* ]] || exec redpanda "$@"
        BARNABAS_STARTED_AS_DEBEZIUM=yes exec /etc/kafka/docker/run
        ;;
    watch-topic) watch_topic "${@:2}" ;;
    create-topic) create_topic "${@:2}" ;;
    list-topics) exec kafka-topics --bootstrap-server "$(find_brokers)" --list ;;
    *) exec "$@" ;;
esac
