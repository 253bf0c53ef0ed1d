"""The examples at the end of each command's help.

A test runs all examples that need nothing but a new node. It runs them in the order listed here.
"""

from __future__ import annotations

import argparse
import re
from typing import Any, Final, NoReturn

SHOWN_MAX: Final = 3
"""The maximum number of examples in the help of a command that has actions. For example, `topic` has the actions
`create` and `list`. Each action's help has its own examples.
"""
_EXAMPLES: Final = r"""
topic create orders -p 3
produce orders hello 'hello again'
consume orders -e
version
random-uuid
completion bash
monitoring alerts > alerts.yml
properties --override num.partitions=6
init host1.example --backup file:///mnt/backup --webhook-file slack.url
init host1.example --adopt data
init localhost --dir node1
init host4.example --restore --key cluster.key
join 2 host2.example --key cluster.key
join 2 localhost --dir node2 --port 9192 --key node1/cluster.key
client shop
client connect --all-topics
client shop-2 --like shop
client bob --read-only 'shop.*'
service restart
change-address new1.example --nodes new1.example,new2.example,new3.example
replace-key
replace-key --key cluster.key
uninstall --dry-run
format -t "$(barnabas random-uuid)" -c server.properties
restore file:///mnt/backup --data /var/lib/barnabas
restore file:///mnt/backup --force -c server.properties
restore file:///mnt/backup --at 15m --read-only --data copy
backup status file:///mnt/backup
backup list file:///mnt/backup --until 15m
backup verify file:///mnt/backup
fsck /var/lib/barnabas
replay-journal /var/lib/barnabas/data
keep-history 3 /var/lib/barnabas/data --dry-run
keep-history 1,2 /var/lib/barnabas/data
dump-log /var/lib/barnabas/orders-0 --print-data-log
migrate topics '*' --from old:9092 --from-config old.properties --dry-run
migrate topics 'shop.*' --from old:9092 --from-config old.properties
migrate topics 'shop.*' --from old:9092 --from-config old.properties --finish
migrate zookeeper zk1:2181/kafka --config broker-1.properties broker-2.properties broker-3.properties
migrate zookeeper zk1:2181/kafka --config broker-1.properties broker-2.properties broker-3.properties --out new
migrate zookeeper zk1:2181/kafka --undo --config new/node-1.properties --metadata copies/host2 copies/host3
migrate zookeeper --finalize --bootstrap-server host1:9092
bridge zookeeper zk1:2181/barnabas -b host1:9092
profile create local -b localhost
profile create shop --command-config shop/java.properties --no-use
profile list
profile show local
profile set --profile local request.timeout.ms=5000
profile use none
profile delete local
topic list
topic describe orders
topic alter orders -c retention.ms=7d
produce orders '{"total": 12}' -k alice -H trace=abc
consume orders -o -10 -e -f '%T{iso} %k %v\n'
consume orders -g readers -n 2
consume orders --queue workers -n 2
group list
group describe readers
group seek readers --to start
group export readers > offsets.json
group import offsets.json
group replay workers --since 2h
group delete-offsets readers -t orders
group delete readers
schema register invoices-value invoice.avsc
schema check invoices-value invoice.avsc
schema list
schema show invoices-value
schema level invoices-value --set FULL
produce invoices '{"total": 12}' --encode
consume invoices -e --decode
consume invoices -e -f csv
sql 'select count(*), sum(total) from invoices'
schema delete invoices-value
schema copy --from http://localhost:8091 --dry-run
config get topic orders
config set topic orders retention.ms=86400000
config set topic orders retention.ms=1h --dry-run
config unset topic orders retention.ms
config get broker 1
config set broker 1 log.cleaner.threads=2
config unset broker 1 log.cleaner.threads
config get cluster
config set cluster log.retention.ms=86400000
config unset cluster log.retention.ms
config get group readers
config set group readers consumer.session.timeout.ms=50000
config unset group readers consumer.session.timeout.ms
config set client-metrics all interval.ms=60000 metrics=org.apache.kafka.producer.
config get client-metrics all
config unset client-metrics all interval.ms metrics
user create alice
user list
user password alice
user delete alice
quota set user alice producer_byte_rate=10MB
quota list
quota unset user alice
export > cluster.yaml
apply cluster.yaml --dry-run
apply cluster.yaml
acl allow User:alice consume topic orders group readers
acl deny User:alice write topic orders
acl list
acl remove User:alice
cluster info
cluster health
cluster health --wait 60s
cluster can-stop 2 --wait --timeout 10m
cluster dirs
cluster connections
cluster connections shop --each
cluster elect
cluster scrub --throttle 50MB
cluster audit --since 1d
cluster audit -t orders
cluster differences
cluster keep-replica 1 orders:0 --dry-run
cluster upgrade --dry-run
cluster grow --dry-run
cluster rebalance --dry-run
cluster decommission 4 --throttle 100MB
cluster reassign orders --brokers 1,2,3 --replicas 3
cluster add-controller --command-config server.properties
cluster remove-controller 3
cluster unregister 3
txn list
txn describe payments
txn find-hanging
txn abort payments
doctor
explain group readers
explain partition orders-0
explain transaction payments
top
console
registry -b localhost:9092 --port 8081
registry schema-registry.properties
rest -b localhost:9092 --override schema.registry.url=http://localhost:8081
bundle
topic trim orders --before 7d
topic trim orders --read
topic replay orders-dlt --dry-run
topic replay orders-dlt --reason SocketTimeoutException
topic protect orders
topic unprotect orders
topic accept orders
topic verify orders
topic delete orders
kafka-topics --bootstrap-server localhost:9092 --create --topic payments --partitions 3
kafka-console-producer --bootstrap-server localhost:9092 --topic payments < payments.txt
kafka-console-consumer --bootstrap-server localhost:9092 --topic payments --from-beginning --max-messages 1
kafka-get-offsets --bootstrap-server localhost:9092 --topic payments
kafka-consumer-groups --bootstrap-server localhost:9092 --describe --all-groups
kafka-console-share-consumer --bootstrap-server localhost:9092 --topic payments --group payers --timeout-ms 500
kafka-share-groups --bootstrap-server localhost:9092 --describe --all-groups
kafka-streams-groups --bootstrap-server localhost:9092 --list --state
kafka-groups --bootstrap-server localhost:9092 --list
kafka-configs --bootstrap-server localhost:9092 --alter --topic payments --add-config retention.ms=86400000
kafka-acls --bootstrap-server localhost:9092 --add --allow-principal User:alice --operation Read --topic payments
kafka-broker-api-versions --bootstrap-server localhost:9092
kafka-cluster cluster-id --bootstrap-server localhost:9092
kafka-cluster list-endpoints --bootstrap-server localhost:9092
kafka-cluster unregister --bootstrap-server localhost:9092 --id 3
kafka-cluster unregister-controller --bootstrap-server localhost:9092 --id 3
kafka-metadata-quorum --bootstrap-server localhost:9092 describe --status
kafka-metadata-quorum --bootstrap-controller localhost:9093 --command-config server.properties add-controller
kafka-metadata-quorum --bootstrap-server localhost:9092 remove-controller -i 3 -d 4L6g3nShT-eMCtK--X86sw
kafka-delete-records --bootstrap-server localhost:9092 --offset-json-file offsets.json
kafka-leader-election --bootstrap-server localhost:9092 --election-type preferred --all-topic-partitions
kafka-log-dirs --bootstrap-server localhost:9092 --describe --topic-list payments
kafka-producer-perf-test --bootstrap-server localhost:9092 --topic t --num-records 9 --record-size 99 --throughput -1
kafka-reassign-partitions --bootstrap-server localhost:9092 --list
kafka-reassign-partitions --bootstrap-server localhost:9092 --execute --reassignment-json-file moves.json
kafka-storage random-uuid
kafka-storage format -t "$(barnabas random-uuid)" -c server.properties
kafka-storage info -c server.properties
kafka-run-class kafka.tools.GetOffsetShell --bootstrap-server localhost:9092 --topic payments
cub kafka-ready -b localhost:9092 1 30
cub zk-ready localhost:2181 30
"""


