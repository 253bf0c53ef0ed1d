# Compose files modelled on public ones for apache/kafka, one per document. __init__.py describes the format.
name: nothing-said
x-reach: {told: "localhost:9092", inside: "localhost:9092"}
services:
  broker:
    image: apache/kafka:latest
    container_name: nothing-said-broker
    ports: ["127.0.0.1:${PORT}:9092"]
---
name: single
x-reach: {host: "localhost:${PORT}", inside: "localhost:${PORT}"}
services:
  kafka:
    image: apache/kafka:3.9.0
    ports:
      - "127.0.0.1:${PORT}:${PORT}"
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: PLAINTEXT://:${PORT},CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://localhost:${PORT}
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 1
      KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
      KAFKA_NUM_PARTITIONS: 3
    healthcheck:
      test: ["CMD-SHELL", "/opt/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server localhost:${PORT} > /dev/null 2>&1"]
      interval: 5s
      timeout: 10s
      retries: 10
---
name: with-ui
x-reach: {host: "localhost:${PORT}", inside: "kafka:29092"}
services:
  kafka:
    image: apache/kafka:3.8.1
    hostname: kafka
    restart: unless-stopped
    ports: ["127.0.0.1:${PORT}:9092"]
    environment:
      - KAFKA_NODE_ID=1
      - KAFKA_PROCESS_ROLES=broker,controller
      - KAFKA_LISTENERS=PLAINTEXT://0.0.0.0:29092,PLAINTEXT_HOST://0.0.0.0:9092,CONTROLLER://0.0.0.0:9093
      - KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:29092,PLAINTEXT_HOST://localhost:${PORT}
      - KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
      - KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
      - KAFKA_CONTROLLER_QUORUM_VOTERS=1@kafka:9093
      - KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT
      - KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1
      - KAFKA_AUTO_CREATE_TOPICS_ENABLE=true
      - KAFKA_HEAP_OPTS=-Xmx512M -Xms256M
    healthcheck:
      test: /opt/kafka/bin/kafka-topics.sh --bootstrap-server kafka:29092 --list || exit 1
      interval: 5s
      timeout: 10s
      retries: 10
      start_period: 10s
  kafka-ui:
    image: provectuslabs/kafka-ui:latest
    depends_on: {kafka: {condition: service_healthy}}
    environment:
      KAFKA_CLUSTERS_0_NAME: local
      KAFKA_CLUSTERS_0_BOOTSTRAPSERVERS: kafka:29092
---
name: init-service
x-reach: {host: "localhost:${PORT}", inside: "kafka:19092", topics: [orders, payments]}
services:
  kafka:
    image: apache/kafka:4.0.0
    ports: ["127.0.0.1:${PORT}:9092"]
    environment: &kafka
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: "broker,controller"
      KAFKA_LISTENERS: "CONTROLLER://:29093,PLAINTEXT://:19092,MAIN://:9092"
      KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://kafka:19092,MAIN://localhost:${PORT}"
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: "CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,MAIN:PLAINTEXT"
      KAFKA_CONTROLLER_QUORUM_VOTERS: "1@kafka:29093"
      KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      CLUSTER_ID: "4L6g3nShT-eMCtK--X86sw"
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR: 1
      KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"
    healthcheck:
      test: ["CMD", "/opt/kafka/bin/kafka-topics.sh", "--list", "--bootstrap-server", "kafka:19092"]
      interval: 5s
      timeout: 10s
      retries: 10
  init-topics:
    image: apache/kafka:4.0.0
    environment: *kafka
    depends_on: {kafka: {condition: service_healthy}}
    entrypoint: ["/bin/sh", "-c"]
    command: |
      "
      /opt/kafka/bin/kafka-topics.sh --bootstrap-server kafka:19092 --create --if-not-exists --topic orders --partitions 3 --replication-factor 1
      /opt/kafka/bin/kafka-topics.sh --bootstrap-server kafka:19092 --create --if-not-exists --topic payments --config retention.ms=3600000
      echo created: && /opt/kafka/bin/kafka-topics.sh --bootstrap-server kafka:19092 --list
      "
  shop:
    image: example/shop
    depends_on: {init-topics: {condition: service_completed_successfully}}
    environment: {KAFKA_BOOTSTRAP_SERVERS: "kafka:19092"}
---
name: three-combined
x-reach: {host: "localhost:${PORT},localhost:${PORT2},localhost:${PORT3}", inside: "kafka-2:19092"}
x-kafka: &kafka
  image: apache/kafka:4.1.0
  restart: always
x-environment: &environment
  CLUSTER_ID: 5L6g3nShT-eMCtK--X86sw
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093
  KAFKA_LISTENERS: PLAINTEXT://:19092,CONTROLLER://:9093,PLAINTEXT_HOST://:9092
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
  KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
