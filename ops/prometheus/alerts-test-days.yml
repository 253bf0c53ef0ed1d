# Like alerts-test.yml, for the alerts that look back a day. Evaluating them every 15 seconds would take minutes.
rule_files:
  - alerts.yml

evaluation_interval: 30m

tests:
  - name: dead letters that no running group reads fire for a day
    interval: 5m
    input_series:
      - {series: 'up{job="barnabas", instance="n1"}', values: "1x600"}
      - {series: 'kafka_topic_partition_current_offset{job="barnabas", instance="n1", topic="orders.DLT", partition="0"}', values: "7x300 62x299"}
      - {series: 'kafka_topic_partition_oldest_offset{job="barnabas", instance="n1", topic="orders.DLT", partition="0"}', values: "0x600"}
      - {series: 'kafka_topic_partition_current_offset{job="barnabas", instance="n1", topic="new-dlq", partition="0"}', values: "_x301 1x298"}
      - {series: 'kafka_topic_partition_oldest_offset{job="barnabas", instance="n1", topic="new-dlq", partition="0"}', values: "_x301 0x298"}
      - {series: 'kafka_topic_partition_current_offset{job="barnabas", instance="n1", topic="read-dlt", partition="0"}', values: "0x300 9x299"}
      - {series: 'kafka_topic_partition_oldest_offset{job="barnabas", instance="n1", topic="read-dlt", partition="0"}', values: "0x600"}
      - {series: 'kafka_topic_partition_current_offset{job="barnabas", instance="n1", topic="dlq.worked", partition="0"}', values: "0x300 9x299"}
      - {series: 'kafka_topic_partition_oldest_offset{job="barnabas", instance="n1", topic="dlq.worked", partition="0"}', values: "0x600"}
      - {series: 'kafka_topic_partition_current_offset{job="barnabas", instance="n1", topic="old-dlt", partition="0"}', values: "9x600"}
      - {series: 'kafka_topic_partition_oldest_offset{job="barnabas", instance="n1", topic="old-dlt", partition="0"}', values: "0x600"}
      - {series: 'kafka_topic_partition_current_offset{job="barnabas", instance="n1", topic="emptied-dlt", partition="0"}', values: "0x300 9x299"}
      - {series: 'kafka_topic_partition_oldest_offset{job="barnabas", instance="n1", topic="emptied-dlt", partition="0"}', values: "0x300 9x299"}
      - {series: 'kafka_topic_partition_current_offset{job="barnabas", instance="n1", topic="dlq.a-barnabas-replays", partition="0"}', values: "0x300 9x299"}
      - {series: 'kafka_topic_partition_oldest_offset{job="barnabas", instance="n1", topic="dlq.a-barnabas-replays", partition="0"}', values: "0x600"}
      - {series: 'kafka_topic_partition_current_offset{job="barnabas", instance="n1", topic="midltown", partition="0"}', values: "0x300 9x299"}
      - {series: 'kafka_topic_partition_oldest_offset{job="barnabas", instance="n1", topic="midltown", partition="0"}', values: "0x600"}
      - {series: 'kafka_consumergroup_members{job="barnabas", instance="n1", consumergroup="reader"}', values: "1x600"}
      - {series: 'kafka_consumergroup_current_offset_sum{job="barnabas", instance="n1", consumergroup="reader", topic="read-dlt"}', values: "0x600"}
      - {series: 'kafka_consumergroup_members{job="barnabas", instance="n1", consumergroup="stopped"}', values: "0x600"}
      - {series: 'kafka_consumergroup_current_offset_sum{job="barnabas", instance="n1", consumergroup="stopped", topic="orders.DLT"}', values: "0x600"}
      - {series: 'kafka_server_sharepartitionmetrics_inflightmessagecount{job="barnabas", instance="n1", group="workers", topic="dlq.worked", partition="0"}', values: "0x600"}
    alert_rule_test:
      - {eval_time: 25h, alertname: DeadLettersUnread}
      - eval_time: 27h
        alertname: DeadLettersUnread
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, topic: orders.DLT}
            exp_annotations:
              summary: "Nobody reads a dead letter topic"
              description: "orders.DLT has received up to 55 records within a day, and no running group reads it."
          - exp_labels: {severity: warning, job: barnabas, topic: new-dlq}
            exp_annotations:
              summary: "Nobody reads a dead letter topic"
              description: "new-dlq has received up to 1 records within a day, and no running group reads it."
      - {eval_time: 49h30m, alertname: DeadLettersUnread}
