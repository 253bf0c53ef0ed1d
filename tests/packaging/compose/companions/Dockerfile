# Java programs that compose files start beside Kafka; __init__.py puts their jars into the context.
ARG PYTHON_IMAGE=python:3.14-slim-trixie
FROM ${PYTHON_IMAGE} AS java
RUN mkdir -p /usr/share/man/man1 && apt-get update \
    && apt-get install -y --no-install-recommends default-jre-headless netcat-openbsd curl \
    && rm -rf /var/lib/apt/lists/* /var/cache/apt/*
ENV JAVA_TOOL_OPTIONS="-XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Xmx256m"

FROM java AS zookeeper
COPY zookeeper /opt/libs
COPY zookeeper.sh /
CMD ["sh", "/zookeeper.sh"]

FROM java AS connect
COPY connect /opt/libs
COPY connect.py /
CMD ["python3", "/connect.py"]

FROM java AS manager
COPY manager /opt/libs
COPY manager.sh /usr/local/bin/manager
CMD ["sleep", "infinity"]
