#!/bin/sh
# Runs once, at image build time. Links Apache Kafka's commands under every name and path that its images use.
set -eu
commands='
    cub ub
    kafka-acls kafka-broker-api-versions kafka-client-metrics kafka-cluster kafka-configs kafka-console-consumer
    kafka-console-producer kafka-console-share-consumer kafka-consumer-groups kafka-consumer-perf-test
    kafka-delegation-tokens kafka-delete-records kafka-dump-log kafka-e2e-latency kafka-features kafka-get-offsets
    kafka-groups kafka-leader-election kafka-log-dirs kafka-metadata-quorum kafka-metadata-shell
    kafka-producer-perf-test kafka-reassign-partitions kafka-replica-verification kafka-run-class kafka-share-groups
    kafka-storage kafka-streams-application-reset kafka-streams-groups kafka-topics kafka-transactions
    kafka-verifiable-consumer kafka-verifiable-producer'
cd /opt/kafka/bin
for command in $commands; do
    ln -s kafka-command "$command.sh"
done
for script in *.sh; do
    ln -s "$script" "${script%.sh}"
    ln -s "/opt/kafka/bin/$script" "/usr/bin/$script"
    ln -s "/opt/kafka/bin/$script" "/usr/bin/${script%.sh}"
done
mkdir -p /opt/kafka/logs /etc/kafka/secrets /opt/bitnami/kafka/config
ln -s /opt/kafka/bin /opt/bitnami/kafka/bin
ln -s /opt/bitnami/scripts/kafka/entrypoint.sh /entrypoint.sh
ln -s /opt/bitnami/scripts/kafka/run.sh /run.sh
ln -s /opt/kafka/config/server.properties /opt/kafka/config/zookeeper.properties /etc/kafka/
ln -s /opt/kafka/bin /kafka/bin
mkdir /kafka/config
ln -s /opt/kafka/config/consumer.properties /opt/kafka/config/producer.properties /kafka/config/
ln -s redpanda /usr/bin/rpk
# Tools edit and replace these files, and may run as any user.
chown -R 1000:0 /opt/kafka /opt/bitnami /etc/kafka /etc/confluent
chmod -R g=u /opt/kafka /opt/bitnami /etc/kafka /etc/confluent
