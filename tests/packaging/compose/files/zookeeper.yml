# Compose files modelled on public ones with ZooKeeper, one per document. __init__.py describes the format.
name: confluent-least
x-reach: {host: "localhost:${PORT}", inside: "localhost:${PORT}"}
services:
  zookeeper: {image: confluentinc/cp-zookeeper:7.5.0, environment: {ZOOKEEPER_CLIENT_PORT: 2181}}
  kafka:
    image: confluentinc/cp-kafka:7.5.0
    ports: ["127.0.0.1:${PORT}:${PORT}"]
    environment:
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://localhost:${PORT}
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
---
name: confluent-other-port-and-chroot
x-reach: {inside: "kafka:9092"}
services:
  zk: {image: confluentinc/cp-zookeeper:5.5.3, environment: {ZOOKEEPER_CLIENT_PORT: 32181, ZOOKEEPER_TICK_TIME: 3000}}
  kafka:
    image: confluentinc/cp-kafka:5.5.3
    environment:
      KAFKA_BROKER_ID: 0
      KAFKA_ZOOKEEPER_CONNECT: zk:32181/apps/kafka
      KAFKA_ZOOKEEPER_CONNECTION_TIMEOUT_MS: 60000
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_INTER_BROKER_PROTOCOL_VERSION: "2.5"
      KAFKA_CONFLUENT_SUPPORT_METRICS_ENABLE: "false"
    healthcheck: {test: "kafka-topics --zookeeper zk:32181/apps/kafka --list", interval: 5s, timeout: 40s, retries: 10}
---
name: confluent-start-script
x-reach: {inside: "broker:29092", topics: [payments]}
services:
  zookeeper: {image: confluentinc/cp-zookeeper:6.2.0, environment: {ZOOKEEPER_CLIENT_PORT: 2181}}
  broker:
    image: confluentinc/cp-kafka:6.2.0
    command: bash -c "cub zk-ready zookeeper:2181 120 && exec /etc/confluent/docker/run"
    volumes: ["data:/var/lib/kafka/data"]
    environment:
      KAFKA_BROKER_ID: 1
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker:29092
      CLUSTER_ID: left-over
  setup:
    image: confluentinc/cp-kafka:6.2.0
    command: >
      bash -c "cub kafka-ready -z zookeeper:2181 1 120 &&
      kafka-topics --create --if-not-exists --zookeeper zookeeper:2181 --partitions 2 --replication-factor 1 --topic payments"
    environment: {KAFKA_BROKER_ID: ignored, KAFKA_ZOOKEEPER_CONNECT: ignored}
volumes: {data: {}}
---
name: confluent-registry
x-reach: {host: "localhost:${PORT}", inside: "broker:29092", registry: "localhost:${PORT2}"}
services:
  zookeeper: {image: confluentinc/cp-zookeeper:7.3.2, environment: {ZOOKEEPER_CLIENT_PORT: 2181}}
  broker:
    image: confluentinc/cp-kafka:7.3.2
    hostname: broker
    depends_on: [zookeeper]
    ports: ["127.0.0.1:${PORT}:${PORT}"]
    environment:
      KAFKA_BROKER_ID: 1
      KAFKA_ZOOKEEPER_CONNECT: "zookeeper:2181"
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker:29092,PLAINTEXT_HOST://localhost:${PORT}
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_JMX_PORT: 9101
  schema-registry:
    image: confluentinc/cp-schema-registry:7.3.2
    depends_on: [broker]
    ports: ["127.0.0.1:${PORT2}:8081"]
    environment:
      SCHEMA_REGISTRY_HOST_NAME: schema-registry
      SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS: broker:29092
      SCHEMA_REGISTRY_LISTENERS: http://0.0.0.0:8081
