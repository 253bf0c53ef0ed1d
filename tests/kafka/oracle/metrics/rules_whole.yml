# For the JMX exporter beside Apache Kafka: names as they are, as Confluent's and Grafana's rules have them, in short.
lowercaseOutputName: true
rules:
  - pattern: kafka.server<type=KafkaRequestHandlerPool, name=RequestHandlerAvgIdlePercent><>OneMinuteRate
    name: kafka_server_kafkarequesthandlerpool_requesthandleravgidlepercent_oneminuterate
  - pattern: kafka.server<type=socket-server-metrics, clientSoftwareName=(.+), clientSoftwareVersion=(.+), listener=(.+), networkProcessor=(.+)><>connections
    name: kafka_server_socketservermetrics_connections
    labels: {client_software_name: "$1", client_software_version: "$2", listener: "$3", network_processor: "$4"}
  - pattern: "kafka.server<type=socket-server-metrics, listener=(.+), networkProcessor=(.+)><>(.+):"
    name: kafka_server_socketservermetrics_$3
    labels: {listener: "$1", network_processor: "$2"}
  - pattern: "kafka.server<type=raft-metrics><>(current-state): (.+)"
    name: kafka_server_raft_metrics_$1_info
    value: 1
    labels: {"$1": "$2"}
  - pattern: "kafka.server<type=(raft|raft-channel|broker-metadata)-metrics><>(.+):"
    name: kafka_server_$1_metrics_$2
  - pattern: kafka.(\w+)<type=(.+), name=(.+), (.+)=(.+), (.+)=(.+)><>(Count|Value)
    name: kafka_$1_$2_$3
    labels: {"$4": "$5", "$6": "$7"}
  - pattern: kafka.(\w+)<type=(.+), name=(.+), (.+)=(.+)><>(Count|Value)
    name: kafka_$1_$2_$3
    labels: {"$4": "$5"}
  - pattern: kafka.(\w+)<type=(.+), name=(.+)><>(Count|Value)
    name: kafka_$1_$2_$3
