# shellcheck shell=bash
# Functions shared by the start scripts of all images; sourced by bash. `configure_node` exports container-specific
# settings as variables, `write_settings` writes all variables to a file, and `start_node` execs the node. Barnabas
# itself interprets the variables: see config/variables.py.

# shellcheck source=volumes.sh
. "${BASH_SOURCE[0]%/*}/volumes.sh"
# shellcheck source=debezium.sh
. "${BASH_SOURCE[0]%/*}/debezium.sh"

# A file mounted by the user, as in apache/kafka. These scripts leave its settings alone; variables override them.
MOUNTED_FILE=/mnt/shared/config/server.properties
# The cluster id if the user gives none, as in apache/kafka. It is fixed so that several nodes form one cluster.
DEFAULT_CLUSTER_ID=5L6g3nShT-eMCtK--X86sw
# The first line of a file from `write_settings`. entrypoint.sh knows it too.
WRITTEN_FROM_VARIABLES="# Written from the container's environment variables."

say() { echo "barnabas: $*" >&2; }

# Whether any of the variables has a value: any_of NAME...
any_of() {
    local name
    for name; do [[ -z ${!name-} ]] || return 0; done
    return 1
}

# KEY=VALUE arguments of a start script override the environment.
take_arguments() {
    local setting
    for setting; do
        # shellcheck disable=SC2163
        export "$setting"
    done
}

# Execs a schema registry or a REST proxy, like confluentinc/cp-schema-registry and cp-kafka-rest, if the variables name
# a cluster for one and configure no node. As in those images, other containers can reach it without authentication,
# unless that would lend them a Kafka login: see commands/client/gateway.py.
become_service() {
    local prefix name
    for name in PROCESS_ROLES LISTENERS ADVERTISED_LISTENERS ADVERTISED_HOST_NAME NODE_ID BROKER_ID ZOOKEEPER_CONNECT; do
        ! any_of "KAFKA_$name" "KAFKA_CFG_$name" || return 0
    done
    [[ ! -e $MOUNTED_FILE ]] || return 0
    if any_of SCHEMA_REGISTRY_KAFKASTORE_{BOOTSTRAP_SERVERS,CONNECTION_URL}; then
        prefix=SCHEMA_REGISTRY name=registry
    elif any_of KAFKA_REST_{BOOTSTRAP_SERVERS,CLIENT_BOOTSTRAP_SERVERS,ZOOKEEPER_CONNECT}; then
        prefix=KAFKA_REST name=rest
    else
        return 0
    fi
    export BARNABAS_SERVICE_CONTAINER=yes
    any_of "${prefix}_LISTENERS" || exec barnabas "$name" --host 0.0.0.0
    exec barnabas "$name"
}

configure_node() {
    run_commands
    read_debezium_variables
    if any_of KAFKA_{,CFG_}ZOOKEEPER_CONNECT; then
        if is_zookeeper_here "${KAFKA_ZOOKEEPER_CONNECT:-$KAFKA_CFG_ZOOKEEPER_CONNECT}"; then
            export BARNABAS_LONE_NODE=yes
        fi
    fi
    choose_addresses
    choose_cluster
    choose_data
    keep_node_id_of_data
    choose_jaas_file
    if [[ -z $(find_bitnami_file) ]]; then
        read_password_files
        choose_stores
    fi
    check_data
    guard_lost_volume
    run_init_scripts
}

