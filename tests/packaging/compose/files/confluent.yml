# Compose files modelled on public ones for confluentinc/cp-kafka, one per document. __init__.py describes the format.
name: single-with-zookeeper
x-reach: {host: "localhost:${PORT}", inside: "kafka:29092"}
services:
  zookeeper:
    image: confluentinc/cp-zookeeper:7.4.0
    environment:
      ZOOKEEPER_CLIENT_PORT: 2181
      ZOOKEEPER_TICK_TIME: 2000
  kafka:
    image: confluentinc/cp-kafka:7.4.0
    depends_on: [zookeeper]
    ports: ["127.0.0.1:${PORT}:9092"]
    environment:
      KAFKA_BROKER_ID: 1
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:29092,PLAINTEXT_HOST://localhost:${PORT}
      KAFKA_LISTENERS: PLAINTEXT://0.0.0.0:29092,PLAINTEXT_HOST://0.0.0.0:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
---
name: quickstart-kraft
x-reach: {host: "localhost:${PORT}", inside: "broker:29092"}
services:
  broker:
    image: confluentinc/cp-kafka:7.6.1
    hostname: broker
    container_name: quickstart-kraft-broker
    ports: ["127.0.0.1:${PORT}:9092", "127.0.0.1:${PORT2}:9101"]
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: 'CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT'
      KAFKA_ADVERTISED_LISTENERS: 'PLAINTEXT://broker:29092,PLAINTEXT_HOST://localhost:${PORT}'
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: 0
      KAFKA_CONFLUENT_LICENSE_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_CONFLUENT_BALANCER_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 1
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 1
      KAFKA_JMX_PORT: 9101
      KAFKA_JMX_HOSTNAME: localhost
      KAFKA_PROCESS_ROLES: 'broker,controller'
      KAFKA_CONTROLLER_QUORUM_VOTERS: '1@broker:29093'
      KAFKA_LISTENERS: 'PLAINTEXT://broker:29092,CONTROLLER://broker:29093,PLAINTEXT_HOST://0.0.0.0:9092'
      KAFKA_INTER_BROKER_LISTENER_NAME: 'PLAINTEXT'
      KAFKA_CONTROLLER_LISTENER_NAMES: 'CONTROLLER'
      KAFKA_LOG_DIRS: '/tmp/kraft-combined-logs'
      KAFKA_METRIC_REPORTERS: io.confluent.metrics.reporter.ConfluentMetricsReporter
      CONFLUENT_METRICS_REPORTER_BOOTSTRAP_SERVERS: broker:29092
      CONFLUENT_METRICS_ENABLE: 'false'
      CLUSTER_ID: 'MkU3OEVBNTcwNTJENDM2Qk'
    healthcheck: {test: "nc -z localhost 9092 || exit 1", interval: 5s, timeout: 5s, retries: 10}
  schema-registry:
    image: confluentinc/cp-schema-registry:7.6.1
    depends_on: {broker: {condition: service_healthy}}
    environment:
      SCHEMA_REGISTRY_HOST_NAME: schema-registry
      SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS: 'broker:29092'
---
name: scripts-changed-for-kraft
x-reach: {host: "localhost:${PORT}", inside: "broker:29092"}
services:
  broker:
    image: confluentinc/cp-kafka:7.2.1
    hostname: broker
    ports: ["127.0.0.1:${PORT}:9092"]
    environment:
      KAFKA_BROKER_ID: 1
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: 'broker,controller'
      KAFKA_LISTENERS: 'PLAINTEXT://broker:29092,CONTROLLER://broker:29093,PLAINTEXT_HOST://0.0.0.0:9092'
      KAFKA_ADVERTISED_LISTENERS: 'PLAINTEXT://broker:29092,PLAINTEXT_HOST://localhost:${PORT}'
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: 'CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT'
      KAFKA_INTER_BROKER_LISTENER_NAME: 'PLAINTEXT'
      KAFKA_CONTROLLER_LISTENER_NAMES: 'CONTROLLER'
      KAFKA_CONTROLLER_QUORUM_VOTERS: '1@broker:29093'
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
    command: >
      bash -c "sed -i '/KAFKA_ZOOKEEPER_CONNECT/d' /etc/confluent/docker/configure
      && sed -i 's/cub zk-ready/echo ignore zk-ready/' /etc/confluent/docker/ensure
      && echo \"kafka-storage format --ignore-formatted -t $$(kafka-storage random-uuid) -c /etc/kafka/kafka.properties\" >> /etc/confluent/docker/ensure
      && /etc/confluent/docker/run"
