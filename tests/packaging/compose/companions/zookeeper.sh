#!/bin/sh
# Apache ZooKeeper, with the variables that the images of Confluent, Bitnami and Docker have for port, ensemble and users.
set -eu
mkdir -p /data
cat > /zoo.cfg <<END
tickTime=${ZOOKEEPER_TICK_TIME:-2000}
initLimit=10
syncLimit=5
dataDir=/data
clientPort=${ZOOKEEPER_CLIENT_PORT:-${ZOO_PORT_NUMBER:-2181}}
admin.enableServer=false
4lw.commands.whitelist=*
END
if [ -n "${ZOO_MY_ID-}" ]; then
    echo "$ZOO_MY_ID" > /data/myid
    for server in ${ZOO_SERVERS-}; do echo "${server%;*}" >> /zoo.cfg; done
fi
set --
if [ -n "${ZOO_SERVER_USERS-}" ]; then
    echo "Server { org.apache.zookeeper.server.auth.DigestLoginModule required
        user_$ZOO_SERVER_USERS=\"$ZOO_SERVER_PASSWORDS\"; };" > /jaas.conf
    echo authProvider.1=org.apache.zookeeper.server.auth.SASLAuthenticationProvider >> /zoo.cfg
    set -- -Djava.security.auth.login.config=/jaas.conf -Dzookeeper.sessionRequireClientSASLAuth=true
fi
exec java "$@" -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp '/opt/libs/*' \
    org.apache.zookeeper.server.quorum.QuorumPeerMain /zoo.cfg
