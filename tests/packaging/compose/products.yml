# What well-known products ask of the broker's image, written from their needs: no file here is theirs.
# ${BARNABAS_IMAGE} is the image under test, and ${PORT} and ${PORT2} are free ports of the host.
# x-reach says where a client writes and reads: `inside` from another container, and `host` from this machine, with a `login`.

# cp-kafka: a health check with nc, a quiet log, and records of 50 MB.
name: sentry
x-reach: {inside: "kafka:9092", host: "127.0.0.1:${PORT}"}
services:
  kafka:
    image: ${BARNABAS_IMAGE}
    ports: ["127.0.0.1:${PORT}:29092"]
    volumes: ["data:/var/lib/kafka/data", "secrets:/etc/kafka/secrets"]
    ulimits: {nofile: 4096}
    environment:
      CLUSTER_ID: c2VudHJ5LWxpa2UtdGVzdA
      KAFKA_NODE_ID: 1001
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1001@127.0.0.1:29093
      KAFKA_LISTENERS: PLAINTEXT://0.0.0.0:9092,HOST://0.0.0.0:29092,CONTROLLER://0.0.0.0:29093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092,HOST://127.0.0.1:${PORT}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS: 1
      KAFKA_MESSAGE_MAX_BYTES: 50000000
      KAFKA_LOG4J_ROOT_LOGLEVEL: WARN
      KAFKA_LOG4J_LOGGERS: kafka.server=WARN,kafka.log=WARN,kafka.zookeeper=WARN
      KAFKA_TOOLS_LOG4J_LOGLEVEL: WARN
    healthcheck: {test: nc -z localhost 9092, interval: 2s, start_period: 120s}
volumes: {data: {}, secrets: {}}
---
# cp-kafka: a script keeps the cluster id in a file among the data, formats, and calls the start script.
name: datahub
x-reach: {inside: "kafka:29092", host: "127.0.0.1:${PORT}"}
services:
  kafka:
    image: ${BARNABAS_IMAGE}
    ports: ["127.0.0.1:${PORT}:9092"]
    volumes: ["data:/var/lib/kafka/data"]
    command:
      - /bin/bash
      - -c
      - |
        saved=/var/lib/kafka/data/clusterID
        test -f $$saved || {
          /bin/kafka-storage random-uuid > $$saved
          kafka-storage format -c /etc/kafka/kafka.properties -t "$$(< $$saved)" --ignore-formatted
        }
        CLUSTER_ID=$$(< $$saved) /etc/confluent/docker/run
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: controller, broker
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:39092
      KAFKA_LISTENERS: BROKER://kafka:29092,HOST://:9092,CONTROLLER://kafka:39092
      KAFKA_ADVERTISED_LISTENERS: BROKER://kafka:29092,HOST://127.0.0.1:${PORT}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: BROKER:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: BROKER
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_HEAP_OPTS: -Xmx512m
    healthcheck: {test: nc -z kafka 29092, interval: 2s, start_period: 120s}
volumes: {data: {}}
---
# bitnami/kafka: only KAFKA_CFG_ variables, one of which matches no key.
name: thingsboard
x-reach: {inside: "kafka:9094", host: "127.0.0.1:${PORT}"}
services:
  kafka:
    image: ${BARNABAS_IMAGE}
    ports: ["127.0.0.1:${PORT}:9092"]
    volumes: ["data:/bitnami"]
    environment:
      ALLOW_PLAINTEXT_LISTENER: "yes"
      KAFKA_CFG_NODE_ID: 0
      KAFKA_CFG_PROCESS_ROLES: controller,broker
      KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 0@kafka:9093
      KAFKA_CFG_LISTENERS: HOST://:9092,CONTROLLER://:9093,STACK://:9094
      KAFKA_CFG_ADVERTISED_LISTENERS: HOST://127.0.0.1:${PORT},STACK://kafka:9094
      KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,STACK:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_CFG_INTER_BROKER_LISTENER_NAME: STACK
      KAFKA_CFG_AUTO_CREATE_TOPICS_ENABLE: "false"
      KAFKA_CFG_SEGMENT_BYTES: 26214400
volumes: {data: {}}
---
# apache/kafka: a health check that lists topics.
name: akvorado
x-reach: {inside: "kafka:9092"}
services:
  kafka:
    image: ${BARNABAS_IMAGE}
    volumes: ["data:/var/lib/kafka/data"]
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: controller,broker
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_LISTENERS: STACK://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: STACK://kafka:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: STACK:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: STACK
      KAFKA_LOG_DIRS: /var/lib/kafka/data
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
    healthcheck:
      test: [CMD, /opt/kafka/bin/kafka-topics.sh, --list, --bootstrap-server, "kafka:9092"]
      interval: 5s
      start_period: 120s
