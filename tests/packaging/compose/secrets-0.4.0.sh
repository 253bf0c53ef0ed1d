#!/bin/sh
# Writes the secrets of docker-compose.secure.yml that are not certificates: a random password for each user, and the
# settings with which clients, administrators and the schema registry connect. It keeps existing passwords, and writes
# everything else again, because ports may have changed.
#
#   sh secrets.sh DIRECTORY USER...
#
# DIRECTORY/clients gets the settings for the host, with the addresses in HOST_SERVERS and HOST_REGISTRY. The folder
# CONTAINER_CLIENTS gets those for other containers. They contain the CA's certificate, so they work from any folder.
set -eu
umask 077
secrets=$1
shift
clients=$secrets/clients
registries=https://node1:8081,https://node2:8081,https://node3:8081
# On one line. Properties and JSON both read \n as a line break.
ca=$(awk '{printf "%s\\n", $0}' "$secrets/ca.pem")

# Replaces a file in one step, because a node or a client may be reading it.
write_file() {
    cat > "$1.new"
    mv "$1.new" "$1"
}

generate_password() {
    head -c 24 /dev/urandom | base64 | tr '+/' '-_'
}

print_login() { # print_login USER PASSWORD
    cat <<END
security.protocol=SASL_SSL
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="$1" password="$2";
END
}

print_stores() { # print_stores NAME_OF_A_CERTIFICATE
    cat <<END
ssl.keystore.type=PEM
ssl.keystore.location=$secrets/$1.pem
ssl.truststore.type=PEM
ssl.truststore.location=$secrets/ca.pem
END
}

write_client() { # write_client FOLDER USER PASSWORD SERVERS REGISTRY
    write_file "$1/ca.pem" < "$secrets/ca.pem"
    printf '%s\n' "$3" | write_file "$1/$2.password"
    write_file "$1/$2.properties" <<END
bootstrap.servers=$4
$(print_login "$2" "$3")
ssl.truststore.type=PEM
ssl.truststore.certificates=$ca
schema.registry.url=$5
basic.auth.credentials.source=SASL_INHERIT
schema.registry.ssl.truststore.type=PEM
schema.registry.ssl.truststore.certificates=$ca
END
    write_file "$1/$2.librdkafka.json" <<END
{
  "bootstrap.servers": "$4",
  "security.protocol": "SASL_SSL",
  "sasl.mechanism": "SCRAM-SHA-512",
  "sasl.username": "$2",
  "sasl.password": "$3",
  "ssl.ca.pem": "$ca"
}
END
}

registry_user=barnabas-registry
[ -s "$secrets/$registry_user.password" ] || generate_password | write_file "$secrets/$registry_user.password"
registry_password=$(cat "$secrets/$registry_user.password")
for node in node1 node2 node3; do
    write_file "$secrets/$node-registry.properties" <<END
host.name=$node
$(print_login "$registry_user" "$registry_password" | sed 's/^/kafkastore./')
$(print_stores "$node")
END
done

# The registry accepts only passwords, and the administrator has a certificate. So it logs in there as the registry's user.
write_file "$secrets/admin.properties" <<END
bootstrap.servers=node1:19092,node2:19092,node3:19092
security.protocol=SSL
$(print_stores admin)
schema.registry.url=$registries
basic.auth.user.info=$registry_user:$registry_password
END

mkdir -p "$clients"
for user in "$@"; do
    if [ -e "$clients/$user.properties" ]; then
        password=$(sed -n 's/.* password="\(.*\)";$/\1/p' "$clients/$user.properties")
    else
        password=$(generate_password)
    fi
    if [ -z "$password" ]; then
        echo "secrets.sh: $clients/$user.properties has no line that ends with password=\"...\";" >&2
        exit 1
    fi
    write_client "$clients" "$user" "$password" "${HOST_SERVERS:-localhost:9092}" "${HOST_REGISTRY:-https://localhost:8481}"
    printf '%s\n' "$password" | write_file "$secrets/$user.password"
    if [ -n "${CONTAINER_CLIENTS-}" ]; then
        # An application's container may run as any user. Only containers that mount the volume can read it.
        (umask 022 && write_client "$CONTAINER_CLIENTS" "$user" "$password" node1:29092,node2:29092,node3:29092 "$registries")
    fi
done
