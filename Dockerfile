# The Barnabas image: `docker build -t barnabas .` It replaces apache/kafka, confluentinc/cp-kafka, bitnami/kafka,
# debezium/kafka and wurstmeister/kafka: see docs/start/containers.md. Data is in /var/lib/barnabas/data, unless a setting or a
# mount selects another directory. It runs unprivileged, also on a read-only root. Docker's Pythons are built with
# profile-guided optimization, which saves a sixth of a node's CPU time.
ARG PYTHON_IMAGE=python:3.14-slim-trixie

FROM ${PYTHON_IMAGE} AS build
# For the C extension in protocol/native. An image with Debian's Python also needs Debian's Python headers.
RUN apt-get update \
    && if [ "$(python3 -c 'import sys; print(sys.base_prefix)')" = /usr ]; then headers=libpython3-dev; fi \
    && apt-get install -y --no-install-recommends gcc libc6-dev ${headers:-} \
    && rm -rf /var/lib/apt/lists/* /var/cache/apt/*
RUN python3 -m venv --without-pip /opt/barnabas
# The dependencies have their own layer, so that a code change does not rebuild them.
COPY ops/docker/requirements.txt /
RUN python3 -m pip --python /opt/barnabas/bin/python3 install --no-cache-dir --no-warn-script-location --require-hashes -r /requirements.txt
COPY . /src
RUN python3 -m pip --python /opt/barnabas/bin/python3 install --no-cache-dir --no-warn-script-location --no-deps /src \
    && python3 -m pip --python /opt/barnabas/bin/python3 check

FROM ${PYTHON_IMAGE}
# entrypoint.sh starts tini. Health checks and HOSTNAME_COMMAND of compose files call the others.
RUN apt-get update \
    && apt-get install -y --no-install-recommends curl net-tools netcat-openbsd procps tini \
    && rm -rf /var/lib/apt/lists/* /var/cache/apt/*
# Group 0 may write wherever the node does, for clusters that give every container a user of its own. Anyone may
# write to the data directories, because a tmpfs there belongs to root and takes their mode. Files for apache/kafka
# and cp-kafka name the same user and group appuser.
RUN useradd --uid 1000 --user-group --no-create-home --home-dir /var/lib/barnabas --shell /bin/bash barnabas \
    && groupadd --non-unique --gid 1000 appuser \
    && useradd --non-unique --uid 1000 --gid 1000 --no-create-home --home-dir /var/lib/barnabas --shell /bin/bash appuser \
    && install -d -o barnabas -g 0 -m 775 /var/lib/barnabas /bitnami/kafka/config /mnt/shared /mnt/shared/config \
    && install -d -o barnabas -g 0 -m 777 /var/lib/barnabas/data /var/lib/kafka /var/lib/kafka/data /bitnami /bitnami/kafka \
        /bitnami/kafka/data /kafka /kafka/data /tmp/kafka-logs /tmp/kraft-combined-logs /var/lib/barnabas-nodes
COPY --from=build /opt/barnabas /opt/barnabas
COPY ops/docker/entrypoint.sh ops/docker/ready.py /opt/barnabas/docker/
COPY ops/docker/files /
COPY LICENSE NOTICE /usr/share/doc/barnabas/
RUN sh /opt/barnabas/docker/link-commands.sh
# Metrics and health checks listen for other containers. They stay private unless the port is published.
ENV PATH=/opt/barnabas/bin:$PATH KAFKA_METRICS_HOST=0.0.0.0 KAFKA_HOME=/opt/kafka BARNABAS_CONTAINER=yes
USER barnabas
WORKDIR /var/lib/barnabas
VOLUME /var/lib/barnabas/data
EXPOSE 9092 9404
HEALTHCHECK --interval=5s --timeout=4s --start-period=60s --retries=3 CMD ["python3", "-IS", "/opt/barnabas/docker/ready.py"]
ENTRYPOINT ["sh", "/opt/barnabas/docker/entrypoint.sh"]
CMD ["/etc/kafka/docker/run"]
