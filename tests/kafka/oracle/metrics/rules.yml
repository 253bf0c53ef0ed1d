# For the JMX exporter beside Apache Kafka: the customary rules in short, as broker/web/metrics/table.py tells them.
lowercaseOutputName: true
rules:
  - pattern: "kafka.server<type=(.+), user=(.*), client-id=(.*)><>(.+):"
    name: kafka_server_$1_$4
    labels: {user: "$2", client_id: "$3"}
  # These are named as without any rules.
  - pattern: "kafka.server<type=plugins, (.+)=(.+), (.+)=(.+), (.+)=(.+)><>(.+):"
    name: kafka_server_plugins_$7
    labels: {"$1": "$2", "$3": "$4", "$5": "$6"}
  - pattern: "kafka.server<type=Request><>(.+):"
    name: kafka_server_Request_$1
  - pattern: "kafka.server<type=client-metrics><>(.+):"
    name: kafka_server_client_metrics_$1
  - pattern: "kafka.server<type=(group|share)-coordinator-metrics, (.+)=(.+)><>(.+):"
    name: kafka_server_$1_coordinator_metrics_$4
    labels: {"$2": "$3"}
  - pattern: "kafka.server<type=(group|share)-coordinator-metrics><>(.+):"
    name: kafka_server_$1_coordinator_metrics_$2
  - pattern: kafka.server<type=(.+), clientSoftwareName=(.+), clientSoftwareVersion=(.+), listener=(.+), networkProcessor=(.+)><>connections
    name: kafka_server_$1_connections_software
    labels: {clientSoftwareName: "$2", clientSoftwareVersion: "$3", listener: "$4", networkProcessor: "$5"}
  - pattern: "kafka.server<type=(.+), listener=(.+), networkProcessor=(.+)><>(.+):"
    name: kafka_server_$1_$4
    labels: {listener: "$2", networkProcessor: "$3"}
  - pattern: "kafka.server<type=raft-metrics><>(current-state): (.+)"
    name: kafka_server_raftmetrics_$1
    value: 1
    labels: {"$1": "$2"}
  - pattern: "kafka.server<type=raft-metrics><>(.+):"
    name: kafka_server_raftmetrics_$1
  - pattern: "kafka.server<type=raft-channel-metrics><>(.+):"
    name: kafka_server_raftchannelmetrics_$1
  - pattern: "kafka.server<type=broker-metadata-metrics><>(.+):"
    name: kafka_server_brokermetadatametrics_$1
  - pattern: kafka.coordinator.(group|transaction)<type=(.+), name=(.+)><>Value
    name: kafka_coordinator_$1_$2_$3
  # Percentages: a gauge has a Value, a meter its rates.
  - pattern: kafka.(\w+)<type=(.+), name=(.+)Percent><>(Value|OneMinuteRate)
    name: kafka_$1_$2_$3_percent
  # Meters.
  - pattern: kafka.(\w+)<type=(.+), name=(.+)PerSec, (.+)=(.+), (.+)=(.+)><>Count
    name: kafka_$1_$2_$3_total
    labels: {"$4": "$5", "$6": "$7"}
  - pattern: kafka.(\w+)<type=(.+), name=(.+)PerSec, (.+)=(.+)><>Count
    name: kafka_$1_$2_$3_total
    labels: {"$4": "$5"}
  - pattern: kafka.(\w+)<type=(.+), name=(.+)PerSec><>Count
    name: kafka_$1_$2_$3_total
  # Gauges.
  - pattern: kafka.(\w+)<type=(.+), name=(.+), (.+)=(.+), (.+)=(.+)><>Value
    name: kafka_$1_$2_$3
    labels: {"$4": "$5", "$6": "$7"}
  - pattern: kafka.(\w+)<type=(.+), name=(.+), (.+)=(.+)><>Value
    name: kafka_$1_$2_$3
    labels: {"$4": "$5"}
  - pattern: kafka.(\w+)<type=(.+), name=(.+)><>Value
    name: kafka_$1_$2_$3
  # Histograms.
  - pattern: kafka.(\w+)<type=(.+), name=(.+), (.+)=(.+)><>(\d+)thPercentile
    name: kafka_$1_$2_$3
    labels: {"$4": "$5", quantile: "0.$6"}
  - pattern: kafka.(\w+)<type=(.+), name=(.+)><>(\d+)thPercentile
    name: kafka_$1_$2_$3
    labels: {quantile: "0.$4"}
  - pattern: kafka.(\w+)<type=(.+), name=(.+), (.+)=(.+)><>Count
    name: kafka_$1_$2_$3_count
    labels: {"$4": "$5"}
  - pattern: kafka.(\w+)<type=(.+), name=(.+)><>Count
    name: kafka_$1_$2_$3_count
