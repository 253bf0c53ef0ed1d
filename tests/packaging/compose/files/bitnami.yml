# Compose files modelled on public ones for bitnami/kafka, one per document. __init__.py describes the format.
name: single-as-list
x-reach: {host: "localhost:${PORT}", inside: "localhost:${PORT}"}
services:
  kafka:
    image: bitnami/kafka:3.5
    ports: ["127.0.0.1:${PORT}:${PORT}"]
    environment:
      - KAFKA_CFG_NODE_ID=0
      - KAFKA_CFG_PROCESS_ROLES=controller,broker
      - KAFKA_CFG_LISTENERS=PLAINTEXT://:${PORT},CONTROLLER://:9093
      - KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
      - KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@kafka:9093
      - KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER
      - KAFKA_CFG_AUTO_CREATE_TOPICS_ENABLE=true
      - KAFKA_CFG_ADVERTISED_LISTENERS=PLAINTEXT://localhost:${PORT}
    volumes: ["kafka_data:/bitnami/kafka"]
    healthcheck:
      test: ["CMD-SHELL", "kafka-topics.sh --bootstrap-server localhost:${PORT} --list"]
      interval: 5s
      timeout: 10s
      retries: 5
volumes: {kafka_data: {}}
---
name: inside-and-outside
x-reach: {host: "localhost:${PORT}", inside: "kafka:9092"}
services:
  kafka:
    image: docker.io/bitnami/kafka:3.7
    hostname: kafka
    ports: ["127.0.0.1:${PORT}:9094"]
    environment:
      KAFKA_ENABLE_KRAFT: "yes"
      KAFKA_CFG_NODE_ID: 0
      KAFKA_CFG_PROCESS_ROLES: controller,broker
      KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 0@kafka:9093
      KAFKA_CFG_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093,EXTERNAL://:9094
      KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092,EXTERNAL://localhost:${PORT}
      KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,EXTERNAL:PLAINTEXT,PLAINTEXT:PLAINTEXT
      KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
      ALLOW_PLAINTEXT_LISTENER: "yes"
  kafka-ui:
    image: provectuslabs/kafka-ui:latest
    depends_on: [kafka]
    environment: [KAFKA_CLUSTERS_0_NAME=local, "KAFKA_CLUSTERS_0_BOOTSTRAPSERVERS=kafka:9092"]
---
name: single-with-zookeeper
x-reach: {host: "localhost:${PORT}", inside: "kafka:9092"}
services:
  zookeeper:
    image: docker.io/bitnami/zookeeper:3.8
    environment: [ALLOW_ANONYMOUS_LOGIN=yes]
  kafka:
    image: docker.io/bitnami/kafka:3.3
    ports: ["127.0.0.1:${PORT}:9093"]
    depends_on: [zookeeper]
    environment:
      - KAFKA_BROKER_ID=1
      - ALLOW_PLAINTEXT_LISTENER=yes
      - KAFKA_CFG_ZOOKEEPER_CONNECT=zookeeper:2181
      - KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CLIENT:PLAINTEXT,EXTERNAL:PLAINTEXT
      - KAFKA_CFG_LISTENERS=CLIENT://:9092,EXTERNAL://:9093
      - KAFKA_CFG_ADVERTISED_LISTENERS=CLIENT://kafka:9092,EXTERNAL://localhost:${PORT}
      - KAFKA_CFG_INTER_BROKER_LISTENER_NAME=CLIENT
---
name: three-kraft
x-reach: {host: "localhost:${PORT},localhost:${PORT2},localhost:${PORT3}", inside: "kafka-0:9092,kafka-1:9092,kafka-2:9092"}
x-environment: &environment
  KAFKA_CFG_PROCESS_ROLES: controller,broker
  KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 0@kafka-0:9093,1@kafka-1:9093,2@kafka-2:9093
  KAFKA_KRAFT_CLUSTER_ID: abcdefghijklmnopqrstuv
  KAFKA_CFG_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093,EXTERNAL://:9094
  KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,EXTERNAL:PLAINTEXT
  KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_CFG_OFFSETS_TOPIC_REPLICATION_FACTOR: 3
  KAFKA_CFG_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 3
  KAFKA_CFG_TRANSACTION_STATE_LOG_MIN_ISR: 2
