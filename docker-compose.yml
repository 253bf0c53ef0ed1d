# Three nodes that are one cluster, Prometheus with the alerts, and Grafana with the dashboard.
#   docker compose up -d --wait
# Bootstrap servers, from this host: localhost:9092,localhost:9093,localhost:9094; from other containers of the network:
# node1:19092,node2:19092,node3:19092. Prometheus: http://localhost:9090, Grafana: http://localhost:3000.
# Schema registry: http://localhost:8081, REST proxy: http://localhost:8082; from other containers: each node has both.
# Ports are opened on this host only, because nobody has to log in; docker-compose.secure.yml has TLS, users and rights.
# Others for all of them: see the variables below.
name: barnabas

x-node: &node
  build:
    context: .
    args: {PYTHON_IMAGE: "${PYTHON_IMAGE:-python:3.11-slim-bookworm}"}
  image: ${BARNABAS_IMAGE:-barnabas}
  restart: unless-stopped
  # Moving leadership away and closing the logs takes well under a second each; a loaded disk may need longer.
  stop_grace_period: 60s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-cluster: &cluster
  # Made by `barnabas random-uuid`: of your own for a cluster of your own. New directories are formatted for it.
  CLUSTER_ID: ${CLUSTER_ID:-TYpHgzbXQq-mH1wk3pdpmA}
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@node1:9093,2@node2:9093,3@node3:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENERS: INTERNAL://:19092,EXTERNAL://:9092,CONTROLLER://:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
  KAFKA_DEFAULT_REPLICATION_FACTOR: 3
  KAFKA_MIN_INSYNC_REPLICAS: 2
  # These cost nothing until somebody asks.
  KAFKA_GATEWAY_HOST: 0.0.0.0
  KAFKA_GATEWAY_REGISTRY_PORT: 8081
  KAFKA_GATEWAY_REST_PORT: 8082

services:
  node1:
    <<: *node
    environment:
      <<: *cluster
      KAFKA_NODE_ID: 1
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://node1:19092,EXTERNAL://localhost:${NODE1_PORT:-9092}
    ports:
      - "127.0.0.1:${NODE1_PORT:-9092}:9092"
      - "127.0.0.1:${REGISTRY_PORT:-8081}:8081"
      - "127.0.0.1:${REST_PORT:-8082}:8082"
    volumes: ["node1:/var/lib/barnabas/data"]
  node2:
    <<: *node
    environment:
      <<: *cluster
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://node2:19092,EXTERNAL://localhost:${NODE2_PORT:-9093}
    ports: ["127.0.0.1:${NODE2_PORT:-9093}:9092"]
    volumes: ["node2:/var/lib/barnabas/data"]
  node3:
    <<: *node
    environment:
      <<: *cluster
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://node3:19092,EXTERNAL://localhost:${NODE3_PORT:-9094}
    ports: ["127.0.0.1:${NODE3_PORT:-9094}:9092"]
    volumes: ["node3:/var/lib/barnabas/data"]

  prometheus:
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v3.5.0}
    restart: unless-stopped
    command: ["--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus"]
    ports: ["127.0.0.1:${PROMETHEUS_PORT:-9090}:9090"]
    volumes:
      - ./ops/compose/prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ./ops/prometheus/alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus:/prometheus
  grafana:
    image: ${GRAFANA_IMAGE:-grafana/grafana:12.1.1}
    restart: unless-stopped
    environment:
      # To look, nobody has to sign in; to change, admin has to, with the password of the variable.
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASSWORD:-admin}
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /var/lib/grafana/dashboards/barnabas.json
    ports: ["127.0.0.1:${GRAFANA_PORT:-3000}:3000"]
    volumes:
      - ./ops/compose/datasource.yml:/etc/grafana/provisioning/datasources/prometheus.yml:ro
      - ./ops/grafana/provisioning/dashboards/barnabas.yml:/etc/grafana/provisioning/dashboards/barnabas.yml:ro
      - ./ops/grafana/dashboards:/var/lib/grafana/dashboards:ro
      - grafana:/var/lib/grafana

volumes:
  node1: {}
  node2: {}
  node3: {}
  prometheus: {}
  grafana: {}
