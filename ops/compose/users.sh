#!/bin/sh
# Creates the users of docker-compose.secure.yml, each with a random password and with ACLs for the topics and groups whose
# names begin with the user's. Existing users are kept. The container then keeps running, so that you can run commands in it.
set -eu
umask 077
secrets=/etc/kafka/secrets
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

as_admin() {
    command=$1
    shift
    "$command" --bootstrap-server "$BOOTSTRAP_SERVERS" --command-config "$secrets/admin.properties" "$@"
}

for user in "$@"; do
    [ ! -e "$clients/$user.properties" ] || continue
    password=$(head -c 24 /dev/urandom | base64 | tr '+/' '-_')
    printf 'SCRAM-SHA-512=password=%s\n' "$password" > /tmp/password
    as_admin kafka-configs --alter --entity-type users --entity-name "$user" --add-config-file /tmp/password
    rm /tmp/password
    as_admin kafka-acls --add --allow-principal "User:$user" --operation All --topic "$user" --group "$user" \
        --transactional-id "$user" --resource-pattern-type prefixed
    cat > /tmp/client <<END
security.protocol=SASL_SSL
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="$user" password="$password";
ssl.truststore.type=PEM
ssl.truststore.location=ca.pem
END
    mv /tmp/client "$clients/$user.properties"
done
touch /tmp/ready
exec sleep infinity
