# A secured cluster of three nodes: TLS everywhere, users with passwords, and rights for each.
#   docker compose -f docker-compose.secure.yml up -d --wait
# Certificates and passwords are made at the first start, and are nowhere but in its volumes. There is one user, `app`,
# who may do everything with topics and groups whose names begin with `app`. What its programs need:
#   docker compose -f docker-compose.secure.yml cp tools:/etc/kafka/secrets/clients .
# Bootstrap servers, from this host: localhost:9092,localhost:9093,localhost:9094. docs/security.md tells the rest.
name: barnabas-secure

x-image: &image
  build:
    context: .
    args: {PYTHON_IMAGE: "${PYTHON_IMAGE:-python:3.11-slim-bookworm}"}
  image: ${BARNABAS_IMAGE:-barnabas}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *image
  restart: unless-stopped
  stop_grace_period: 60s
  depends_on:
    certificates: {condition: service_completed_successfully}

x-cluster: &cluster
  # Made by `barnabas random-uuid`: of your own for a cluster of your own. New directories are formatted for it.
  CLUSTER_ID: ${CLUSTER_ID:-b9JTFYFnRkyfbPFYNZyhAQ}
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@node1:9093,2@node2:9093,3@node3:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_INTER_BROKER_LISTENER_NAME: BROKERS
  KAFKA_LISTENERS: CLIENTS://:9092,BROKERS://:19092,CONTROLLER://:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CLIENTS:SASL_SSL,BROKERS:SSL,CONTROLLER:SSL
  KAFKA_SSL_KEYSTORE_TYPE: PEM
  KAFKA_SSL_TRUSTSTORE_TYPE: PEM
  KAFKA_SSL_TRUSTSTORE_LOCATION: /etc/kafka/secrets/ca.pem
  # Nodes, and whoever administers the cluster, come with certificates; clients with passwords.
  KAFKA_LISTENER_NAME_BROKERS_SSL_CLIENT_AUTH: required
  KAFKA_LISTENER_NAME_CONTROLLER_SSL_CLIENT_AUTH: required
  KAFKA_SSL_PRINCIPAL_MAPPING_RULES: RULE:^CN=([^,]+)$$/$$1/,DEFAULT
  KAFKA_SASL_ENABLED_MECHANISMS: SCRAM-SHA-512
  KAFKA_AUTHORIZER_CLASS_NAME: org.apache.kafka.metadata.authorizer.StandardAuthorizer
  KAFKA_SUPER_USERS: User:node1;User:node2;User:node3;User:admin
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_MIN_INSYNC_REPLICAS: 2
  # The nodes report healthy only once the user and its ACLs exist.
  KAFKA_BARNABAS_APPLY_FILE: /cluster.yaml

services:
  certificates:
    <<: *image
    command:
      - sh
      - -c
      - >-
        sh /certificates.sh /etc/kafka/secrets node1=node1,localhost node2=node2,localhost node3=node3,localhost admin
        && sh /secrets.sh /etc/kafka/secrets app
    environment: {AUTHORITY: /var/lib/barnabas/data}
    healthcheck: {disable: true}
    volumes:
      - ./ops/certificates.sh:/certificates.sh:ro
      - ./ops/compose/secrets.sh:/secrets.sh:ro
      - secrets:/etc/kafka/secrets
      - authority:/var/lib/barnabas/data

  node1:
    <<: *node
    environment:
      <<: *cluster
      KAFKA_NODE_ID: 1
      KAFKA_SSL_KEYSTORE_LOCATION: /etc/kafka/secrets/node1.pem
      KAFKA_ADVERTISED_LISTENERS: CLIENTS://localhost:${NODE1_PORT:-9092},BROKERS://node1:19092
    ports: ["127.0.0.1:${NODE1_PORT:-9092}:9092"]
    volumes: ["node1:/var/lib/barnabas/data", "secrets:/etc/kafka/secrets:ro", "./ops/compose/cluster.yaml:/cluster.yaml:ro"]
  node2:
    <<: *node
    environment:
      <<: *cluster
      KAFKA_NODE_ID: 2
      KAFKA_SSL_KEYSTORE_LOCATION: /etc/kafka/secrets/node2.pem
      KAFKA_ADVERTISED_LISTENERS: CLIENTS://localhost:${NODE2_PORT:-9093},BROKERS://node2:19092
    ports: ["127.0.0.1:${NODE2_PORT:-9093}:9092"]
    volumes: ["node2:/var/lib/barnabas/data", "secrets:/etc/kafka/secrets:ro", "./ops/compose/cluster.yaml:/cluster.yaml:ro"]
  node3:
    <<: *node
    environment:
      <<: *cluster
      KAFKA_NODE_ID: 3
      KAFKA_SSL_KEYSTORE_LOCATION: /etc/kafka/secrets/node3.pem
      KAFKA_ADVERTISED_LISTENERS: CLIENTS://localhost:${NODE3_PORT:-9094},BROKERS://node3:19092
    ports: ["127.0.0.1:${NODE3_PORT:-9094}:9092"]
    volumes: ["node3:/var/lib/barnabas/data", "secrets:/etc/kafka/secrets:ro", "./ops/compose/cluster.yaml:/cluster.yaml:ro"]

  # Run administrative commands here, with admin.properties:
  #   docker compose -f docker-compose.secure.yml exec tools kafka-topics --bootstrap-server node1:19092 \
  #     --command-config /etc/kafka/secrets/admin.properties --create --topic app.orders --partitions 3
  tools:
    <<: *image
    restart: unless-stopped
    init: true
    command: [sleep, infinity]
    environment: {BOOTSTRAP_SERVERS: "node1:19092,node2:19092,node3:19092"}
    healthcheck: {test: [CMD, "true"], interval: 1s}
    tmpfs: [/tmp]
    volumes: ["secrets:/etc/kafka/secrets"]
    depends_on:
      node1: {condition: service_healthy}
      node2: {condition: service_healthy}
      node3: {condition: service_healthy}

volumes:
  authority: {}
  secrets: {}
  node1: {}
  node2: {}
  node3: {}