volumes: {data: {}}
---
# bitnami/kafka as root, through its scripts. The clients' listener is also the brokers', which have no password.
name: openim
x-reach: {inside: "kafka:9092", host: "127.0.0.1:${PORT}", login: [chat, 'p"a\ss=1'], mechanisms: [PLAIN]}
services:
  kafka:
    image: ${BARNABAS_IMAGE}
    user: root
    ports: ["127.0.0.1:${PORT}:9094"]
    volumes: ["data:/bitnami/kafka"]
    command:
      - /bin/sh
      - -c
      - KAFKA_CLIENT_USERS=$$LOGIN KAFKA_CLIENT_PASSWORDS=$$SECRET exec /opt/bitnami/scripts/kafka/entrypoint.sh /opt/bitnami/scripts/kafka/run.sh
    environment:
      LOGIN: chat
      SECRET: 'p"a\ss=1'
      KAFKA_NUM_PARTITIONS: 8
      KAFKA_CFG_NODE_ID: 0
      KAFKA_CFG_PROCESS_ROLES: controller,broker
      KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 0@kafka:9093
      KAFKA_CFG_LISTENERS: SASL_PLAINTEXT://:9092,CONTROLLER://:9093,HOST://:9094
      KAFKA_CFG_ADVERTISED_LISTENERS: SASL_PLAINTEXT://kafka:9092,HOST://127.0.0.1:${PORT}
      KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: SASL_PLAINTEXT:SASL_PLAINTEXT,HOST:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_CFG_INTER_BROKER_LISTENER_NAME: SASL_PLAINTEXT
      KAFKA_CFG_SASL_ENABLED_MECHANISMS: PLAIN
      KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL: PLAIN
volumes: {data: {}}
---
# An image that is built on apache/kafka, and names its user.
name: opentelemetry
x-reach: {inside: "kafka:9092"}
x-dockerfile: |
  USER root
  RUN install -o appuser -g appuser -m 600 /dev/null /tmp/agent.jar
  USER appuser
  RUN test -w /tmp/agent.jar && test "$(id -u):$(id -g)" = 1000:1000
  ENV KAFKA_NODE_ID=1 KAFKA_PROCESS_ROLES=controller,broker KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
  ENV KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1 KAFKA_OPTS=-javaagent:/tmp/agent.jar
services:
  kafka:
    image: ${BARNABAS_IMAGE}
    environment:
      KAFKA_LISTENERS: PLAINTEXT://kafka:9092,CONTROLLER://kafka:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
    healthcheck: {test: nc -z kafka 9092, interval: 2s, start_period: 120s}
---
# debezium/kafka: variables without a prefix, and the tools in /kafka/bin.
name: debezium
x-reach: {inside: "kafka:9092", tools: /kafka/bin}
services:
  kafka:
    image: ${BARNABAS_IMAGE}
    volumes: ["data:/kafka/data"]
    environment:
      CLUSTER_ID: ZGViZXppdW0tbGlrZS0xMg
      NODE_ID: 4
      NODE_ROLE: combined
      KAFKA_CONTROLLER_QUORUM_VOTERS: 4@kafka:9093
      CREATE_TOPICS: history:1:1:compact
      LOG_LEVEL: WARN
volumes: {data: {}}
---
# Not a product: Bitnami's users between a controller and two brokers. The passwords are the tests' own.
name: cluster
x-reach:
  {inside: "kafka:9092", host: "127.0.0.1:${PORT}", login: [bob, b-secret], mechanisms: [SCRAM-SHA-512, SCRAM-SHA-256, PLAIN]}
x-variables: &variables
  KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 0@controller:9093
  KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:SASL_PLAINTEXT,HOST:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT
  KAFKA_CFG_SASL_MECHANISM_CONTROLLER_PROTOCOL: PLAIN
  KAFKA_CFG_SASL_MECHANISM_INTER_BROKER_PROTOCOL: SCRAM-SHA-256
  KAFKA_CFG_INTER_BROKER_LISTENER_NAME: INTERNAL
  KAFKA_CFG_DEFAULT_REPLICATION_FACTOR: 2
  KAFKA_CFG_MIN_INSYNC_REPLICAS: 2
  KAFKA_CFG_OFFSETS_TOPIC_REPLICATION_FACTOR: 2
  KAFKA_CFG_OFFSETS_TOPIC_NUM_PARTITIONS: 2
  KAFKA_CLIENT_USERS: alice,bob
  KAFKA_CLIENT_PASSWORDS: a-secret,b-secret
  KAFKA_INTER_BROKER_PASSWORD: i-secret, with a comma
  KAFKA_CONTROLLER_PASSWORD: c-secret
services:
  controller:
    image: ${BARNABAS_IMAGE}
    environment:
      <<: *variables
      KAFKA_CFG_NODE_ID: 0
      KAFKA_CFG_PROCESS_ROLES: controller
      KAFKA_CFG_LISTENERS: CONTROLLER://:9093
  kafka:
    image: ${BARNABAS_IMAGE}
    ports: ["127.0.0.1:${PORT}:9094"]
    environment:
      <<: *variables
      KAFKA_CFG_NODE_ID: 1
      KAFKA_CFG_PROCESS_ROLES: broker
      KAFKA_CFG_LISTENERS: INTERNAL://:9092,HOST://:9094
      KAFKA_CFG_ADVERTISED_LISTENERS: INTERNAL://kafka:9092,HOST://127.0.0.1:${PORT}
  second:
    image: ${BARNABAS_IMAGE}
    command: /opt/bitnami/scripts/kafka/run.sh
    ports: ["127.0.0.1:${PORT2}:9094"]
    environment:
      <<: *variables
      KAFKA_CFG_NODE_ID: 2
      KAFKA_CFG_PROCESS_ROLES: broker
      KAFKA_CFG_LISTENERS: INTERNAL://:9092,HOST://:9094
      KAFKA_CFG_ADVERTISED_LISTENERS: INTERNAL://second:9092,HOST://127.0.0.1:${PORT2}
