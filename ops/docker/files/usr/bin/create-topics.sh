#!/bin/sh
# In wurstmeister/kafka this creates the topics of KAFKA_CREATE_TOPICS.
echo "create-topics.sh: nothing to do, the node itself creates the topics of KAFKA_CREATE_TOPICS when it starts"
