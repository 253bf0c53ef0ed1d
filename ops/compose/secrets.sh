#!/bin/sh
# Writes the secrets of docker-compose.secure.yml that are not certificates: a random password for each user, and the
# properties with which clients and administrators connect. Existing passwords are kept.
#
#   sh secrets.sh DIRECTORY USER...
set -eu
umask 077
secrets=$1
shift
clients=$secrets/clients
mkdir -p "$clients"
cp "$secrets/ca.pem" "$clients/"

cat > "$secrets/admin.properties" <<END
security.protocol=SSL
ssl.keystore.type=PEM
ssl.keystore.location=$secrets/admin.pem
ssl.truststore.type=PEM
ssl.truststore.location=$secrets/ca.pem
END

for user in "$@"; do
    if [ ! -e "$clients/$user.properties" ]; then
        password=$(head -c 24 /dev/urandom | base64 | tr '+/' '-_')
        cat > "$clients/.new" <<END
security.protocol=SASL_SSL
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="$user" password="$password";
ssl.truststore.type=PEM
ssl.truststore.location=ca.pem
END
        mv "$clients/.new" "$clients/$user.properties"
    fi
    sed -n 's/.* password="\(.*\)";$/\1/p' "$clients/$user.properties" > "$secrets/.new"
    if [ ! -s "$secrets/.new" ]; then
        echo "secrets.sh: $clients/$user.properties has no line that ends with password=\"...\";" >&2
        exit 1
    fi
    mv "$secrets/.new" "$secrets/$user.password" # A node may be reading it.
done