---
name: confluent-registry-by-zookeeper
x-reach: {inside: "kafka:9092", registry: "localhost:${PORT}"}
services:
  zookeeper: {image: confluentinc/cp-zookeeper:5.2.1, environment: {ZOOKEEPER_CLIENT_PORT: 2181}}
  kafka:
    image: confluentinc/cp-kafka:5.2.1
    environment: {KAFKA_ZOOKEEPER_CONNECT: "zookeeper:2181", KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://kafka:9092"}
  registry:
    image: confluentinc/cp-schema-registry:5.2.1
    ports: ["127.0.0.1:${PORT}:8081"]
    environment: {SCHEMA_REGISTRY_HOST_NAME: registry, SCHEMA_REGISTRY_KAFKASTORE_CONNECTION_URL: "zookeeper:2181"}
---
name: confluent-platform
x-reach: {inside: "kafka:9092", registry: "localhost:${PORT}", connect: "localhost:${PORT2}"}
services:
  zookeeper: {image: confluentinc/cp-zookeeper:7.0.1, environment: {ZOOKEEPER_CLIENT_PORT: 2181}}
  kafka:
    image: confluentinc/cp-kafka:7.0.1
    environment:
      KAFKA_BROKER_ID: 1
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
  registry:
    image: confluentinc/cp-schema-registry:7.0.1
    ports: ["127.0.0.1:${PORT}:8081"]
    environment: {SCHEMA_REGISTRY_HOST_NAME: registry, SCHEMA_REGISTRY_KAFKASTORE_BOOTSTRAP_SERVERS: "PLAINTEXT://kafka:9092"}
  connect:
    image: confluentinc/cp-kafka-connect:7.0.1
    depends_on: [kafka, registry]
    ports: ["127.0.0.1:${PORT2}:8083"]
    environment:
      CONNECT_BOOTSTRAP_SERVERS: kafka:9092
      CONNECT_REST_ADVERTISED_HOST_NAME: connect
      CONNECT_GROUP_ID: workers
      CONNECT_CONFIG_STORAGE_TOPIC: connect-configs
      CONNECT_OFFSET_STORAGE_TOPIC: connect-offsets
      CONNECT_STATUS_STORAGE_TOPIC: connect-status
      CONNECT_CONFIG_STORAGE_REPLICATION_FACTOR: 1
      CONNECT_OFFSET_STORAGE_REPLICATION_FACTOR: 1
      CONNECT_STATUS_STORAGE_REPLICATION_FACTOR: 1
      CONNECT_KEY_CONVERTER: org.apache.kafka.connect.storage.StringConverter
      CONNECT_VALUE_CONVERTER: org.apache.kafka.connect.json.JsonConverter
---
name: confluent-two
x-reach: {host: "localhost:${PORT},localhost:${PORT2}", inside: "kafka-2:9092"}
services:
  zookeeper: {image: confluentinc/cp-zookeeper:latest, environment: {ZOOKEEPER_CLIENT_PORT: 2181}}
  kafka-1:
    image: confluentinc/cp-kafka:7.4.4
    ports: ["127.0.0.1:${PORT}:${PORT}"]
    environment: &both
      KAFKA_BROKER_ID: 1
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-1:9092,HOST://localhost:${PORT}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 2
  kafka-2:
    image: confluentinc/cp-kafka:7.4.4
    ports: ["127.0.0.1:${PORT2}:${PORT2}"]
    environment:
      <<: *both
      KAFKA_BROKER_ID: 2
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-2:9092,HOST://localhost:${PORT2}
---
name: confluent-three-with-rights
x-reach: {inside: "kafka1:19092"}
services:
  zoo1: {image: confluentinc/cp-zookeeper:7.3.2, environment: {ZOOKEEPER_CLIENT_PORT: 2181, ZOOKEEPER_SERVER_ID: 1}}
  kafka1:
    image: confluentinc/cp-kafka:7.3.2
    environment: &all
      KAFKA_BROKER_ID: 1
      KAFKA_ZOOKEEPER_CONNECT: zoo1:2181
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka1:19092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
      KAFKA_LOG4J_LOGGERS: kafka.controller=INFO,state.change.logger=INFO
      KAFKA_AUTHORIZER_CLASS_NAME: kafka.security.authorizer.AclAuthorizer
      KAFKA_ALLOW_EVERYONE_IF_NO_ACL_FOUND: "true"
  kafka2:
    image: confluentinc/cp-kafka:7.3.2
    environment: {<<: *all, KAFKA_BROKER_ID: 2, KAFKA_ADVERTISED_LISTENERS: "INTERNAL://kafka2:19092"}
  kafka3:
    image: confluentinc/cp-kafka:7.3.2
    environment: {<<: *all, KAFKA_BROKER_ID: 3, KAFKA_ADVERTISED_LISTENERS: "INTERNAL://kafka3:19092"}
---
name: confluent-five
x-reach: {inside: "b5:9092"}
services:
  zk: {image: confluentinc/cp-zookeeper:7.6.0, environment: {ZOOKEEPER_CLIENT_PORT: 2181}}
  b1:
    image: &image confluentinc/cp-kafka:7.6.0
    environment: &all
      KAFKA_BROKER_ID: 101
      KAFKA_ZOOKEEPER_CONNECT: zk:2181
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://b1:9092
      KAFKA_DEFAULT_REPLICATION_FACTOR: 3
      KAFKA_MIN_INSYNC_REPLICAS: 2
  b2: {image: *image, environment: {<<: *all, KAFKA_BROKER_ID: 102, KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://b2:9092"}}
  b3: {image: *image, environment: {<<: *all, KAFKA_BROKER_ID: 103, KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://b3:9092"}}
  b4: {image: *image, environment: {<<: *all, KAFKA_BROKER_ID: 104, KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://b4:9092"}}
  b5: {image: *image, environment: {<<: *all, KAFKA_BROKER_ID: 105, KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://b5:9092"}}
---
name: confluent-logins-between-brokers
x-reach: {inside: "kafka1:9092"}
services:
  zookeeper: {image: confluentinc/cp-zookeeper:7.2.1, environment: {ZOOKEEPER_CLIENT_PORT: 2181}}
  kafka1:
    image: confluentinc/cp-kafka:7.2.1
    environment: &both
      KAFKA_BROKER_ID: 1
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_ZOOKEEPER_SASL_ENABLED: "false"
      KAFKA_ADVERTISED_LISTENERS: APPS://kafka1:9092,BROKERS://kafka1:9093
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: APPS:PLAINTEXT,BROKERS:SASL_PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: BROKERS
      KAFKA_SASL_ENABLED_MECHANISMS: PLAIN
      KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL: PLAIN
      KAFKA_LISTENER_NAME_BROKERS_PLAIN_SASL_JAAS_CONFIG: >-
        org.apache.kafka.common.security.plain.PlainLoginModule required
        username="broker" password="example" user_broker="example";
  kafka2:
    image: confluentinc/cp-kafka:7.2.1
    environment: {<<: *both, KAFKA_BROKER_ID: 2, KAFKA_ADVERTISED_LISTENERS: "APPS://kafka2:9092,BROKERS://kafka2:9093"}
---
name: wurstmeister-without-id
x-reach: {inside: "kafka:9092", topics: [clicks, users]}
services:
  zookeeper: {image: wurstmeister/zookeeper}
  kafka:
    image: wurstmeister/kafka
    environment:
      KAFKA_BROKER_ID: -1
      KAFKA_ADVERTISED_HOST_NAME: kafka
      KAFKA_ZOOKEEPER_CONNECT: zookeeper
      KAFKA_CREATE_TOPICS: "clicks:4:1,users:1:1:compact"
---
name: wurstmeister-scaled
x-reach: {inside: "kafka:9092", topics: [wide]}
services:
  zookeeper: {image: wurstmeister/zookeeper}
  kafka:
    image: wurstmeister/kafka:2.13-2.8.1
    deploy: {replicas: 3}
    environment:
      HOSTNAME_COMMAND: hostname -i
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_LISTENERS: PLAINTEXT://:9092
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://_{HOSTNAME_COMMAND}:9092
      KAFKA_CREATE_TOPICS: "wide:6:3"
---
name: wurstmeister-gateway-as-host
x-reach: {inside: "kafka:9092"}
services:
  zookeeper: {image: wurstmeister/zookeeper}
  kafka:
    image: wurstmeister/kafka:2.12-2.4.1
    environment:
      HOSTNAME_COMMAND: "route -n | awk '/UG[ \t]/{print $$2}'"
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_LISTENERS: INSIDE://:9092,OUTSIDE://:9094
      KAFKA_ADVERTISED_LISTENERS: INSIDE://:9092,OUTSIDE://_{HOSTNAME_COMMAND}:9094
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: INSIDE
---
name: wurstmeister-manager
x-reach: {inside: "kafka:9092", manager: manager}
services:
  zookeeper: {image: wurstmeister/zookeeper}
  kafka:
    image: wurstmeister/kafka
    environment: {KAFKA_ADVERTISED_HOST_NAME: kafka, KAFKA_ZOOKEEPER_CONNECT: "zookeeper:2181", JMX_PORT: 9999}
  manager: {image: sheepkiller/kafka-manager, environment: {ZK_HOSTS: "zookeeper:2181"}}
---
name: wurstmeister-three-and-manager
x-reach: {inside: "kafka3:9092", manager: cmak, topics: [events]}
services:
  zookeeper: {image: "zookeeper:3.8"}
  kafka1:
    image: wurstmeister/kafka
    environment: &all
      KAFKA_ADVERTISED_HOST_NAME: kafka1
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181/kafka
      KAFKA_CREATE_TOPICS: "events:3:3"
  kafka2: {image: wurstmeister/kafka, environment: {<<: *all, KAFKA_ADVERTISED_HOST_NAME: kafka2}}
  kafka3: {image: wurstmeister/kafka, environment: {<<: *all, KAFKA_ADVERTISED_HOST_NAME: kafka3}}
  cmak: {image: "hlebalbau/kafka-manager:stable", environment: {ZK_HOSTS: "zookeeper:2181/kafka"}}
---
name: wurstmeister-topics-from-another-container
x-reach: {host: "localhost:${PORT}", inside: "localhost:${PORT}", topics: [made-outside]}
services:
  zookeeper: {image: wurstmeister/zookeeper}
  kafka:
    image: wurstmeister/kafka:2.11-1.1.1
    ports: ["127.0.0.1:${PORT}:${PORT}"]
    environment:
      KAFKA_ADVERTISED_HOST_NAME: localhost
      KAFKA_PORT: ${PORT}
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
  setup:
    image: wurstmeister/kafka:2.11-1.1.1
    depends_on: [kafka]
    command: kafka-topics.sh --zookeeper zookeeper:2181 --create --topic made-outside --partitions 1 --replication-factor 1
---
name: wurstmeister-ensemble
x-reach: {inside: "kafka2:9092"}
services:
  zoo1:
    image: zookeeper:3.7
    environment: &zoo
      ZOO_MY_ID: 1
      ZOO_SERVERS: server.1=zoo1:2888:3888;2181 server.2=zoo2:2888:3888;2181 server.3=zoo3:2888:3888;2181
  zoo2: {image: "zookeeper:3.7", environment: {<<: *zoo, ZOO_MY_ID: 2}}
  zoo3: {image: "zookeeper:3.7", environment: {<<: *zoo, ZOO_MY_ID: 3}}
  kafka1:
    image: wurstmeister/kafka
    environment: &both
      KAFKA_BROKER_ID: 1
      KAFKA_ADVERTISED_HOST_NAME: kafka1
      KAFKA_ZOOKEEPER_CONNECT: zoo1:2181,zoo2:2181,zoo3:2181/kafka
  kafka2: {image: wurstmeister/kafka, environment: {<<: *both, KAFKA_BROKER_ID: 2, KAFKA_ADVERTISED_HOST_NAME: kafka2}}
---
name: wurstmeister-four-by-command
x-reach: {inside: "kafka-4:9092"}
services:
  zookeeper: {image: wurstmeister/zookeeper}
  kafka-1: &broker
    image: wurstmeister/kafka
    hostname: kafka-1
    environment:
      BROKER_ID_COMMAND: "hostname | cut -d- -f2"
      HOSTNAME_COMMAND: hostname
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
  kafka-2: {<<: *broker, hostname: kafka-2}
  kafka-3: {<<: *broker, hostname: kafka-3}
  kafka-4: {<<: *broker, hostname: kafka-4}
---
name: wurstmeister-two-clusters
x-reach: {inside: "east:9092"}
services:
  zookeeper: {image: wurstmeister/zookeeper}
  east:
    image: wurstmeister/kafka
    environment: {KAFKA_BROKER_ID: 1, KAFKA_ADVERTISED_HOST_NAME: east, KAFKA_ZOOKEEPER_CONNECT: "zookeeper:2181/east"}
  west:
    image: wurstmeister/kafka
    environment: {KAFKA_BROKER_ID: 1, KAFKA_ADVERTISED_HOST_NAME: west, KAFKA_ZOOKEEPER_CONNECT: "zookeeper:2181/west"}
---
name: bitnami-least
x-reach: {inside: "kafka:9092"}
services:
  zookeeper: {image: "bitnami/zookeeper:3.8", environment: [ALLOW_ANONYMOUS_LOGIN=yes]}
  kafka:
    image: bitnami/kafka:3.1
    volumes: ["kafka:/bitnami"]
    environment: [KAFKA_CFG_ZOOKEEPER_CONNECT=zookeeper:2181, ALLOW_PLAINTEXT_LISTENER=yes]
volumes: {kafka: {}}
---
name: bitnami-three-without-ids
x-reach: {inside: "kafka-c:9092"}
services:
  zookeeper: {image: "bitnami/zookeeper:3.8", environment: [ALLOW_ANONYMOUS_LOGIN=yes]}
  kafka-a: &broker
    image: bitnami/kafka:2
    environment: [KAFKA_CFG_ZOOKEEPER_CONNECT=zookeeper:2181, ALLOW_PLAINTEXT_LISTENER=yes]
  kafka-b: *broker
  kafka-c: *broker
---
name: bitnami-kraft-switched-off
x-reach: {host: "127.0.0.1:${PORT}", inside: "kafka:9092"}
services:
  zookeeper: {image: "bitnami/zookeeper:3.8", environment: [ALLOW_ANONYMOUS_LOGIN=yes]}
  kafka:
    image: bitnami/kafka:3.4
    ports: ["127.0.0.1:${PORT}:9094"]
    command: [/opt/bitnami/scripts/kafka/run.sh]
    environment:
      - KAFKA_ENABLE_KRAFT=no
      - KAFKA_BROKER_ID=1
      - KAFKA_CFG_ZOOKEEPER_CONNECT=zookeeper:2181
      - KAFKA_CFG_LISTENERS=EXTERNAL://:9094,INTERNAL://:9092
      - KAFKA_CFG_ADVERTISED_LISTENERS=EXTERNAL://127.0.0.1:${PORT},INTERNAL://kafka:9092
      - KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=EXTERNAL:PLAINTEXT,INTERNAL:PLAINTEXT
      - ALLOW_PLAINTEXT_LISTENER=yes
---
name: bitnami-login-to-zookeeper
x-reach: {inside: "kafka:9092"}
services:
  zookeeper:
    image: bitnami/zookeeper:3.7
    environment: {ZOO_ENABLE_AUTH: "yes", ZOO_SERVER_USERS: kafka, ZOO_SERVER_PASSWORDS: example}
  kafka:
    image: bitnami/kafka:2.8.1
    environment:
      KAFKA_CFG_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_CFG_ZOOKEEPER_SET_ACL: "true"
      KAFKA_ZOOKEEPER_PROTOCOL: SASL
      KAFKA_ZOOKEEPER_USER: kafka
      KAFKA_ZOOKEEPER_PASSWORD: example
      ALLOW_PLAINTEXT_LISTENER: "yes"
---
name: bitnami-health-and-application
x-reach: {inside: "kafka:9092"}
services:
  zookeeper:
    image: bitnami/zookeeper:3.6
    environment: [ALLOW_ANONYMOUS_LOGIN=yes]
    healthcheck: {test: "nc -z localhost 2181", interval: 3s, retries: 40}
  kafka:
    image: bitnami/kafka:2.7.0
    depends_on: {zookeeper: {condition: service_healthy}}
    environment:
      - KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181
      - KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://kafka:9092
      - ALLOW_PLAINTEXT_LISTENER=yes
    healthcheck: {test: [CMD, kafka-topics.sh, --list, --zookeeper, "zookeeper:2181"], interval: 5s, timeout: 40s, retries: 9}
  shop: {image: example/shop, depends_on: {kafka: {condition: service_healthy}}}
---
name: bitnami-two-and-connect
x-reach: {inside: "kafka-1:9092", connect: "localhost:${PORT}"}
services:
  zookeeper: {image: "bitnami/zookeeper:3.9", environment: [ALLOW_ANONYMOUS_LOGIN=yes]}
  kafka-0:
    image: bitnami/kafka:3.3
    environment: &both {KAFKA_CFG_BROKER_ID: 0, KAFKA_CFG_ZOOKEEPER_CONNECT: "zookeeper:2181", ALLOW_PLAINTEXT_LISTENER: "yes"}
  kafka-1: {image: "bitnami/kafka:3.3", environment: {<<: *both, KAFKA_CFG_BROKER_ID: 1}}
  connect:
    image: confluentinc/cp-kafka-connect:7.3.0
    depends_on: {kafka-0: {condition: service_healthy}, kafka-1: {condition: service_healthy}}
    ports: ["127.0.0.1:${PORT}:8083"]
    environment:
      CONNECT_BOOTSTRAP_SERVERS: kafka-0:9092,kafka-1:9092
      CONNECT_GROUP_ID: workers
      CONNECT_CONFIG_STORAGE_TOPIC: _configs
      CONNECT_OFFSET_STORAGE_TOPIC: _offsets
      CONNECT_STATUS_STORAGE_TOPIC: _status
      CONNECT_CONFIG_STORAGE_REPLICATION_FACTOR: 2
      CONNECT_OFFSET_STORAGE_REPLICATION_FACTOR: 2
      CONNECT_STATUS_STORAGE_REPLICATION_FACTOR: 2
      CONNECT_KEY_CONVERTER: org.apache.kafka.connect.json.JsonConverter
      CONNECT_VALUE_CONVERTER: org.apache.kafka.connect.json.JsonConverter
---
name: bitnami-one-after-the-other
x-reach: {inside: "third:9092"}
services:
  zookeeper: {image: "bitnami/zookeeper:3.8", environment: [ALLOW_ANONYMOUS_LOGIN=yes]}
  first: &broker
    image: bitnami/kafka:3.2
    environment: [KAFKA_CFG_ZOOKEEPER_CONNECT=zookeeper:2181, ALLOW_PLAINTEXT_LISTENER=yes]
  second: {<<: *broker, depends_on: {first: {condition: service_healthy}}}
  third: {<<: *broker, depends_on: {second: {condition: service_healthy}}}
---
name: apache-single
x-reach: {host: "localhost:${PORT}", inside: "kafka:19092"}
services:
  zookeeper: {image: "zookeeper:3.9"}
  kafka:
    image: apache/kafka:3.7.0
    ports: ["127.0.0.1:${PORT}:9092"]
    read_only: true
    environment:
      KAFKA_BROKER_ID: 1
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_LISTENERS: PLAINTEXT://:19092,HOST://:9092
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:19092,HOST://localhost:${PORT}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT
---
name: apache-own-file
x-reach: {inside: "kafka:9092"}
services:
  zookeeper: {image: "zookeeper:3.8"}
  kafka:
    image: apache/kafka:3.8.0
    command:
      - sh
      - -c
      - |
        printf 'broker.id=0\nlog.dirs=/tmp/kafka-logs\nzookeeper.connect=localhost:2181\n' > /tmp/server.properties
        exec /opt/kafka/bin/kafka-server-start.sh /tmp/server.properties --override zookeeper.connect=zookeeper:2181 \
          --override advertised.listeners=PLAINTEXT://kafka:9092
---
name: apache-three-in-two-networks
x-reach: {inside: "kafka-1:9092"}
services:
  zookeeper: {image: "zookeeper:3.9", networks: [back]}
  kafka-1: &broker
    image: apache/kafka:3.9.0
    networks: [front, back]
    environment: &all
      KAFKA_NODE_ID: 1
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-1:9092
  kafka-2: {<<: *broker, environment: {<<: *all, KAFKA_NODE_ID: 2, KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://kafka-2:9092"}}
  kafka-3: {<<: *broker, environment: {<<: *all, KAFKA_NODE_ID: 3, KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://kafka-3:9092"}}
networks: {front: {}, back: {}}
---
name: apache-two-and-manager
x-reach: {inside: "kafka-a:9092", manager: manager, registry: "localhost:${PORT}"}
services:
  zookeeper: {image: "zookeeper:3.8"}
  kafka-a:
    image: apache/kafka:3.7.1
    environment: {KAFKA_ZOOKEEPER_CONNECT: "zookeeper:2181", KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://kafka-a:9092"}
  kafka-b:
    image: apache/kafka:3.7.1
    environment: {KAFKA_ZOOKEEPER_CONNECT: "zookeeper:2181", KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://kafka-b:9092"}
  manager: {image: kafkamanager/kafka-manager, environment: {ZK_HOSTS: "zookeeper:2181"}}
  registry:
    image: confluentinc/cp-schema-registry:5.5.0
    ports: ["127.0.0.1:${PORT}:8081"]
    environment: {SCHEMA_REGISTRY_HOST_NAME: registry, SCHEMA_REGISTRY_KAFKASTORE_CONNECTION_URL: "zookeeper:2181"}