---
name: init-service-that-stays
x-reach: {host: "localhost:${PORT}", inside: "kafka:9092", topics: [clicks, clicks-dlq]}
services:
  kafka:
    image: confluentinc/cp-kafka:7.5.0
    restart: always
    ports: ["127.0.0.1:${PORT}:29092"]
    environment: &environment
      CLUSTER_ID: q1Sh-9_ISia_zwGINzRvyQ
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:29093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://kafka:9092,CONTROLLER://kafka:29093,HOST://0.0.0.0:29092
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092,HOST://localhost:${PORT}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_DELETE_TOPIC_ENABLE: "true"
  kafka-init:
    image: confluentinc/cp-kafka:7.5.0
    depends_on: [kafka]
    environment: {KAFKA_BROKER_ID: ignored, KAFKA_ZOOKEEPER_CONNECT: ignored}
    # The health check is for nodes, and this container runs none.
    healthcheck: {test: ["CMD-SHELL", "kafka-topics --bootstrap-server kafka:9092 --list | grep -x clicks-dlq"], interval: 5s, timeout: 10s}
    command: >
      bash -c 'echo Waiting for Kafka to be ready... &&
      cub kafka-ready -b kafka:9092 1 20 &&
      kafka-topics --create --if-not-exists --bootstrap-server kafka:9092 --partitions 1 --replication-factor 1 --topic clicks &&
      kafka-topics --create --if-not-exists --bootstrap-server kafka:9092 --partitions 1 --replication-factor 1 --topic clicks-dlq &&
      sleep infinity'
