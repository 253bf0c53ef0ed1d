# One node with tiered storage, and an S3 server for it. docs/run/tiering.md explains the settings.
#   docker compose -f docker-compose.tiered.yml up -d --wait
#   barnabas topic create events -c remote.storage.enable=true -c segment.bytes=1048576 -c local.retention.ms=5m
# The S3 server does not sync its files, so keep local.retention.ms well above the half minute that they stay in memory.
# Console: http://localhost:9480. Schema registry: http://localhost:8481; from other containers: http://node:8081.
# Bootstrap server, from this host: localhost:9092; from other containers of the network: node:19092.
# Ports are opened on this host only.
name: barnabas-tiered

# By default, Docker lets a container's log grow until the disk is full.
x-logging: &logging
  driver: json-file
  options: {max-size: 20m, max-file: "5"}

x-image: &image
  image: ${BARNABAS_IMAGE:-barnabas}
  # A missing image is built. Without this line, Compose would first ask a public registry for that name.
  pull_policy: never
  logging: *logging
  restart: unless-stopped
  stop_grace_period: 60s
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  s3:
    image: ${S3_IMAGE:-versity/versitygw:v1.12.0}
    restart: unless-stopped
    logging: *logging
    # A folder in the data directory is a bucket, and a file is an object. MinIO has another layout, in which this server
    # would find none of the node's segments.
    entrypoint:
      - sh
      - -ec
      - |
        if [ -d /data/.minio.sys ]; then
          echo "MinIO has written the volume s3, and only MinIO can read it. Nothing was changed. To keep the data, run:" >&2
          echo "  docker compose -f docker-compose.tiered.yml -f ops/compose/minio.yml up -d --wait --build" >&2
          exit 1
        fi
        mkdir -p /data/tiered
        exec versitygw --port :9000 --health /health --keep-alive --quiet posix /data
    healthcheck:
      test: [CMD, wget, -q, -Y, "off", -O, /dev/null, "http://127.0.0.1:9000/health"]
      interval: 2s
      start_period: 30s
    environment:
      ROOT_ACCESS_KEY: ${S3_ACCESS_KEY:-barnabas}
      ROOT_SECRET_KEY: ${S3_SECRET_KEY:-barnabas-example}
    volumes: ["s3:/data"]

  # Only this service builds the image, because builds of one name fail if they end at the same moment.
  node:
    <<: *image
    build:
      context: .
      args: {PYTHON_IMAGE: "${PYTHON_IMAGE:-python:3.14-slim-trixie}"}
    # So that `up` fails if the S3 server refuses its volume.
    depends_on: {s3: {condition: service_healthy}}
    environment:
      KAFKA_LISTENERS: INTERNAL://:19092,EXTERNAL://:9092
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://node:19092,EXTERNAL://localhost:${NODE_PORT:-9092}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
      # Records are on disk before they are acknowledged. FLUSH_MESSAGES=9223372036854775807 turns that off.
      KAFKA_LOG_FLUSH_INTERVAL_MESSAGES: ${FLUSH_MESSAGES:-1}
      KAFKA_BARNABAS_TIERED_URL: s3://tiered/example?endpoint=http://s3:9000
      AWS_ACCESS_KEY_ID: ${S3_ACCESS_KEY:-barnabas}
      AWS_SECRET_ACCESS_KEY: ${S3_SECRET_KEY:-barnabas-example}
      # So that the example shows its effect in seconds; the defaults are 30 seconds and 5 minutes.
      KAFKA_REMOTE_LOG_MANAGER_TASK_INTERVAL_MS: 2000
      KAFKA_LOG_RETENTION_CHECK_INTERVAL_MS: 5000
      # The console needs no access key, because whoever reaches its port also reaches the broker.
      KAFKA_CONSOLE_HOST: 0.0.0.0
      KAFKA_CONSOLE_PORT: 9480
      KAFKA_CONSOLE_ACCESS_KEY_ENABLE: "false"
      KAFKA_GATEWAY_HOST: 0.0.0.0
      # Against DNS rebinding: the host names that are served besides those of containers. Empty serves every name.
      KAFKA_GATEWAY_ALLOWED_HOSTS: ${GATEWAY_HOSTS-localhost}
      KAFKA_GATEWAY_REGISTRY_PORT: 8081
      # For commands in this container, where the address that EXTERNAL advertises may not work.
      BARNABAS_BOOTSTRAP_SERVER: node:19092
      BARNABAS_SCHEMA_REGISTRY: http://node:8081
      # With this and BARNABAS_COMPOSE_SERVICE, `doctor` suggests commands that you can paste on the host.
      KAFKA_BARNABAS_COMPOSE_PROJECT: ${COMPOSE_PROJECT_NAME:-barnabas-tiered}
      BARNABAS_COMPOSE_SERVICE: ${COMPOSE_PROJECT_NAME:-barnabas-tiered}/node
    ports:
      - "127.0.0.1:${NODE_PORT:-9092}:9092"
      - "127.0.0.1:${REGISTRY_PORT:-8481}:8081"
      - "127.0.0.1:${CONSOLE_PORT:-9480}:9480"
    volumes: ["node:/var/lib/barnabas/data"]

  # Optional: sends a message when something is wrong (docs/run/watch.md). Set a receiver in .env, and add `--profile watch`.
  watch:
    <<: *image
    profiles: [watch]
    depends_on: [node]
    init: true
    hostname: watch
    command: [barnabas, doctor, --watch, --table]
    healthcheck: {test: [CMD, "true"]}
    environment:
      BARNABAS_BOOTSTRAP_SERVER: node:19092
      BARNABAS_WATCH_NOTIFY: ${BARNABAS_WATCH_NOTIFY:-}
      BARNABAS_WATCH_WEBHOOK: ${BARNABAS_WATCH_WEBHOOK:-}
      BARNABAS_WATCH_PING: ${BARNABAS_WATCH_PING:-}
      BARNABAS_COMPOSE_SERVICE: ${COMPOSE_PROJECT_NAME:-barnabas-tiered}/watch

volumes:
  s3: {}
  node: {}
