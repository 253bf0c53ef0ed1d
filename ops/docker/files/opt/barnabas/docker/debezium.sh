# shellcheck shell=bash
# Turns the variables of Debezium's Kafka image into KAFKA_* variables, unless one of those sets the key. Part of node.sh.
#
# Their names have no prefix, so other programs use them too. PORT, HOST_NAME and the defaults of that image therefore
# count only if something else shows that the container was written for it.

DEBEZIUM_DATA=/kafka/data

set_default() { # set_default NAME_WITHOUT_PREFIX VALUE
    any_of "KAFKA_$1" "KAFKA_CFG_$1" || export "KAFKA_$1=$2"
}

read_debezium_variables() {
    case ${LOG_LEVEL+${LOG_LEVEL^^}} in
        '') ;;
        ALL | TRACE | DEBUG | INFO | WARN | WARNING | ERROR | FATAL | OFF) set_default LOG4J_ROOT_LOGLEVEL "$LOG_LEVEL" ;;
        *) say "WARNING: LOG_LEVEL is ignored, because it is none of DEBUG, INFO, WARN, ERROR and OFF" ;;
    esac
    [[ ! -f $MOUNTED_FILE ]] || return 0
    read_node_id
    is_for_debezium || return 0
    any_of KAFKA_{,CFG_}{NODE,BROKER}_ID || export KAFKA_NODE_ID=1
    if any_of CREATE_TOPICS; then set_default CREATE_TOPICS "$CREATE_TOPICS"; fi
    if [[ -f /kafka/config/server.properties ]]; then
        say "WARNING: /kafka/config/server.properties is ignored, including its security settings:" \
            "mount it on $MOUNTED_FILE, or use KAFKA_* variables"
    fi
    if names_zookeeper; then set_default ZOOKEEPER_CONNECT "$ZOOKEEPER_CONNECT"; fi
    if any_of KAFKA_{,CFG_}ZOOKEEPER_CONNECT && ! any_of KAFKA_{,CFG_}PROCESS_ROLES NODE_ROLE; then
        choose_debezium_addresses broker
    else
        choose_debezium_roles
    fi
}

read_node_id() {
    local name
    ! any_of KAFKA_{,CFG_}{NODE,BROKER}_ID || return 0
    for name in NODE_ID BROKER_ID; do
        if [[ ${!name-} =~ ^[0-9]+$ ]]; then
            export KAFKA_NODE_ID=${!name}
            node_id_variable=$name
            return
        elif any_of "$name"; then
            say "WARNING: $name is ignored, because it is not a number"
        fi
    done
}

is_for_debezium() {
    ! any_of BARNABAS_STARTED_AS_DEBEZIUM && [[ ${NODE_ROLE-} != combined ]] || return 0
    ! any_of KAFKA_PROCESS_ROLES KAFKA_ZOOKEEPER_CONNECT "${!KAFKA_CFG_@}" || return 1
    [[ ${NODE_ROLE-} =~ ^(broker|controller)$ ]] || any_of ADVERTISED_HOST_NAME KAFKA_CONTROLLER_QUORUM_VOTERS \
        || names_zookeeper || is_mounted $DEBEZIUM_DATA
}

# In that image, CLUSTER_ID selects KRaft. So does data of a node that has run here without ZooKeeper.
names_zookeeper() {
    any_of ZOOKEEPER_CONNECT && ! any_of CLUSTER_ID NODE_ROLE KAFKA_{,CFG_}{PROCESS_ROLES,CONTROLLER_QUORUM_VOTERS} \
        && [[ ! -e $DATA/meta.properties || -e $DATA/barnabas-roster.json ]]
}

choose_debezium_roles() {
    local name roles
    case ${NODE_ROLE:-combined} in
        combined) roles=broker,controller ;;
        broker | controller) roles=$NODE_ROLE ;;
        *)
            say "NODE_ROLE must be combined, broker or controller"
            return 1
            ;;
    esac
    set_default PROCESS_ROLES "$roles"
    set_default CONTROLLER_LISTENER_NAMES CONTROLLER
    choose_debezium_addresses "${KAFKA_PROCESS_ROLES:-$KAFKA_CFG_PROCESS_ROLES}"
    # That image starts from Apache Kafka's example files, which have these settings.
    set_default LISTENER_SECURITY_PROTOCOL_MAP \
        CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
    for name in OFFSETS_TOPIC_REPLICATION_FACTOR {TRANSACTION_STATE_LOG,SHARE_COORDINATOR_STATE_TOPIC}_{REPLICATION_FACTOR,MIN_ISR}; do
        set_default "$name" 1
    done
}

choose_debezium_addresses() { # choose_debezium_addresses ROLES
    local host=${KAFKA_HOST_NAME:-${HOST_NAME-}} port=${PORT:-9092} listeners='' advertised
    # Kubernetes sets KAFKA_PORT to tcp://... for a service named kafka.
    [[ ! ${KAFKA_PORT-} =~ ^[0-9]+$ ]] || port=$KAFKA_PORT
    [[ $host != 0.0.0.0 ]] || host=
    [[ $1 != *broker* ]] || listeners=PLAINTEXT://$host:$port
    [[ $1 != *controller* ]] || listeners+=${listeners:+,}CONTROLLER://$host:${CONTROLLER_PORT:-9093}
    # A PLAINTEXT listener must not appear beside, or in place of, the other listeners that the user advertises.
    advertised=${KAFKA_ADVERTISED_LISTENERS:-${KAFKA_CFG_ADVERTISED_LISTENERS-}}
    if [[ $advertised =~ ^(PLAINTEXT://[^,]*)?$ ]]; then set_default LISTENERS "$listeners"; fi
    [[ ${KAFKA_LISTENERS-} =~ ^PLAINTEXT://[^,]*:([0-9]+)(,CONTROLLER://[^,]*)?$ ]] || return 0
    port=${KAFKA_ADVERTISED_PORT:-${ADVERTISED_PORT:-${BASH_REMATCH[1]}}}
    host=${KAFKA_ADVERTISED_HOST_NAME:-${ADVERTISED_HOST_NAME:-${host:-$(own_address)}}}
    set_default ADVERTISED_LISTENERS "PLAINTEXT://$host:$port"
}

# Unlike the host name, the IP address also works from containers on Docker's default network.
own_address() {
    hostname -i 2> /dev/null | grep -Eom 1 '([0-9]+\.){3}[0-9]+' | head -n 1 | grep . || echo "$HOSTNAME"
}

# A NODE_ID that is meant for another program must not stop a node whose data has another id. Call it after choose_data.
keep_node_id_of_data() {
    any_of node_id_variable || return 0
    local id folders=${KAFKA_LOG_DIRS:-${KAFKA_CFG_LOG_DIRS-}}
    id=$(sed -n 's/^node\.id=//p' "${folders%%,*}/meta.properties" 2> /dev/null || true)
    if [[ -n $id && $id != "$KAFKA_NODE_ID" ]] && ! any_of KAFKA_{,CFG_}CONTROLLER_QUORUM_{VOTERS,BOOTSTRAP_SERVERS}; then
        say "WARNING: $node_id_variable is ignored, because the data belongs to node $id"
        export KAFKA_NODE_ID=$id
    fi
}