services:
  kafka-1:
    <<: *kafka
    ports: ["127.0.0.1:${PORT}:9092"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-1:19092,PLAINTEXT_HOST://localhost:${PORT}
  kafka-2:
    <<: *kafka
    ports: ["127.0.0.1:${PORT2}:9092"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-2:19092,PLAINTEXT_HOST://localhost:${PORT2}
  kafka-3:
    <<: *kafka
    ports: ["127.0.0.1:${PORT3}:9092"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-3:19092,PLAINTEXT_HOST://localhost:${PORT3}
---
name: controller-apart
x-reach: {host: "localhost:${PORT}", inside: "broker-2:19092"}
services:
  controller-1:
    image: apache/kafka:latest
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: controller
      KAFKA_LISTENERS: CONTROLLER://:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@controller-1:9093
      KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
  broker-1:
    image: apache/kafka:latest
    ports: ["127.0.0.1:${PORT}:9092"]
    depends_on: [controller-1]
    environment: &broker
      KAFKA_NODE_ID: 2
      KAFKA_PROCESS_ROLES: broker
      KAFKA_LISTENERS: "PLAINTEXT://:19092,PLAINTEXT_HOST://:9092"
      KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://broker-1:19092,PLAINTEXT_HOST://localhost:${PORT}"
      KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@controller-1:9093
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 2
  broker-2:
    image: apache/kafka:latest
    ports: ["127.0.0.1:${PORT2}:9092"]
    depends_on: [controller-1]
    environment:
      <<: *broker
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://broker-2:19092,PLAINTEXT_HOST://localhost:${PORT2}"
---
name: root-with-volume
x-reach: {host: "localhost:${PORT}", inside: "kafka:9092"}
services:
  kafka:
    image: apache/kafka:4.0.0
    hostname: kafka
    user: root
    ports: ["127.0.0.1:${PORT}:9094"]
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: "broker,controller"
      KAFKA_CONTROLLER_QUORUM_VOTERS: "1@kafka:9093"
      KAFKA_LISTENERS: "INTERNAL://0.0.0.0:9092,CONTROLLER://0.0.0.0:9093,EXTERNAL://0.0.0.0:9094"
      KAFKA_ADVERTISED_LISTENERS: "INTERNAL://kafka:9092,EXTERNAL://localhost:${PORT}"
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: "INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT,EXTERNAL:PLAINTEXT"
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
      KAFKA_LOG_DIRS: /var/lib/kafka/data
      KAFKA_LOG_RETENTION_HOURS: 168
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
    volumes: ["kafka-data:/var/lib/kafka/data"]
volumes:
  kafka-data:
---
name: jmx-and-logging
x-reach: {host: "localhost:${PORT}", inside: "broker:19092"}
services:
  broker:
    image: apache/kafka:3.7.0
    hostname: broker
    deploy: {resources: {limits: {memory: 1G}}}
    ports: ["127.0.0.1:${PORT}:9092", "127.0.0.1:${PORT2}:9101"]
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@broker:29093
      KAFKA_LISTENERS: CONTROLLER://:29093,PLAINTEXT_HOST://:9092,PLAINTEXT://:19092
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT_HOST://localhost:${PORT},PLAINTEXT://broker:19092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LOG_DIRS: /tmp/kraft-combined-logs
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_JMX_PORT: 9101
      KAFKA_JMX_HOSTNAME: localhost
      KAFKA_JMX_OPTS: -Dcom.sun.management.jmxremote -Dcom.sun.management.jmxremote.authenticate=false
      KAFKA_LOG4J_ROOT_LOGLEVEL: WARN
      KAFKA_LOG4J_LOGGERS: "kafka.controller=WARN,kafka.producer.async.DefaultEventHandler=INFO"
      KAFKA_OPTS: -Djava.net.preferIPv4Stack=true
      _JAVA_OPTIONS: "-XX:UseSVE=0"
---
name: own-properties-file
x-reach: {host: "localhost:${PORT}", inside: "kafka:19092"}
services:
  kafka:
    image: apache/kafka:4.0.0
    ports: ["127.0.0.1:${PORT}:9092"]
    configs: [{source: server, target: /mnt/shared/config/server.properties}]
    environment:
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:19092,OUTSIDE://localhost:${PORT}
    healthcheck:
      test: ["CMD-SHELL", "/opt/kafka/bin/kafka-cluster.sh cluster-id --bootstrap-server kafka:19092"]
      interval: 5s
      timeout: 10s
configs:
  server:
    content: |
      process.roles=broker,controller
      node.id=7
      controller.quorum.voters=7@localhost:9093
      controller.listener.names=CONTROLLER
      listeners=PLAINTEXT://:19092,OUTSIDE://:9092,CONTROLLER://:9093
      listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,OUTSIDE:PLAINTEXT
      inter.broker.listener.name=PLAINTEXT
      offsets.topic.replication.factor=1
---
name: start-script-in-a-shell
x-reach: {host: "localhost:${PORT}", inside: "kafka.backend:19092"}
services:
  kafka:
    image: apache/kafka-native:4.0.0
    networks: {backend: {aliases: [kafka.backend]}}
    ports: ["127.0.0.1:${PORT}:9092"]
    command: ["sh", "-c", "echo 'starting Kafka' && /etc/kafka/docker/run"]
    init: true
    stop_grace_period: 30s
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS: localhost:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: INSIDE://:19092,OUTSIDE://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: INSIDE://kafka.backend:19092,OUTSIDE://127.0.0.1:${PORT}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: INSIDE
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
  consumer:
    image: example/consumer
    networks: [backend]
    links: [kafka]
networks:
  backend: {driver: bridge}
