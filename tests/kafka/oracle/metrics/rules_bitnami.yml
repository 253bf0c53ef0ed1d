# For the JMX exporter beside Apache Kafka: the attribute comes last, as in the rules of Bitnami's chart, in short.
lowercaseOutputName: true
rules:
  - pattern: kafka.(controller|network)<type=(.+), name=([^,]+)><>(Value|Count)
    name: kafka_$1_$2_$3_$4
  - pattern: kafka.server<type=(.+), name=([^,]+), topic=(.+)><>Count
    name: kafka_server_$1_$2_count
    labels: {topic: "$3"}
  - pattern: kafka.server<type=(.+), name=([^,]+)><>(Count|Value|OneMinuteRate)
    name: kafka_server_$1_total_$2_$3
  - pattern: kafka.log<type=Log, name=(.+), topic=(.+), partition=(.+)><>Value
    name: kafka_log_$1
    labels: {topic: "$2", partition: "$3"}
