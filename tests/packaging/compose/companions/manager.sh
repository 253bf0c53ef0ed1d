#!/bin/sh
# The client of tests/features/zookeeper_bridge, which works as Kafka Manager does. It reads its commands from standard input.
exec java -cp '/opt/libs:/opt/libs/*' CuratorTool "$ZK_HOSTS"
