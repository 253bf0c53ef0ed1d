# Serves a volume that MinIO has written for docker-compose.tiered.yml of Barnabas 0.6 or earlier (docs/internals/upgrade.md).
#   docker compose -f docker-compose.tiered.yml -f ops/compose/minio.yml up -d --wait --build
services:
  s3:
    # It is no longer published, but a host that has written such a volume has it.
    image: ${MINIO_IMAGE:-minio/minio:RELEASE.2025-01-20T14-49-07Z}
    entrypoint:
      - sh
      - -ec
      - |
        if [ ! -d /data/.minio.sys ]; then
          echo "MinIO has not written the volume s3, and would show an empty bucket. Leave out ops/compose/minio.yml." >&2
          exit 1
        fi
        exec minio server /data --address :9000 --console-address :9001
    healthcheck:
      test: [CMD, sh, -c, "test -d /data/.minio.sys"]
    environment:
      MINIO_ROOT_USER: ${S3_ACCESS_KEY:-barnabas}
      MINIO_ROOT_PASSWORD: ${S3_SECRET_KEY:-barnabas-example}
      MINIO_UPDATE: "off"
    ports: ["127.0.0.1:${S3_CONSOLE_PORT:-9001}:9001"]
