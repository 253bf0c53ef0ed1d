# Compose files modelled on public ones for wurstmeister/kafka, one per document. __init__.py describes the format. That
# image supports only ZooKeeper mode.
name: create-topics
x-reach: {told: "kafka:9092", inside: "kafka:9092", topics: [orders, settings]}
services:
  zookeeper:
    image: wurstmeister/zookeeper:3.4.6
  kafka:
    image: wurstmeister/kafka:2.13-2.7.0
    depends_on: [zookeeper]
    ports: ["127.0.0.1:${PORT}:9092"]
    environment:
      KAFKA_ADVERTISED_HOST_NAME: kafka
      KAFKA_CREATE_TOPICS: "orders:3:1,settings:1:1:compact"
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
---
name: inside-and-outside
x-reach: {host: "localhost:${PORT}", inside: "kafka:9093"}
services:
  zookeeper:
    image: wurstmeister/zookeeper
  kafka:
    image: wurstmeister/kafka
    links: [zookeeper]
    ports: ["127.0.0.1:${PORT}:9092"]
    environment:
      KAFKA_ADVERTISED_LISTENERS: INSIDE://kafka:9093,OUTSIDE://localhost:${PORT}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT
      KAFKA_LISTENERS: INSIDE://0.0.0.0:9093,OUTSIDE://0.0.0.0:9092
      KAFKA_INTER_BROKER_LISTENER_NAME: INSIDE
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
---
name: host-name-of-the-machine
x-reach: {host: "127.0.0.1:${PORT}", inside: "127.0.0.1:${PORT}"}
services:
  zookeeper:
    image: wurstmeister/zookeeper
    restart: always
  kafka:
    image: wurstmeister/kafka:2.12-2.5.0
    restart: always
    ports: ["127.0.0.1:${PORT}:${PORT}"]
    environment:
      - KAFKA_ADVERTISED_HOST_NAME=127.0.0.1
      - KAFKA_ADVERTISED_PORT=${PORT}
      - KAFKA_PORT=${PORT}
      - KAFKA_ZOOKEEPER_CONNECT=zookeeper:2181
      - KAFKA_AUTO_CREATE_TOPICS_ENABLE=true
---
name: volume
x-reach: {host: "localhost:${PORT}", inside: "broker:29092"}
services:
  zoo:
    image: zookeeper:3.6
    hostname: zoo
    environment: {ZOO_MY_ID: 1, ZOO_SERVERS: "server.1=zoo:2888:3888;2181"}
  broker:
    image: wurstmeister/kafka:2.13-2.8.1
    hostname: broker
    depends_on: [zoo]
    ports: ["127.0.0.1:${PORT}:9092"]
    volumes: ["kafka:/kafka"]
    environment:
      KAFKA_BROKER_ID: 1
      KAFKA_ZOOKEEPER_CONNECT: zoo:2181
      KAFKA_LISTENERS: PLAINTEXT://:29092,EXTERNAL://:9092
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker:29092,EXTERNAL://localhost:${PORT}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,EXTERNAL:PLAINTEXT
      KAFKA_LOG_DIRS: /kafka/logs
      KAFKA_LOG_RETENTION_BYTES: 1073741824
volumes: {kafka: {}}
---
name: three-brokers
x-reach: {host: "localhost:${PORT},localhost:${PORT2}", inside: "kafka3:19092"}
services:
  zookeeper:
    image: wurstmeister/zookeeper
  kafka1:
    image: wurstmeister/kafka
    depends_on: [zookeeper]
    ports: ["127.0.0.1:${PORT}:9092"]
    environment:
      KAFKA_BROKER_ID: 1
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_LISTENERS: INSIDE://:19092,OUTSIDE://:9092
      KAFKA_ADVERTISED_LISTENERS: INSIDE://kafka1:19092,OUTSIDE://localhost:${PORT}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: INSIDE
  kafka2:
    image: wurstmeister/kafka
    depends_on: [zookeeper]
    ports: ["127.0.0.1:${PORT2}:9092"]
    environment:
      KAFKA_BROKER_ID: 2
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_LISTENERS: INSIDE://:19092,OUTSIDE://:9092
      KAFKA_ADVERTISED_LISTENERS: INSIDE://kafka2:19092,OUTSIDE://localhost:${PORT2}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: INSIDE
  kafka3:
    image: wurstmeister/kafka
    depends_on: [zookeeper]
    ports: ["127.0.0.1:${PORT3}:9092"]
    environment:
      KAFKA_BROKER_ID: 3
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_LISTENERS: INSIDE://:19092,OUTSIDE://:9092
      KAFKA_ADVERTISED_LISTENERS: INSIDE://kafka3:19092,OUTSIDE://localhost:${PORT3}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: INSIDE