services:
  kafka-0:
    image: bitnami/kafka:3.6
    ports: ["127.0.0.1:${PORT}:9094"]
    environment:
      <<: *environment
      KAFKA_CFG_NODE_ID: 0
      KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://kafka-0:9092,EXTERNAL://localhost:${PORT}
    volumes: ["kafka_0_data:/bitnami/kafka"]
  kafka-1:
    image: bitnami/kafka:3.6
    ports: ["127.0.0.1:${PORT2}:9094"]
    environment:
      <<: *environment
      KAFKA_CFG_NODE_ID: 1
      KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://kafka-1:9092,EXTERNAL://localhost:${PORT2}
    volumes: ["kafka_1_data:/bitnami/kafka"]
  kafka-2:
    image: bitnami/kafka:3.6
    ports: ["127.0.0.1:${PORT3}:9094"]
    environment:
      <<: *environment
      KAFKA_CFG_NODE_ID: 2
      KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://kafka-2:9092,EXTERNAL://localhost:${PORT3}
    volumes: ["kafka_2_data:/bitnami/kafka"]
volumes: {kafka_0_data: {}, kafka_1_data: {}, kafka_2_data: {}}
---
name: almost-nothing-said
x-reach: {told: "kafka:9092", inside: "kafka:9092"}
services:
  kafka:
    image: bitnami/kafka:latest
    hostname: kafka
    ports: ["127.0.0.1:${PORT}:9092"]
    environment: {ALLOW_PLAINTEXT_LISTENER: "yes"}
---
name: init-service
x-reach: {host: "localhost:${PORT}", inside: "kafka:9092", topics: [first, second]}
services:
  kafka:
    image: bitnami/kafka:3.4
    user: root
    ports: ["127.0.0.1:${PORT}:29092"]
    environment: &environment
      KAFKA_BROKER_ID: 1
      KAFKA_ENABLE_KRAFT: "yes"
      KAFKA_CFG_PROCESS_ROLES: broker,controller
      KAFKA_CFG_NODE_ID: 1
      KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CFG_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093,HOST://:29092
      KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT
      KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092,HOST://localhost:${PORT}
      KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 1@127.0.0.1:9093
      ALLOW_PLAINTEXT_LISTENER: "yes"
    volumes: ["data:/bitnami"]
    healthcheck:
      test: ["CMD", "kafka-topics.sh", "--bootstrap-server", "kafka:9092", "--list"]
      interval: 5s
      timeout: 10s
      retries: 10
  kafka-init:
    image: bitnami/kafka:3.4
    depends_on: {kafka: {condition: service_healthy}}
    command: >
      bash -c "
      for topic in first second; do
        /opt/bitnami/kafka/bin/kafka-topics.sh --create --if-not-exists --topic $$topic --replication-factor 1 --partitions 2 --bootstrap-server kafka:9092;
      done"