# Runs the user's scripts once, as bitnami/kafka does. Most start a background process that creates topics when the node
# is up.
run_init_scripts() {
    local script done=/bitnami/kafka/.user_scripts_initialized
    [[ ! -e $done ]] || return 0
    for script in /docker-entrypoint-initdb.d/*.sh; do
        if [[ -x $script ]]; then
            "$script"
        elif [[ -f $script ]]; then
            # shellcheck disable=SC1090
            . "$script"
        fi
    done
    touch "$done" 2> /dev/null || true
}

# Sets variables from the output of the user's commands, as wurstmeister/kafka and bitnami/kafka do.
run_commands() {
    local command name value host=''
    for command in HOSTNAME_COMMAND PORT_COMMAND; do
        any_of "$command" || continue
        value=$(result_of "$command")
        [[ $command = PORT_COMMAND ]] || host=$value
        # Other variables may contain a placeholder for the value.
        for name in "${!KAFKA_@}"; do export "$name=${!name//_\{$command\}/$value}"; done
    done
    if [[ -n $host ]] && ! any_of KAFKA_LISTENERS KAFKA_ADVERTISED_LISTENERS KAFKA_ADVERTISED_HOST_NAME; then
        export KAFKA_ADVERTISED_HOST_NAME=$host
    fi
    set_from KAFKA_BROKER_ID BROKER_ID_COMMAND
    set_from KAFKA_BROKER_ID KAFKA_BROKER_ID_COMMAND
    set_from KAFKA_BROKER_RACK RACK_COMMAND
    set_from KAFKA_NODE_ID KAFKA_NODE_ID_COMMAND
    set_from KAFKA_CONTROLLER_QUORUM_VOTERS KAFKA_CONTROLLER_QUORUM_VOTERS_COMMAND
}

set_from() { # set_from VARIABLE VARIABLE_WITH_A_COMMAND
    if any_of "$2" && ! any_of "$1"; then
        local value
        value=$(result_of "$2")
        export "$1=$value"
    fi
}

result_of() {
    local value
    value=$(eval "${!1}") || true
    if [[ -z $value ]]; then
        say "$1 gives nothing: ${!1}"
        return 1
    fi
    echo "$value"
}

# An unconfigured node must be reachable from outside its container, as in apache/kafka. With bitnami/kafka's variables
# it advertises its host name to other containers instead. So does a broker that uses ZooKeeper.
choose_addresses() {
    if [[ -f $MOUNTED_FILE ]] || any_of KAFKA_{,CFG_}{LISTENERS,ADVERTISED_LISTENERS,PROCESS_ROLES} \
        KAFKA_{,CFG_}{ADVERTISED_HOST_NAME,ADVERTISED_PORT,HOST_NAME}; then
        return
    fi
    if any_of KAFKA_{,CFG_}ZOOKEEPER_CONNECT && ! any_of BARNABAS_LONE_NODE; then
        return
    elif any_of ALLOW_PLAINTEXT_LISTENER KAFKA_ENABLE_KRAFT "${!KAFKA_CFG_@}"; then
        export KAFKA_LISTENERS=PLAINTEXT://:9092
    else
        export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092
    fi
}

# Applies only to new directories: in those images a formatted directory keeps its cluster id regardless of CLUSTER_ID.
# An empty CLUSTER_ID disables the default, so that a node that may have lost its data does not start a new cluster.
choose_cluster() {
    if any_of CLUSTER_ID; then
        export KAFKA_KRAFT_CLUSTER_ID=$CLUSTER_ID
        unset CLUSTER_ID
    elif [[ -z ${CLUSTER_ID+set} ]] && any_of KAFKA_{,CFG_}PROCESS_ROLES \
        && ! any_of KAFKA_KRAFT_CLUSTER_ID KAFKA_CLUSTER_ID; then
        export KAFKA_KRAFT_CLUSTER_ID=$DEFAULT_CLUSTER_ID
    fi
}

# If log.dirs is not set, uses the volume that is mounted at the data path of one of the supported images.
choose_data() {
    if has_data_setting; then
        adjust_data_setting
        return
    fi
    local folder=
    if [[ -e $DATA/meta.properties || -d $PARENT_DATA ]]; then
        :
    elif is_mounted /var/lib/kafka/data /var/lib/kafka; then
        folder=/var/lib/kafka/data
    elif is_mounted /bitnami/kafka/data /bitnami/kafka /bitnami; then
        folder=/bitnami/kafka/data
    elif is_mounted $DEBEZIUM_DATA; then
        folder=$DEBEZIUM_DATA/${KAFKA_NODE_ID:-${KAFKA_BROKER_ID:-1}}
    elif is_mounted /kafka; then
        # The folder's name contains the container's host name, which changes, so prefer an existing folder.
        folder=$(find /kafka -maxdepth 1 -name 'kafka-logs-*' -print -quit 2> /dev/null || true)
        folder=${folder:-/kafka/kafka-logs-$HOSTNAME}
    elif is_mounted /tmp/kraft-combined-logs; then
        folder=/tmp/kraft-combined-logs
    elif is_mounted /tmp/kafka-logs; then
        folder=/tmp/kafka-logs
    fi
    [[ -n $folder ]] || folder=$(choose_own_folder)
    export KAFKA_LOG_DIRS=$folder
}

has_data_setting() {
    any_of KAFKA_{,CFG_}LOG_DIR{,S} KAFKA_LOGS_DIRS || grep -Eqs '^[[:blank:]]*log\.dirs?[[:blank:]]*[=:]' "$MOUNTED_FILE"
}

# A variable that names the default folder is treated like the default. Other settings stay as they are.
adjust_data_setting() {
    local name folder
    for name in KAFKA_{,CFG_}LOG_DIR{,S} KAFKA_LOGS_DIRS; do
        folder=${!name-}
        if [[ ${folder%/} = "$DATA" ]]; then
            folder=$(choose_own_folder)
            export "$name=$folder"
        elif [[ $folder, = *"$DATA"[/,]* ]] && is_parent_volume_covered; then
            warn_of_anonymous_volume "$name names it"
        fi
    done
    warn_of_data_in_file "$MOUNTED_FILE"
}

# For `docker run IMAGE serve ...`, which runs no start script: choose_data_for_serve [ARGUMENT of barnabas serve]...
choose_data_for_serve() {
    local argument folder
    for argument; do
        if [[ -f $argument ]]; then
            warn_of_data_in_file "$argument"
            return
        elif [[ $argument = --data* || $argument = *log.dir* ]]; then
            if [[ $* = *"$DATA"* ]] && is_parent_volume_covered; then warn_of_anonymous_volume "the command names it"; fi
            return
        fi
    done
    if has_data_setting; then
        adjust_data_setting
    elif [[ $PWD = "$PARENT" ]]; then
        folder=$(choose_own_folder)
        [[ $folder = "$DATA" ]] || export KAFKA_LOG_DIRS=$folder
    fi
}

# With fixed voters, a node votes as soon as it has formatted an empty volume. If it had data before, its vote can elect
# a controller that lacks topics. So the nodes note in a shared folder which of them have had data, and such a node
# formats a volume only when the others do not need its vote.
guard_lost_volume() {
    any_of BARNABAS_KNOWN_NODES_DIR || return 0
    local id=${KAFKA_NODE_ID:?BARNABAS_KNOWN_NODES_DIR needs it}
    local folders=${KAFKA_METADATA_LOG_DIR:-${KAFKA_LOG_DIRS:?BARNABAS_KNOWN_NODES_DIR needs it}}
    local marker=$BARNABAS_KNOWN_NODES_DIR/$id
    local identity=${folders%%,*}/meta.properties
    if [[ ! -w $BARNABAS_KNOWN_NODES_DIR ]]; then
        say "BARNABAS_KNOWN_NODES_DIR names $BARNABAS_KNOWN_NODES_DIR, which cannot be written to"
        return 1
    elif [[ ! -e $marker ]]; then
        # Only after formatting: a first start that fails must not look like a lost volume.
        (
            until [[ -e $identity ]]; do sleep 0.1; done
            touch "$marker"
            sync "$BARNABAS_KNOWN_NODES_DIR"
        ) &
    elif [[ ! -e $identity ]]; then
        python3 -IS /opt/barnabas/docker/wait_for_quorum.py "$id" "$marker"
    fi
}

# The node warns of each variable about security that neither it nor a script has used: mark_applied NAME...
mark_applied() {
    export BARNABAS_APPLIED_VARIABLES="${BARNABAS_APPLIED_VARIABLES-} $*"
}

# In bitnami/kafka, a mounted JAAS file replaces the login modules from the variables.
choose_jaas_file() {
    local file
    for file in {/bitnami,/opt/bitnami}/kafka/config/kafka_jaas.conf; do
        if [[ -f $file && ${KAFKA_OPTS-} != *java.security.auth.login.config* ]]; then
            export KAFKA_OPTS="${KAFKA_OPTS-} -Djava.security.auth.login.config=$file"
        fi
    done
}

# In bitnami/kafka, NAME_FILE names a file with the value of NAME, such as a Docker secret.
read_password_files() {
    local name
    for name in KAFKA_CLIENT_{USERS,PASSWORDS} KAFKA_{INTER_BROKER,CONTROLLER}_{USER,PASSWORD} KAFKA_CERTIFICATE_PASSWORD; do
        read_secret "$name" "${name}_FILE" ''
        unset "${name}_FILE"
    done
}

# Finds keys and certificates. In apache/kafka and cp-kafka, variables name files in a secrets folder, some of which
# hold passwords. In bitnami/kafka the files have fixed names.
choose_stores() {
    local store name folder suffix type
    for store in KEYSTORE TRUSTSTORE; do
        name=KAFKA_SSL_${store}_FILENAME
        if any_of "$name"; then export "KAFKA_SSL_${store}_LOCATION=/etc/kafka/secrets/${!name}"; fi
        mark_applied "$name"
        read_secret "KAFKA_SSL_${store}_PASSWORD" "KAFKA_SSL_${store}_CREDENTIALS" /etc/kafka/secrets/
    done
    read_secret KAFKA_SSL_KEY_PASSWORD KAFKA_SSL_KEY_CREDENTIALS /etc/kafka/secrets/
    [[ ${KAFKA_CFG_LISTENERS-}${KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP-} = *SSL* ]] || return 0
    for folder in {/bitnami,/opt/bitnami}/kafka/config/certs; do
        type=${KAFKA_TLS_TYPE:-JKS}
        suffix=${type,,}
        [[ -f $folder/kafka.keystore.$suffix ]] || continue
        mark_applied KAFKA_TLS_{TYPE,TRUSTSTORE_FILE} KAFKA_CERTIFICATE_PASSWORD
        any_of KAFKA_CFG_SSL_CLIENT_AUTH || mark_applied KAFKA_TLS_CLIENT_AUTH
        export KAFKA_CFG_SSL_KEYSTORE_TYPE=$type KAFKA_CFG_SSL_TRUSTSTORE_TYPE=$type
        export KAFKA_CFG_SSL_CLIENT_AUTH=${KAFKA_CFG_SSL_CLIENT_AUTH:-${KAFKA_TLS_CLIENT_AUTH:-required}}
        export KAFKA_CFG_SSL_TRUSTSTORE_LOCATION=$folder/${KAFKA_TLS_TRUSTSTORE_FILE:-kafka.truststore.$suffix}
        if any_of KAFKA_CERTIFICATE_PASSWORD; then export KAFKA_CFG_SSL_KEY_PASSWORD=$KAFKA_CERTIFICATE_PASSWORD; fi
        if [[ $type = PEM ]]; then
            KAFKA_CFG_SSL_KEYSTORE_KEY=$(< "$folder/kafka.keystore.key")
            KAFKA_CFG_SSL_KEYSTORE_CERTIFICATE_CHAIN=$(< "$folder/kafka.keystore.pem")
            export KAFKA_CFG_SSL_KEYSTORE_{KEY,CERTIFICATE_CHAIN}
        else
            export KAFKA_CFG_SSL_KEYSTORE_LOCATION=$folder/kafka.keystore.jks
            export KAFKA_CFG_SSL_{KEY,TRUST}STORE_PASSWORD="${KAFKA_CERTIFICATE_PASSWORD-}"
        fi
        return
    done
}

read_secret() { # read_secret VARIABLE VARIABLE_WITH_A_FILE FOLDER/
    local file
    any_of "$2" || return 0
    file=$3${!2}
    if [[ ! -r $file ]]; then
        say "$2 names $file, which cannot be read"
        return 1
    fi
    local text
    text=$(< "$file")
    export "$1=${text%$'\r'}"
    mark_applied "$2"
}

# A volume that another image wrote may contain files that belong to another user.
check_data() {
    local folder stray owner
    local -a folders
    IFS=, read -r -a folders <<< "${KAFKA_LOG_DIRS:-${KAFKA_CFG_LOG_DIRS:-${KAFKA_LOGS_DIRS-}}}"
    for folder in "${folders[@]}"; do
        mkdir -p "$folder" 2> /dev/null || true
        while [[ ! -e $folder && $folder == */* ]]; do folder=${folder%/*}; done
        folder=${folder:-/}
        # Check only the node's own files: a volume may have a lost+found.
        stray=$(find "$folder" -maxdepth 1 '(' -path "$folder" -o -name '*-[0-9]*' -o -name meta.properties ')' \
            ! -writable -print -quit 2> /dev/null || true)
        [[ -w $folder ]] || stray=$folder
        [[ -n $stray ]] || continue
        owner=$(stat -c %u "$stray")
        if [[ $owner = "$(id -u)" ]]; then
            say "$stray cannot be written to: is it mounted read-only?"
        else
            say "$stray belongs to user $owner, and this container runs as user $(id -u), who may not write there." \
                "Start it as that user (user: \"$owner\" in the compose file, docker run --user $owner)," \
                "or give it the files: chown -R $(id -u) on the folder that is mounted"
        fi
        return 1
    done
}

# Whether Barnabas's ZooKeeper stub was started in this container, which means that the node runs alone. The stub may
# still be starting.
is_zookeeper_here() { # is_zookeeper_here HOST:PORT,...
    local address=${1%%[,/]*} answer
    case ${address%:*} in localhost | 127.0.0.1 | "$HOSTNAME") ;; *) return 1 ;; esac
    for _ in {1..100}; do
        answer=$( (exec 3<> "/dev/tcp/127.0.0.1/${address##*:}" && echo -n srvr >&3 && cat <&3) 2> /dev/null || true)
        [[ $answer != *Barnabas* ]] || return 0
        [[ -z $answer ]] || return 1 # A real ZooKeeper, on the host's network.
        sleep 0.1
    done
    return 1
}

# For the start scripts that give the node a file: write_settings FILE
write_settings() {
    local settings
    settings=$(barnabas properties)
    printf '%s\n' "$WRITTEN_FROM_VARIABLES" "$settings" > "$1"
}

# Prints the path of bitnami/kafka's server.properties, if there is one. Such a file replaces all other settings.
find_bitnami_file() {
    local file
    for file in {/opt/bitnami/kafka,/bitnami/kafka}/config/server.properties; do
        if [[ -f $file ]]; then
            echo "$file"
            return
        fi
    done
}

# Removes the variables that would override a file. If that is the user's own, they have had no effect, and the node names
# those about security: remove_setting_variables FILE
remove_setting_variables() {
    local name removed=
    for name in "${!KAFKA_@}"; do
        case $name in
            KAFKA_METRICS_* | KAFKA_CREATE_TOPICS* | KAFKA_KRAFT_CLUSTER_ID | KAFKA_CLUSTER_ID) ;;
            KAFKA_OPTS | KAFKA_LOG4J_*) ;; # Apache Kafka reads these beside the file.
            *)
                ! any_of "$name" || removed+=" $name"
                unset "$name"
                ;;
        esac
    done
    grep -Fqxs "$WRITTEN_FROM_VARIABLES" "$1" || export BARNABAS_REMOVED_VARIABLES=$removed
}

# Execs the node: start_node [ARGUMENT of barnabas serve]...
start_node() {
    local file
    file=$(find_bitnami_file)
    if [[ -n $file ]]; then
        format_data_of_file "$file"
        exec /opt/kafka/bin/kafka-server-start.sh "$file" "$@"
    elif [[ -f $MOUNTED_FILE ]]; then
        format_data "$MOUNTED_FILE"
        exec barnabas serve "$MOUNTED_FILE" "$@"
    fi
    format_data
    exec barnabas serve "$@"
}

# The feature levels, and the initial voters of a dynamic quorum, are set once, when the directories are formatted. Without
# such options the node formats them itself: format_data [FILE]
format_data() {
    any_of STORAGE_FORMAT_ARGS KAFKA_INITIAL_CONTROLLERS || return 0
    local settings id
    local -a flags
    settings=$(barnabas properties "$@")
    has_new_folder "$settings" || return 0
    read -r -a flags <<< "${STORAGE_FORMAT_ARGS-}"
    if any_of KAFKA_INITIAL_CONTROLLERS; then flags+=(--initial-controllers "$KAFKA_INITIAL_CONTROLLERS"); fi
    id=${CLUSTER_ID:-${KAFKA_KRAFT_CLUSTER_ID:-${KAFKA_CLUSTER_ID:-${CLUSTER_ID-$DEFAULT_CLUSTER_ID}}}}
    if [[ -z $id ]]; then
        say "a data folder is not formatted, and CLUSTER_ID is empty: set it to format the folder"
        return 1
    fi
    barnabas format --ignore-formatted --cluster-id="$id" -c <(echo "$settings") "${flags[@]}"
}

# For a node that starts from this file alone: format_data_of_file FILE
format_data_of_file() (
    any_of STORAGE_FORMAT_ARGS KAFKA_INITIAL_CONTROLLERS || return 0
    local controllers=${KAFKA_INITIAL_CONTROLLERS-}
    remove_setting_variables "$1"
    KAFKA_INITIAL_CONTROLLERS=$controllers format_data "$1"
)

has_new_folder() { # has_new_folder SETTINGS
    local folder folders
    folders=$(sed -En 's/^(log\.dirs?|metadata\.log\.dir)=//p' <<< "$1" | tr , '\n')
    while read -r folder; do
        [[ -e $folder/meta.properties ]] || return 0
    done <<< "$folders"
    return 1
}