---
name: three-kraft
x-reach: {host: "localhost:${PORT},localhost:${PORT2}", inside: "kafka3:19092"}
services:
  kafka1: &node
    image: confluentinc/cp-kafka:7.7.0
    hostname: kafka1
    ports: ["127.0.0.1:${PORT}:9092"]
    environment: &environment
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka1:19092,EXTERNAL://localhost:${PORT}
      KAFKA_LISTENERS: PLAINTEXT://0.0.0.0:19092,EXTERNAL://0.0.0.0:9092,CONTROLLER://0.0.0.0:9093
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka1:9093,2@kafka2:9093,3@kafka3:9093
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_DEFAULT_REPLICATION_FACTOR: 3
      KAFKA_MIN_INSYNC_REPLICAS: 2
      CLUSTER_ID: ciWo7IWazngRchmPES6q5A==
    volumes: ["kafka1-data:/var/lib/kafka/data"]
    healthcheck:
      test: ["CMD", "kafka-broker-api-versions", "--bootstrap-server", "localhost:19092"]
      interval: 5s
      timeout: 10s
      retries: 10
  kafka2:
    <<: *node
    hostname: kafka2
    ports: ["127.0.0.1:${PORT2}:9092"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka2:19092,EXTERNAL://localhost:${PORT2}
    volumes: ["kafka2-data:/var/lib/kafka/data"]
  kafka3:
    <<: *node
    hostname: kafka3
    ports: ["127.0.0.1:${PORT3}:9092"]
    environment:
      <<: *environment
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka3:19092,EXTERNAL://localhost:${PORT3}
    volumes: ["kafka3-data:/var/lib/kafka/data"]
volumes: {kafka1-data: {}, kafka2-data: {}, kafka3-data: {}}
---
name: three-with-zookeeper
x-reach: {host: "localhost:${PORT},localhost:${PORT2},localhost:${PORT3}", inside: "broker-3:29092"}
services:
  zookeeper-1:
    image: confluentinc/cp-zookeeper:latest
    environment: {ZOOKEEPER_SERVER_ID: 1, ZOOKEEPER_CLIENT_PORT: 2181, ZOOKEEPER_SERVERS: "zookeeper-1:2888:3888"}
  broker-1:
    image: confluentinc/cp-kafka:latest
    depends_on: [zookeeper-1]
    ports: ["127.0.0.1:${PORT}:9092"]
    environment:
      KAFKA_BROKER_ID: 1
      KAFKA_ZOOKEEPER_CONNECT: zookeeper-1:2181
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT
      KAFKA_LISTENERS: INTERNAL://:29092,EXTERNAL://:9092
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://broker-1:29092,EXTERNAL://localhost:${PORT}
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
  broker-2:
    image: confluentinc/cp-kafka:latest
    depends_on: [zookeeper-1]
    ports: ["127.0.0.1:${PORT2}:9092"]
    environment:
      KAFKA_BROKER_ID: 2
      KAFKA_ZOOKEEPER_CONNECT: zookeeper-1:2181
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT
      KAFKA_LISTENERS: INTERNAL://:29092,EXTERNAL://:9092
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://broker-2:29092,EXTERNAL://localhost:${PORT2}
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
  broker-3:
    image: confluentinc/cp-kafka:latest
    depends_on: [zookeeper-1]
    ports: ["127.0.0.1:${PORT3}:9092"]
    environment:
      KAFKA_BROKER_ID: 3
      KAFKA_ZOOKEEPER_CONNECT: zookeeper-1:2181
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT
      KAFKA_LISTENERS: INTERNAL://:29092,EXTERNAL://:9092
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://broker-3:29092,EXTERNAL://localhost:${PORT3}
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
---
name: health-checks-all-over
x-reach: {host: "localhost:${PORT}", inside: "kafka:9092"}
services:
  zookeeper:
    image: confluentinc/cp-zookeeper:7.3.0
    environment: [ZOOKEEPER_CLIENT_PORT=2181]
    healthcheck: {test: "nc -z localhost 2181 || exit -1", interval: 5s, timeout: 5s, retries: 10}
  kafka:
    image: confluentinc/cp-kafka:7.3.0
    depends_on: {zookeeper: {condition: service_healthy}}
    ports: ["127.0.0.1:${PORT}:29092"]
    environment:
      - KAFKA_BROKER_ID=1
      - KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181
      - KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
      - KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9092,PLAINTEXT_HOST://localhost:${PORT}
      - KAFKA_LISTENERS=PLAINTEXT://:9092,PLAINTEXT_HOST://:29092
      - KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1
    healthcheck: {test: "kafka-topics --bootstrap-server kafka:9092 --list", interval: 5s, timeout: 10s, retries: 10}
  api:
    image: example/api
    depends_on: {kafka: {condition: service_healthy}}
    environment: [KAFKA_BROKERS=kafka:9092]
---
name: root-with-volume
x-reach: {host: "localhost:${PORT}", inside: "kafka:29092"}
services:
  kafka:
    image: confluentinc/cp-kafka:7.9.0
    user: root
    ports: ["127.0.0.1:${PORT}:9092"]
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: controller,broker
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
      KAFKA_LISTENERS: INTERNAL://0.0.0.0:29092,EXTERNAL://0.0.0.0:9092,CONTROLLER://0.0.0.0:9093
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka:29092,EXTERNAL://localhost:${PORT}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
      CLUSTER_ID: EmptNWtoR4GGWx-BH6nGLQ
      KAFKA_LOG_SEGMENT_BYTES: 104857600
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_MESSAGE_MAX_BYTES: 10485760
      KAFKA_COMPRESSION_TYPE: lz4
    volumes: ["data:/var/lib/kafka/data", "secrets:/etc/kafka/secrets"]
    healthcheck:
      test: ["CMD-SHELL", "kafka-cluster cluster-id --bootstrap-server localhost:29092 || exit 1"]
      interval: 5s
      timeout: 10s
      retries: 10
volumes: {data: {}, secrets: {}}
---
name: listener-for-an-application
x-reach: {host: "127.0.0.1:${PORT}", inside: "app-kafka:39092"}
services:
  kafka:
    image: confluentinc/cp-kafka:7.8.0
    networks: {default: {}, app: {aliases: [app-kafka]}}
    ports: ["127.0.0.1:${PORT}:9092"]
    environment:
      KAFKA_NODE_ID: "1"
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: CONTROLLER://:9093, HOST://:9092, APP://:39092, PLAINTEXT://:29092
      KAFKA_ADVERTISED_LISTENERS: HOST://127.0.0.1:${PORT}, APP://app-kafka:39092, PLAINTEXT://kafka:29092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT, HOST:PLAINTEXT, APP:PLAINTEXT, PLAINTEXT:PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: "1"
      KAFKA_LOG4J_LOGGERS: "kafka=WARN,org.apache.kafka=WARN"
      KAFKA_TOOLS_LOG4J_LOGLEVEL: ERROR
      CLUSTER_ID: MkU3OEVBNTcwNTJENDM2Qg
  app:
    image: example/app
    networks: [app]
    environment: {SPRING_KAFKA_BOOTSTRAP_SERVERS: "app-kafka:39092"}
networks: {app: {}}
---
name: controllers-apart
x-reach: {host: "localhost:${PORT}", inside: "broker:29092"}
services:
  controller:
    image: confluentinc/cp-kafka:8.0.0
    hostname: controller
    environment:
      KAFKA_NODE_ID: 100
      KAFKA_PROCESS_ROLES: controller
      KAFKA_LISTENERS: CONTROLLER://controller:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 100@controller:9093
      CLUSTER_ID: &id Nk018hRAQFytWskYqtQduw
    healthcheck: {test: "nc -z controller 9093", interval: 5s, retries: 10}
  broker:
    image: confluentinc/cp-kafka:8.0.0
    hostname: broker
    depends_on: {controller: {condition: service_healthy}}
    ports: ["127.0.0.1:${PORT}:9092"]
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker
      KAFKA_LISTENERS: PLAINTEXT://broker:29092,PLAINTEXT_HOST://0.0.0.0:9092
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker:29092,PLAINTEXT_HOST://localhost:${PORT}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 100@controller:9093
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      CLUSTER_ID: *id
    healthcheck: {test: "bash -c 'printf \"\" > /dev/tcp/broker/29092'", interval: 5s, retries: 10}