volumes: {data: {}}
---
name: three-with-zookeeper
x-reach: {host: "localhost:${PORT}", inside: "kafka-2:9092"}
services:
  zookeeper:
    image: bitnami/zookeeper:latest
    environment: {ALLOW_ANONYMOUS_LOGIN: "yes"}
  kafka-0:
    image: bitnami/kafka:2.8.1
    restart: always
    depends_on: [zookeeper]
    ports: ["127.0.0.1:${PORT}:9093"]
    environment:
      KAFKA_CFG_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_CFG_BROKER_ID: 0
      ALLOW_PLAINTEXT_LISTENER: "yes"
      KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT
      KAFKA_CFG_LISTENERS: INTERNAL://:9092,EXTERNAL://0.0.0.0:9093
      KAFKA_CFG_ADVERTISED_LISTENERS: INTERNAL://kafka-0:9092,EXTERNAL://localhost:${PORT}
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
  kafka-1:
    image: bitnami/kafka:2.8.1
    restart: always
    depends_on: [zookeeper]
    ports: ["127.0.0.1:${PORT2}:9093"]
    environment:
      KAFKA_CFG_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_CFG_BROKER_ID: 1
      ALLOW_PLAINTEXT_LISTENER: "yes"
      KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT
      KAFKA_CFG_LISTENERS: INTERNAL://:9092,EXTERNAL://0.0.0.0:9093
      KAFKA_CFG_ADVERTISED_LISTENERS: INTERNAL://kafka-1:9092,EXTERNAL://localhost:${PORT2}
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
  kafka-2:
    image: bitnami/kafka:2.8.1
    restart: always
    depends_on: [zookeeper]
    ports: ["127.0.0.1:${PORT3}:9093"]
    environment:
      KAFKA_CFG_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_CFG_BROKER_ID: 2
      ALLOW_PLAINTEXT_LISTENER: "yes"
      KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT
      KAFKA_CFG_LISTENERS: INTERNAL://:9092,EXTERNAL://0.0.0.0:9093
      KAFKA_CFG_ADVERTISED_LISTENERS: INTERNAL://kafka-2:9092,EXTERNAL://localhost:${PORT3}
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
---
name: start-script-and-java
x-reach: {host: "localhost:${PORT}", inside: "broker:9092"}
services:
  broker:
    image: bitnami/kafka:3.8.0
    command: /opt/bitnami/scripts/kafka/run.sh
    ports: ["127.0.0.1:${PORT}:19092", "127.0.0.1:${PORT2}:5555"]
    environment:
      - KAFKA_CFG_NODE_ID=10
      - KAFKA_CFG_PROCESS_ROLES=broker,controller
      - KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=10@localhost:9093
      - KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER
      - KAFKA_CFG_LISTENERS=INTERNAL://:9092,EXTERNAL://:19092,CONTROLLER://:9093
      - KAFKA_CFG_ADVERTISED_LISTENERS=INTERNAL://broker:9092,EXTERNAL://localhost:${PORT}
      - KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
      - KAFKA_CFG_INTER_BROKER_LISTENER_NAME=INTERNAL
      - KAFKA_CFG_MAX_REQUEST_SIZE=10485760
      - KAFKA_CFG_MESSAGE_MAX_BYTES=10485760
      - KAFKA_HEAP_OPTS=-Xmx1024m -Xms1024m
      - BITNAMI_DEBUG=yes
      - JMX_PORT=5555
---
name: controller-apart
x-reach: {host: "localhost:${PORT}", inside: "broker-1:9092"}
services:
  controller:
    image: bitnami/kafka:3.9
    environment: &controller
      KAFKA_CFG_NODE_ID: 1
      KAFKA_CFG_PROCESS_ROLES: controller
      KAFKA_CFG_LISTENERS: CONTROLLER://:9093
      KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,EXTERNAL:PLAINTEXT
      KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 1@controller:9093
      KAFKA_KRAFT_CLUSTER_ID: r4zt_wrqTRuT7W2NJsB_GA
  broker-1:
    image: bitnami/kafka:3.9
    restart: on-failure
    depends_on: [controller]
    ports: ["127.0.0.1:${PORT}:9094"]
    environment:
      <<: *controller
      KAFKA_CFG_NODE_ID: 2
      KAFKA_CFG_PROCESS_ROLES: broker
      KAFKA_CFG_LISTENERS: PLAINTEXT://:9092,EXTERNAL://:9094
      KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://broker-1:9092,EXTERNAL://localhost:${PORT}
      KAFKA_CFG_INTER_BROKER_LISTENER_NAME: PLAINTEXT
---
name: own-properties-file
x-reach: {host: "localhost:${PORT}", inside: "kafka:9092"}
services:
  kafka:
    image: bitnami/kafka:4.0
    ports: ["127.0.0.1:${PORT}:9094"]
    configs: [{source: server, target: /bitnami/kafka/config/server.properties}]
    environment: [KAFKA_HEAP_OPTS=-Xmx512m]
    healthcheck: {test: "kafka-broker-api-versions.sh --bootstrap-server kafka:9092", interval: 5s, timeout: 10s}
configs:
  server:
    content: |
      node.id=1
      process.roles=broker,controller
      controller.quorum.voters=1@localhost:9093
      controller.listener.names=CONTROLLER
      listeners=PLAINTEXT://:9092,EXTERNAL://:9094,CONTROLLER://:9093
      advertised.listeners=PLAINTEXT://kafka:9092,EXTERNAL://localhost:${PORT}
      listener.security.protocol.map=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,EXTERNAL:PLAINTEXT
      log.dirs=/bitnami/kafka/data
      offsets.topic.replication.factor=1
