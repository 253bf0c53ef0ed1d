# Checks that each alert is silent on a healthy cluster and fires on its fault. `promtool test rules` runs it.
rule_files:
  - alerts.yml

evaluation_interval: 15s

tests:
  - name: all is well, and then nothing is
    interval: 1m
    input_series:
      - {series: 'up{job="barnabas", instance="n1"}', values: "1x20 0x20"}
      - {series: 'kafka_server_kafkaserver_brokerstate{job="barnabas", instance="n1"}', values: "3x20 2x20"}
      - {series: 'kafka_server_replicamanager_underreplicatedpartitions{job="barnabas", instance="n1"}', values: "0x20 2x20"}
      - {series: 'kafka_server_replicamanager_underreplicatedpartitions{job="barnabas", instance="n2"}', values: "0x20 3x20"}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="barnabas", instance="n1"}', values: "1x20 0x20"}
      - {series: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="barnabas", instance="n1"}', values: "0x20 3x20"}
      - {series: 'kafka_server_replicamanager_underminisrpartitioncount{job="barnabas", instance="n1"}', values: "0x20 1x20"}
      - {series: 'kafka_log_logmanager_offlinelogdirectorycount{job="barnabas", instance="n1"}', values: "0x20 1x20"}
      - {series: 'kafka_log_logcleanermanager_uncleanable_partitions_count{job="barnabas", instance="n1", logDirectory="/data"}', values: "0x20 2x20"}
      - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{job="barnabas", instance="n1"}', values: "0x20 1x20"}
      - {series: 'barnabas_log_directory_size_bytes{job="barnabas", instance="n1", logDirectory="/data"}', values: "100x40"}
      - {series: 'barnabas_log_directory_available_bytes{job="barnabas", instance="n1", logDirectory="/data"}', values: "50x20 10x20"}
      - {series: 'barnabas_build_info{job="barnabas", instance="n1"}', values: "1x40"}
      - {series: 'process_max_fds{job="barnabas", instance="n1"}', values: "1000x40"}
      - {series: 'process_open_fds{job="barnabas", instance="n1"}', values: "100x20 900x20"}
      - {series: 'barnabas_event_loop_lag_seconds_bucket{job="barnabas", instance="n1", le="0.01"}', values: "0+240x20 4800x20"}
      - {series: 'barnabas_event_loop_lag_seconds_bucket{job="barnabas", instance="n1", le="1"}', values: "0+240x40"}
      - {series: 'barnabas_event_loop_lag_seconds_bucket{job="barnabas", instance="n1", le="+Inf"}', values: "0+240x40"}
      - {series: 'barnabas_request_exceptions_total{job="barnabas", instance="n1", request="Fetch"}', values: "0x20 1x20"}
      - {series: 'barnabas_backup_age_seconds{job="barnabas", instance="n1"}', values: "5x20 600x20"}
      - {series: 'barnabas_backup_state{job="barnabas", instance="n1", state="fenced"}', values: "0x20 1x20"}
      - {series: 'barnabas_backup_state{job="barnabas", instance="n1", state="damaged"}', values: "0x20 1x20"}
      - {series: 'barnabas_backup_proven_age_seconds{job="barnabas", instance="n1"}', values: "600x20 14400x20"}
      - {series: 'barnabas_metrics_dropped_samples{job="barnabas", instance="n1"}', values: "0x20 7x20"}
      - {series: 'kafka_consumergroup_lag{job="barnabas", instance="n1", consumergroup="g", topic="t", partition="0"}', values: "10x20 2000x20"}
      - {series: 'barnabas_share_group_lag{job="barnabas", instance="n1", group="g", topic="t", partition="0"}', values: "10x20 2000x20"}
      - {series: 'kafka_topic_partition_current_offset{job="barnabas", instance="n1", topic="t", partition="0"}', values: "0+5x20 100x20"}
      - {series: 'kafka_topic_partition_current_offset{job="barnabas", instance="n1", topic="__consumer_offsets", partition="0"}', values: "3x40"}
    alert_rule_test:
      - {eval_time: 19m, alertname: ScrapeProblem}
      - eval_time: 36m
        alertname: ScrapeProblem
        exp_alerts:
          - exp_labels: {severity: major, job: barnabas, instance: "n1"}
            exp_annotations:
              summary: "Metrics of n1 cannot be read"
              description: "Prometheus has not reached n1 for three minutes."
      - {eval_time: 19m, alertname: BrokerNotRunning}
      - eval_time: 36m
        alertname: BrokerNotRunning
        exp_alerts:
          - exp_labels: {severity: major, job: barnabas, instance: "n1"}
            exp_annotations:
              summary: "Broker n1 does not serve"
              description: "Its state is 2 (1 starting, 2 recovering, 6 and 7 stopping) for five minutes."
      - {eval_time: 19m, alertname: UnderReplicatedPartitions}
      - eval_time: 36m
        alertname: UnderReplicatedPartitions
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas}
            exp_annotations:
              summary: "Partitions have replicas out of sync"
              description: "5 partitions have replicas out of sync. `barnabas doctor` says which, and why."
      - {eval_time: 19m, alertname: AbnormalControllerState}
      - eval_time: 36m
        alertname: AbnormalControllerState
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas}
            exp_annotations:
              summary: "There is not exactly one active controller"
              description: "There are 0 active controllers."
      - {eval_time: 19m, alertname: OfflinePartitions}
      - eval_time: 36m
        alertname: OfflinePartitions
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas}
            exp_annotations:
              summary: "Partitions have no leader"
              description: "3 partitions have no leader: they can be neither written nor read."
      - {eval_time: 19m, alertname: UnderMinIsrPartitionCount}
      - eval_time: 36m
        alertname: UnderMinIsrPartitionCount
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas}
            exp_annotations:
              summary: "Partitions have too few in-sync replicas to be written to"
              description: "1 partitions have fewer than min.insync.replicas."
      - {eval_time: 19m, alertname: OfflineLogDirectoryCount}
      - eval_time: 36m
        alertname: OfflineLogDirectoryCount
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, instance: "n1"}
            exp_annotations:
              summary: "Log directories have failed"
              description: "1 log directories of n1 are offline."
      - {eval_time: 19m, alertname: KafkaRunningOutOfSpace}
      - eval_time: 36m
        alertname: KafkaRunningOutOfSpace
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, instance: "n1", logDirectory: "/data"}
            exp_annotations:
              summary: "n1 is running out of disk space"
              description: "10% of the disk of /data are free."
      - {eval_time: 19m, alertname: OpenFilesNearLimit}
      - eval_time: 36m
        alertname: OpenFilesNearLimit
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, instance: "n1"}
            exp_annotations:
              summary: "n1 is running out of file descriptors"
              description: "90% of its file descriptors are in use."
      - {eval_time: 19m, alertname: EventLoopLag}
      - eval_time: 36m
        alertname: EventLoopLag
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, instance: "n1"}
            exp_annotations:
              summary: "n1 is overloaded"
              description: "One in a hundred times, work waits 990.1ms for the event loop."
      - {eval_time: 19m, alertname: RequestExceptions}
      - eval_time: 22m
        alertname: RequestExceptions
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, request: "Fetch"}
            exp_annotations:
              summary: "Fetch requests fail by a mistake of the broker"
              description: "The log of the node has a traceback; please report it."
      - {eval_time: 19m, alertname: UncleanablePartitions}
      - eval_time: 36m
        alertname: UncleanablePartitions
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, instance: "n1", logDirectory: "/data"}
            exp_annotations:
              summary: "Logs cannot be compacted"
              description: "2 logs in /data of n1 only grow; its log says why."
      - {eval_time: 19m, alertname: UncleanLeaderElection}
      - eval_time: 22m
        alertname: UncleanLeaderElection
        exp_alerts:
          - exp_labels: {severity: major, job: barnabas}
            exp_annotations:
              summary: "A replica that was not in sync became leader"
              description: "Acknowledged records may be lost."
      - {eval_time: 19m, alertname: BackupTooOld}
      - eval_time: 36m
        alertname: BackupTooOld
        exp_alerts:
          - exp_labels: {severity: critical, job: barnabas}
            exp_annotations:
              summary: "The backup is out of date"
              description: "A restore would lose the last 10m 0s; `barnabas doctor` names the reason."
      - {eval_time: 19m, alertname: BackupRefused}
      - eval_time: 36m
        alertname: BackupRefused
        exp_alerts:
          - exp_labels: {severity: critical, job: barnabas, state: fenced}
            exp_annotations:
              summary: "The cluster makes no backup"
              description: "The backup is fenced, and will not recover by itself; `barnabas doctor` names the reason."
      - {eval_time: 19m, alertname: BackupDamaged}
      - eval_time: 36m
        alertname: BackupDamaged
        exp_alerts:
          - exp_labels: {severity: critical, job: barnabas, state: damaged}
            exp_annotations:
              summary: "The backup is damaged"
              description: "The cluster has not been able to repair it yet; `barnabas doctor` names the damage."
      - {eval_time: 19m, alertname: BackupNotProven}
      - eval_time: 36m
        alertname: BackupNotProven
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas}
            exp_annotations:
              summary: "The backup is not known to be restorable"
              description: "No check has succeeded for 4h 0m 0s; see `barnabas doctor`."
      - {eval_time: 19m, alertname: MetricsDropped}
      - eval_time: 36m
        alertname: MetricsDropped
        exp_alerts:
          - exp_labels: {severity: info, job: barnabas}
            exp_annotations:
              summary: "Metrics are incomplete"
              description: "7 series of partitions or groups had no room on the page of a node."
      - {eval_time: 19m, alertname: TooLargeConsumerGroupLag}
      - eval_time: 36m
        alertname: TooLargeConsumerGroupLag
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, consumergroup: "g", topic: "t"}
            exp_annotations:
              summary: "A consumer group falls behind"
              description: "Group g is 2000 records behind in a partition of t."
      - {eval_time: 19m, alertname: TooLargeShareGroupLag}
      - eval_time: 36m
        alertname: TooLargeShareGroupLag
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, group: "g", topic: "t"}
            exp_annotations:
              summary: "A queue falls behind"
              description: "Share group g has 2000 records left in a partition of t."
      - {eval_time: 19m, alertname: NoMessageForTooLong}
      - eval_time: 36m
        alertname: NoMessageForTooLong
        exp_alerts:
          - exp_labels: {severity: info, job: barnabas, topic: "t"}
            exp_annotations:
              summary: "Nothing is written to a topic"
              description: "Nothing was written to t for 10 minutes."

  - name: "tiered storage: an outage of the store"
    interval: 1m
    input_series:
      - {series: 'barnabas_tiered_copy_stalled_seconds{job="barnabas", instance="n1", topic="t"}', values: "0+60x40"}
      - {series: 'barnabas_tiered_copy_stalled_seconds{job="barnabas", instance="n1"}', values: "0+60x40"}
      - {series: 'kafka_server_brokertopicmetrics_remotefetcherrors_total{job="barnabas", instance="n1", topic="t"}', values: "0+5x40"}
    alert_rule_test:
      - {eval_time: 14m, alertname: TieredCopyStalled}
      - eval_time: 20m
        alertname: TieredCopyStalled
        exp_alerts:
          - exp_labels: {severity: critical, job: barnabas, topic: "t"}
            exp_annotations:
              summary: "Segments of t are not copied to remote storage"
              description: "They stay on the disk, which will fill up; `barnabas doctor` and the leader's log name the reason."
      - {eval_time: 5m, alertname: TieredReadErrors}
      - eval_time: 20m
        alertname: TieredReadErrors
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, topic: "t"}
            exp_annotations:
              summary: "Remote segments of t cannot be read"
              description: "Consumers of old records are waiting; the leader's log names the reason."

  - name: "a safeguard stays active"
    interval: 1m
    input_series:
      - {series: 'barnabas_safeguards_active{job="barnabas", instance="n1", reason="setting-unusable"}', values: "1x20"}
      - {series: 'barnabas_safeguards_active{job="barnabas", instance="n2", reason="setting-unusable"}', values: "0x20"}
    alert_rule_test:
      - {eval_time: 14m, alertname: DataSafeguardActive}
      - eval_time: 20m
        alertname: DataSafeguardActive
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, reason: setting-unusable}
            exp_annotations:
              summary: "A broker keeps data because it is in doubt"
              description: "The safeguard setting-unusable is active; `barnabas doctor` names the command that resolves it."

  - name: "a node of three is gone: each fault is one alert, and another cluster is well"
    interval: 1m
    input_series:
      - {series: 'up{job="barnabas", cluster="a", instance="n1"}', values: "1x20"}
      - {series: 'up{job="barnabas", cluster="a", instance="n2"}', values: "1x20"}
      - {series: 'up{job="barnabas", cluster="a", instance="n3"}', values: "0x20"}
      - {series: 'kafka_server_replicamanager_underreplicatedpartitions{job="barnabas", cluster="a", instance="n1"}', values: "27x20"}
      - {series: 'kafka_server_replicamanager_underreplicatedpartitions{job="barnabas", cluster="a", instance="n2"}', values: "26x20"}
      - {series: 'kafka_server_replicamanager_underminisrpartitioncount{job="barnabas", cluster="a", instance="n1"}', values: "2x20"}
      - {series: 'kafka_server_replicamanager_underminisrpartitioncount{job="barnabas", cluster="a", instance="n2"}', values: "1x20"}
      - {series: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="barnabas", cluster="a", instance="n1"}', values: "4x20"}
      - {series: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="barnabas", cluster="a", instance="n2"}', values: "4x20"}
      - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{job="barnabas", cluster="a", instance="n1"}', values: "0x10 3x10"}
      - {series: 'kafka_controller_controllerstats_uncleanleaderelections_total{job="barnabas", cluster="a", instance="n2"}', values: "0x10 3x10"}
      - {series: 'kafka_consumergroup_lag{job="barnabas", cluster="a", instance="n1", consumergroup="g", topic="t", partition="0"}', values: "2000x20"}
      - {series: 'kafka_consumergroup_lag{job="barnabas", cluster="a", instance="n1", consumergroup="g", topic="t", partition="1"}', values: "3000x20"}
      - {series: 'kafka_topic_partition_current_offset{job="barnabas", cluster="a", instance="n1", topic="t", partition="0"}', values: "7x20"}
      - {series: 'kafka_topic_partition_current_offset{job="barnabas", cluster="a", instance="n2", topic="t", partition="1"}', values: "0+1x20"}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="barnabas", cluster="a", instance="n1"}', values: "1x20"}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="barnabas", cluster="a", instance="n2"}', values: "0x20"}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="barnabas", cluster="b", instance="n4"}', values: "1x20"}
      - {series: 'kafka_server_replicamanager_underreplicatedpartitions{job="barnabas", cluster="b", instance="n4"}', values: "0x20"}
    promql_expr_test:
      - expr: count by (alertname, cluster) (ALERTS{alertstate="firing"})
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="ScrapeProblem", cluster="a"}', value: 1}
          - {labels: '{alertname="UnderReplicatedPartitions", cluster="a"}', value: 1}
          - {labels: '{alertname="UnderMinIsrPartitionCount", cluster="a"}', value: 1}
          - {labels: '{alertname="OfflinePartitions", cluster="a"}', value: 1}
          - {labels: '{alertname="UncleanLeaderElection", cluster="a"}', value: 1}
          - {labels: '{alertname="TooLargeConsumerGroupLag", cluster="a"}', value: 1}

  - name: "a job of another name has its alerts, and other programs have none"
    interval: 1m
    input_series:
      - {series: 'barnabas_build_info{job="events", instance="n1"}', values: "1x20"}
      - {series: 'up{job="events", instance="n1"}', values: "1x20"}
      - {series: 'up{job="events", instance="never reached"}', values: "0x20"}
      - {series: 'process_max_fds{job="events", instance="n1"}', values: "1000x20"}
      - {series: 'process_open_fds{job="events", instance="n1"}', values: "900x20"}
      - {series: 'barnabas_build_info{job="single", instance="n2"}', values: "1x2 stale"}
      - {series: 'up{job="single", instance="n2"}', values: "1x2 0x18"}
      - {series: 'up{job="postgres", instance="db"}', values: "1x2 0x18"}
      - {series: 'process_max_fds{job="web", instance="n1"}', values: "1000x20"}
      - {series: 'process_open_fds{job="web", instance="n1"}', values: "900x20"}
    promql_expr_test:
      - expr: count by (alertname, job, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="ScrapeProblem", job="events", instance="never reached"}', value: 1}
          - {labels: '{alertname="OpenFilesNearLimit", job="events", instance="n1"}', value: 1}
          - {labels: '{alertname="ScrapeProblem", job="single", instance="n2"}', value: 1}

  - name: "a new topic, the registry's topic and a leader that has moved are no silence"
    interval: 1m
    input_series:
      - {series: 'kafka_topic_partition_current_offset{job="barnabas", instance="n1", topic="new", partition="0"}', values: "_x15 0x10"}
      - {series: 'kafka_topic_partition_current_offset{job="barnabas", instance="n1", topic="deleted", partition="0"}', values: "_x8 5x2 stale"}
      - {series: 'kafka_topic_partition_current_offset{job="barnabas", instance="n1", topic="_schemas", partition="0"}', values: "3x25"}
      - {series: 'kafka_topic_partition_current_offset{job="barnabas", instance="n1", topic="moved", partition="0"}', values: "3x14 stale"}
      - {series: 'kafka_topic_partition_current_offset{job="barnabas", instance="n2", topic="moved", partition="0"}', values: "_x15 4x10"}
    alert_rule_test:
      - {eval_time: 19m, alertname: NoMessageForTooLong}

  - name: "a cluster file that is pending at the start, and then partly withheld"
    interval: 1m
    input_series:
      - {series: 'barnabas_cluster_file_state{job="barnabas", instance="n1", state="pending"}', values: "1x2 0x20"}
      - {series: 'barnabas_cluster_file_state{job="barnabas", instance="n1", state="withheld"}', values: "0x2 1x20"}
      - {series: 'barnabas_cluster_file_state{job="barnabas", instance="n2", state="applied"}', values: "1x22"}
    alert_rule_test:
      - {eval_time: 16m, alertname: ClusterFileNotApplied}
      - eval_time: 20m
        alertname: ClusterFileNotApplied
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, state: withheld}
            exp_annotations:
              summary: "The cluster differs from its file"
              description: "The state of the file is withheld; `barnabas doctor` names the reason."

  - name: "records between two commits of a busy group are no backlog"
    interval: 15s
    input_series:
      - {series: 'kafka_consumergroup_lag{consumergroup="busy", topic="t", partition="0"}', values: "2000x40"}
      - {series: 'kafka_consumergroup_current_offset{consumergroup="busy", topic="t", partition="0"}', values: "0+6000x40"}
      - {series: 'kafka_consumergroup_lag{consumergroup="slow", topic="t", partition="0"}', values: "2000x40"}
      - {series: 'kafka_consumergroup_current_offset{consumergroup="slow", topic="t", partition="0"}', values: "0+100x40"}
    promql_expr_test:
      - expr: count by (consumergroup) (last_over_time(ALERTS{alertstate="firing"}[10m]))
        eval_time: 10m
        exp_samples:
          - {labels: '{consumergroup="slow"}', value: 1}

  - name: trouble is announced ahead
    interval: 1m
    input_series:
      - {series: 'barnabas_certificate_expiry_timestamp_seconds{job="barnabas", instance="n1", listener="SSL", certificate="ca"}', values: "2593200x40"}
      - {series: 'barnabas_log_directory_full_in_seconds{job="barnabas", instance="n1", logDirectory="/data"}', values: "NaN Inf 300000x18 200000x20"}
      - {series: 'barnabas_group_progress{job="barnabas", instance="n1", consumergroup="g", progress="stuck"}', values: "_x20 1x20"}
      - {series: 'barnabas_group_retention_used_ratio{job="barnabas", instance="n1", consumergroup="g"}', values: "0.79x20 0.8x20"}
      - {series: 'barnabas_certificate_expiry_timestamp_seconds{job="barnabas", instance="n2", listener="SSL", certificate="node"}', values: "2500000x40"}
      - {series: 'barnabas_certificate_warning_timestamp_seconds{job="barnabas", instance="n2", listener="SSL", certificate="node"}', values: "944800x40"}
      - {series: 'barnabas_group_overdue_seconds{job="barnabas", instance="n1", consumergroup="f", kind="none"}', values: "0x40"}
      - {series: 'barnabas_group_overdue_seconds{job="barnabas", instance="n1", consumergroup="g", kind="group-stuck"}', values: "_x20 900+60x20"}
      - {series: 'barnabas_group_overdue_seconds{job="barnabas", instance="n1", consumergroup="h", kind="group-stopped"}', values: "_x20 900+60x20"}
    alert_rule_test:
      - {eval_time: 22m, alertname: RecordsWaitTooLong}
      - eval_time: 36m
        alertname: RecordsWaitTooLong
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, consumergroup: h}
            exp_annotations:
              summary: "A consumer group or queue has stopped, is too slow, or is blocked"
              description: "Records have waited beyond the limit of h; `barnabas doctor` says why."
      - {eval_time: 19m, alertname: CertificateExpiresSoon}
      - eval_time: 36m
        alertname: CertificateExpiresSoon
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, instance: n1, certificate: ca}
            exp_annotations:
              summary: "A certificate of n1 expires within 30 days"
              description: "Connections fail once its ca certificate has expired; `barnabas doctor` says when."
      - {eval_time: 19m, alertname: DiskFillingUp}
      - eval_time: 36m
        alertname: DiskFillingUp
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, instance: n1, logDirectory: /data}
            exp_annotations:
              summary: "A disk of n1 will be full within three days"
              description: "The free space of /data has been shrinking for a day."
      - {eval_time: 19m, alertname: ConsumerGroupStuck}
      - eval_time: 36m
        alertname: ConsumerGroupStuck
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, consumergroup: g}
            exp_annotations:
              summary: "A consumer group is stuck"
              description: "Group g has members and unread records, and its offset does not move."
      - {eval_time: 19m, alertname: UnreadRecordsNearRetention}
      - eval_time: 36m
        alertname: UnreadRecordsNearRetention
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, consumergroup: g}
            exp_annotations:
              summary: "A consumer group may lose records"
              description: "Retention will soon delete records that group g has not read."

  - name: refusals that last, and a crash loop
    interval: 1m
    input_series:
      - {series: 'barnabas_refusal_problems{job="barnabas", instance="n1", kind="login-refused"}', values: "0 1 1 0 1x5 0"}
      - {series: 'barnabas_refusal_problems{job="barnabas", instance="n1", kind="node-crashes"}', values: "0x3 1 stale 1 stale 1 1 0"}
    alert_rule_test:
      - {eval_time: 5m, alertname: RefusedOrDropped}
      - eval_time: 8m
        alertname: RefusedOrDropped
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, kind: login-refused}
            exp_annotations:
              summary: "An application is refused, or loses records"
              description: "The problem is login-refused; `barnabas doctor` names the application and the remedy."
      - eval_time: 8m
        alertname: NodeKeepsCrashing
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, instance: n1, kind: node-crashes}
            exp_annotations:
              summary: "n1 keeps crashing"
              description: "It has started three times within an hour without a clean stop."
      - {eval_time: 10m, alertname: NodeKeepsCrashing}

  - name: nodes that half work
    interval: 1m
    input_series:
      - {series: 'barnabas_log_directory_pending_io_seconds{job="barnabas", instance="n1", logDirectory="/data"}', values: "5x20 90x20"}
      - {series: 'barnabas_log_directory_sync_seconds{job="barnabas", instance="n1", logDirectory="/data"}', values: "0.2x20 5x20"}
      - {series: 'barnabas_log_directory_sync_wait_seconds{job="barnabas", instance="n2", logDirectory="/data"}', values: "0x10 3 0x8 3x20"}
      - {series: 'barnabas_peer_unreachable_seconds{job="barnabas", instance="n1", peer="2", listener="CLIENTS"}', values: "3x20 60x20"}
      - {series: 'barnabas_broker_impaired{job="barnabas", instance="n1"}', values: "0x20 1x20"}
      - {series: 'barnabas_listener_certificate_invalid{job="barnabas", instance="n1"}', values: "0x20 1x20"}
      - {series: 'barnabas_registry_failing{job="barnabas", instance="n1"}', values: "0x20 1x20"}
      - {series: 'barnabas_saturated{job="barnabas", instance="n1", resource="memory"}', values: "0x20 1x20"}
      - {series: 'barnabas_backup_on_data_disk{job="barnabas", instance="n1"}', values: "0x20 1x20"}
      - {series: 'barnabas_retention_held{job="barnabas", instance="n1"}', values: "0x20 1x20"}
      - {series: 'barnabas_setting_info{job="barnabas", instance="n1", key="log.retention.ms", value="1"}', values: "1x40"}
      - {series: 'barnabas_setting_info{job="barnabas", instance="n2", key="log.retention.ms", value="1"}', values: "1x20 stale"}
      - {series: 'barnabas_setting_info{job="barnabas", instance="n2", key="log.retention.ms", value="2"}', values: "_x21 1x19"}
    alert_rule_test:
      - {eval_time: 19m, alertname: DiskHangs}
      - eval_time: 38m
        alertname: DiskHangs
        exp_alerts:
          - exp_labels: {severity: critical, job: barnabas, instance: n1, logDirectory: /data}
            exp_annotations:
              summary: "A disk of n1 hangs"
              description: "A write or sync in /data does not end; see `dmesg` there."
      - {eval_time: 19m, alertname: DiskSlow}
      - eval_time: 38m
        alertname: DiskSlow
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, instance: n1, logDirectory: /data}
            exp_annotations:
              summary: "A disk of n1 is slow"
              description: "Writes to /data wait a second or more for their syncs; `barnabas doctor` says what helps."
          - exp_labels: {severity: warning, job: barnabas, instance: n2, logDirectory: /data}
            exp_annotations:
              summary: "A disk of n2 is slow"
              description: "Writes to /data wait a second or more for their syncs; `barnabas doctor` says what helps."
      - {eval_time: 19m, alertname: ListenerUnreachable}
      - eval_time: 38m
        alertname: ListenerUnreachable
        exp_alerts:
          - exp_labels: {severity: critical, job: barnabas, peer: "2", listener: CLIENTS}
            exp_annotations:
              summary: "A port of node 2 is closed"
              description: "Other nodes cannot connect to its listener CLIENTS; `barnabas doctor` names the port."
      - {eval_time: 19m, alertname: BrokerImpaired}
      - eval_time: 38m
        alertname: BrokerImpaired
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, instance: n1}
            exp_annotations:
              summary: "Other replicas lead in place of n1"
              description: "Its disk hangs, or one of its ports is closed; `barnabas doctor` says which."
      - {eval_time: 19m, alertname: ListenerCertificateInvalid}
      - eval_time: 38m
        alertname: ListenerCertificateInvalid
        exp_alerts:
          - exp_labels: {severity: critical, job: barnabas, instance: n1}
            exp_annotations:
              summary: "Applications refuse the certificate of n1"
              description: "It lacks the advertised name or a trusted issuer; `barnabas doctor` says which."
      - {eval_time: 19m, alertname: SchemaRegistryFailing}
      - eval_time: 38m
        alertname: SchemaRegistryFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, instance: n1}
            exp_annotations:
              summary: "The schema registry of n1 fails"
              description: "`barnabas doctor` or the node's log names the reason."
      - {eval_time: 19m, alertname: BrokerSaturated}
      - eval_time: 38m
        alertname: BrokerSaturated
        exp_alerts:
          - exp_labels: {severity: info, job: barnabas, instance: n1, resource: memory}
            exp_annotations:
              summary: "n1 is at its limit of memory"
              description: "`barnabas doctor` names the users that cause most of the load."
      - {eval_time: 19m, alertname: BackupOnDataDisk}
      - eval_time: 38m
        alertname: BackupOnDataDisk
        exp_alerts:
          - exp_labels: {severity: info, job: barnabas, instance: n1}
            exp_annotations:
              summary: "The backup is on the data disk of n1"
              description: "If that disk fails, both are lost."
      - {eval_time: 19m, alertname: RetentionHeld}
      - eval_time: 38m
        alertname: RetentionHeld
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas}
            exp_annotations:
              summary: "Retention is on hold"
              description: "Topics keep all records until you choose a retention; `barnabas doctor` prints the command."
      - {eval_time: 19m, alertname: BrokerSettingsDiffer}
      - eval_time: 38m
        alertname: BrokerSettingsDiffer
        exp_alerts:
          - exp_labels: {severity: warning, job: barnabas, key: log.retention.ms}
            exp_annotations:
              summary: "The brokers differ in log.retention.ms"
              description: "Some can delete or lose more records than others; `barnabas doctor` lists the values."

  - name: a rolling restart of two minutes per node fires nothing
    interval: 30s
    input_series:
      - {series: 'up{job="barnabas", instance="n1"}', values: "1x1 0x3 1x25"}
      - {series: 'up{job="barnabas", instance="n2"}', values: "1x6 0x3 1x20"}
      - {series: 'up{job="barnabas", instance="n3"}', values: "1x11 0x3 1x15"}
      - {series: 'kafka_server_replicamanager_underreplicatedpartitions{job="barnabas", instance="n1"}', values: "0 0 stale _x3 20x10 0x15"}
      - {series: 'kafka_server_replicamanager_underreplicatedpartitions{job="barnabas", instance="n2"}', values: "0 0 20x4 stale _x3 20x5 0x15"}
      - {series: 'kafka_server_replicamanager_underminisrpartitioncount{job="barnabas", instance="n1"}', values: "0x6 1 0x23"}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="barnabas", instance="n1"}', values: "1 1 stale _x3 0 0 1x23"}
      - {series: 'kafka_controller_kafkacontroller_activecontrollercount{job="barnabas", instance="n2"}', values: "0 0 0 1x3 stale _x3 0x20"}
      - {series: 'kafka_controller_kafkacontroller_offlinepartitionscount{job="barnabas", instance="n1"}', values: "0x6 1 0x23"}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[15m])', eval_time: 15m, exp_samples: []}
