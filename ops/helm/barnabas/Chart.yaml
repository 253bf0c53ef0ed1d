apiVersion: v2
name: barnabas
description: A Kafka-compatible broker, as one node, three combined nodes, or brokers with dedicated controllers
type: application
version: 0.11.0-dev0
appVersion: 0.11.0-dev0
kubeVersion: ">=1.27.0-0"
keywords: [kafka, streaming]