---
name: commands-for-values
x-reach: {host: "localhost:${PORT}", inside: "kafka:9092"}
services:
  zookeeper:
    image: wurstmeister/zookeeper
  kafka:
    image: wurstmeister/kafka:2.13-2.6.0
    hostname: kafka
    depends_on: [zookeeper]
    ports: ["127.0.0.1:${PORT}:9094"]
    environment:
      BROKER_ID_COMMAND: "echo 101"
      HOSTNAME_COMMAND: "hostname"
      RACK_COMMAND: "echo rack-1"
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_LISTENERS: INSIDE://:9092,OUTSIDE://:9094
      KAFKA_ADVERTISED_LISTENERS: INSIDE://_{HOSTNAME_COMMAND}:9092,OUTSIDE://localhost:${PORT}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: INSIDE
---
name: health-check-and-application
x-reach: {told: "kafka:9092", inside: "kafka:9092", topics: [rides]}
services:
  zookeeper:
    image: wurstmeister/zookeeper
    healthcheck: {test: "echo ruok | nc -w 2 localhost 2181 | grep imok", interval: 5s, retries: 10}
  kafka:
    image: wurstmeister/kafka
    depends_on: {zookeeper: {condition: service_healthy}}
    ports: ["127.0.0.1:${PORT}:9092"]
    environment:
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_ZOOKEEPER_CONNECT: "zookeeper:2181"
      KAFKA_CREATE_TOPICS: "rides:1:1"
    healthcheck: {test: "kafka-topics.sh --list --bootstrap-server kafka:9092", interval: 5s, timeout: 10s, retries: 10}
  backend:
    image: example/backend
    depends_on: {kafka: {condition: service_healthy}}
    environment: {KAFKA_HOST: kafka, KAFKA_PORT: 9092}
---
name: jmx
x-reach: {host: "localhost:${PORT}", inside: "localhost:${PORT}"}
services:
  zookeeper:
    image: wurstmeister/zookeeper
  kafka:
    image: wurstmeister/kafka
    ports: ["127.0.0.1:${PORT}:${PORT}", "127.0.0.1:${PORT2}:1099"]
    environment:
      KAFKA_ADVERTISED_HOST_NAME: localhost
      KAFKA_LISTENERS: PLAINTEXT://:${PORT}
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      KAFKA_JMX_OPTS: "-Dcom.sun.management.jmxremote -Djava.rmi.server.hostname=127.0.0.1 -Dcom.sun.management.jmxremote.rmi.port=1099"
      JMX_PORT: 1099
    healthcheck: {test: "zookeeper-shell.sh zookeeper:2181 ls /brokers/ids | grep -F '[1001]'", interval: 5s, retries: 40}
---
name: start-script
x-reach: {host: "localhost:${PORT}", inside: "localhost:${PORT}"}
services:
  zookeeper:
    image: wurstmeister/zookeeper
  kafka:
    image: wurstmeister/kafka
    command: [start-kafka.sh]
    user: root
    ports: ["127.0.0.1:${PORT}:${PORT}"]
    environment:
      KAFKA_LISTENERS: PLAINTEXT://0.0.0.0:${PORT}
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://localhost:${PORT}
      KAFKA_ZOOKEEPER_CONNECT: zookeeper:2181
      CUSTOM_INIT_SCRIPT: "echo message.max.bytes=2000000 >> /opt/kafka/config/server.properties"
---
name: least
x-reach: {inside: "localhost:9092"}
services:
  zookeeper:
    image: wurstmeister/zookeeper
  kafka:
    image: wurstmeister/kafka
    ports: ["127.0.0.1:${PORT}:9092"]
    environment: {KAFKA_ZOOKEEPER_CONNECT: "zookeeper:2181"}