class CommandParser(argparse.ArgumentParser):
    """An argument parser whose help ends with examples. The help of its subparsers does too."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        options.setdefault("suggest_on_error", True)
        super().__init__(*arguments, **options)

    def format_help(self, *arguments: Any, **options: Any) -> str:
        text = super().format_help(*arguments, **options)  # Python 3.15 passes a formatter.
        return text + examples_text(self.prog, has_actions=self._subparsers is not None)

    def error(self, message: str) -> NoReturn:
        if message.startswith("unrecognized") and "--dir" in message.replace("=", " ").split():
            message += ". To use the node that `init --dir` has set up, first run: export BARNABAS_DIR=FOLDER"
        elif message.startswith("unrecognized") and "--brokers" in message.replace("=", " ").split():
            message += ". The option for the cluster's address is -b HOST:PORT"
        elif self.prog == "barnabas topic" and (found := re.search(r"invalid choice: '(consume|produce)'", message)):
            message = f"there is no action {found[1]}; did you mean `barnabas {found[1]} TOPIC`?"
        super().error(message)


def examples(command: str) -> list[str]:
    """Returns the example command lines for a command such as `topic create`.

    The command's words need not be adjacent in an example, so `topic --json create` matches too.
    """
    words = command.split()[command.startswith("barnabas") :]
    lines = [line for line in _EXAMPLES.splitlines() if line]
    return [line for line in lines if line.split()[:1] == words[:1] and {*words} <= {*line.split()}] if words else lines


def examples_text(command: str, *, has_actions: bool = False) -> str:
    """Returns the section of examples that ends a command's help, or an empty string if there are none."""
    lines = examples(command)[: SHOWN_MAX if has_actions else None]
    title = "example" if len(lines) == 1 else "examples"
    return "\n".join([f"\n{title}:", *(f"  barnabas {line}" for line in lines), ""]) if lines else ""
