# Alerts for Barnabas. The ones that Strimzi also ships have Strimzi's names. alerts-test*.yml test each of them:
#   promtool test rules ops/prometheus/alerts-test*.yml
#
# A fault that several nodes report is one alert: `without` removes the labels in which nodes differ. Add your own
# per-node labels, such as the host name, there too. Give each cluster its own job or label.
groups:
  - name: kafka
    rules:
      - alert: ScrapeProblem
        # A node that is down has no metrics. So its job is recognized by earlier ones, by this alert, or by its name.
        expr: >-
          up == 0 and on (job)
          (last_over_time(barnabas_build_info[7d]) or ALERTS{alertname="ScrapeProblem"} or up{job="barnabas"})
        for: 3m
        labels: {severity: major}
        annotations:
          summary: "Metrics of {{ $labels.instance }} cannot be read"
          description: "Prometheus has not reached {{ $labels.instance }} for three minutes."
      - alert: BrokerNotRunning
        expr: kafka_server_kafkaserver_brokerstate != 3
        for: 5m
        labels: {severity: major}
        annotations:
          summary: "Broker {{ $labels.instance }} does not serve"
          description: "Its state is {{ $value }} (1 starting, 2 recovering, 6 and 7 stopping) for five minutes."
      - alert: UnderReplicatedPartitions
        expr: sum without (instance, pod) (kafka_server_replicamanager_underreplicatedpartitions) > 0
        # Some replica is out of sync during all of a rolling restart.
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Partitions have replicas out of sync"
          description: "{{ $value }} partitions have replicas out of sync. `barnabas doctor` says which, and why."
      - alert: AbnormalControllerState
        expr: sum without (instance, pod) (kafka_controller_kafkacontroller_activecontrollercount) != 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "There is not exactly one active controller"
          description: "There are {{ $value }} active controllers."
      - alert: OfflinePartitions
        expr: max without (instance, pod) (kafka_controller_kafkacontroller_offlinepartitionscount) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Partitions have no leader"
          description: "{{ $value }} partitions have no leader: they can be neither written nor read."
      - alert: UnderMinIsrPartitionCount
        expr: sum without (instance, pod) (kafka_server_replicamanager_underminisrpartitioncount) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Partitions have too few in-sync replicas to be written to"
          description: "{{ $value }} partitions have fewer than min.insync.replicas."
      - alert: OfflineLogDirectoryCount
        expr: kafka_log_logmanager_offlinelogdirectorycount > 0
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: "Log directories have failed"
          description: "{{ $value }} log directories of {{ $labels.instance }} are offline."
      - alert: UncleanablePartitions
        expr: kafka_log_logcleanermanager_uncleanable_partitions_count > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Logs cannot be compacted"
          description: "{{ $value }} logs in {{ $labels.logDirectory }} of {{ $labels.instance }} only grow; its log says why."
      - alert: UncleanLeaderElection
        expr: max without (instance, pod) (increase(kafka_controller_controllerstats_uncleanleaderelections_total[5m])) > 0
        labels: {severity: major}
        annotations:
          summary: "A replica that was not in sync became leader"
          description: "Acknowledged records may be lost."
      - alert: KafkaRunningOutOfSpace
        expr: barnabas_log_directory_available_bytes / barnabas_log_directory_size_bytes < 0.15
        for: 10s
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running out of disk space"
          description: "{{ $value | humanizePercentage }} of the disk of {{ $labels.logDirectory }} are free."
      - alert: OpenFilesNearLimit
        expr: process_open_fds / process_max_fds > 0.8 and on (job, instance) barnabas_build_info
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is running out of file descriptors"
          description: "{{ $value | humanizePercentage }} of its file descriptors are in use."
      - alert: EventLoopLag
        expr: histogram_quantile(0.99, rate(barnabas_event_loop_lag_seconds_bucket[5m])) > 0.25
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is overloaded"
          description: "One in a hundred times, work waits {{ $value | humanizeDuration }} for the event loop."
      - alert: RequestExceptions
        expr: sum without (instance, pod) (increase(barnabas_request_exceptions_total[5m])) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.request }} requests fail by a mistake of the broker"
          description: "The log of the node has a traceback; please report it."
      - alert: TieredCopyStalled
        expr: max without (instance, pod) (barnabas_tiered_copy_stalled_seconds{topic!=""}) > 900
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "Segments of {{ $labels.topic }} are not copied to remote storage"
          description: "They stay on the disk, which will fill up; `barnabas doctor` and the leader's log name the reason."
      - alert: TieredReadErrors
        expr: sum without (instance, pod) (rate(kafka_server_brokertopicmetrics_remotefetcherrors_total{topic!=""}[5m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Remote segments of {{ $labels.topic }} cannot be read"
          description: "Consumers of old records are waiting; the leader's log names the reason."
      - alert: BackupTooOld
        expr: min without (instance, pod) (barnabas_backup_age_seconds) > 300
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The backup is out of date"
          description: "A restore would lose the last {{ $value | humanizeDuration }}; `barnabas doctor` names the reason."
      - alert: BackupRefused
        expr: max without (instance, pod) (barnabas_backup_state{state=~"fenced|unsupported"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster makes no backup"
          description: "The backup is {{ $labels.state }}, and will not recover by itself; `barnabas doctor` names the reason."
      - alert: BackupDamaged
        expr: max without (instance, pod) (barnabas_backup_state{state="damaged"}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "The backup is damaged"
          description: "The cluster has not been able to repair it yet; `barnabas doctor` names the damage."
      - alert: BackupNotProven
        expr: min without (instance, pod) (barnabas_backup_proven_age_seconds) > 3 * 3600
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The backup is not known to be restorable"
          description: "No check has succeeded for {{ $value | humanizeDuration }}; see `barnabas doctor`."
      - alert: DataSafeguardActive
        expr: max without (instance, pod) (barnabas_safeguards_active) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A broker keeps data because it is in doubt"
          description: "The safeguard {{ $labels.reason }} is active; `barnabas doctor` names the command that resolves it."
      - alert: ClusterFileNotApplied
        expr: max without (instance, pod) (barnabas_cluster_file_state{state!="applied"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The cluster differs from its file"
          description: "The state of the file is {{ $labels.state }}; `barnabas doctor` names the reason."
      - alert: CertificateExpiresSoon
        expr: >-
          min without (listener) (
            barnabas_certificate_expiry_timestamp_seconds unless barnabas_certificate_warning_timestamp_seconds > time()
          ) - time() < 30 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within 30 days"
          description: "Connections fail once its {{ $labels.certificate }} certificate has expired; `barnabas doctor` says when."
      - alert: DiskHangs
        expr: barnabas_log_directory_pending_io_seconds > 30
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A disk of {{ $labels.instance }} hangs"
          description: "A write or sync in {{ $labels.logDirectory }} does not end; see `dmesg` there."
      - alert: DiskSlow
        expr: barnabas_log_directory_sync_seconds >= 1 or barnabas_log_directory_sync_wait_seconds >= 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A disk of {{ $labels.instance }} is slow"
          description: "Writes to {{ $labels.logDirectory }} wait a second or more for their syncs; `barnabas doctor` says what helps."
      - alert: ListenerUnreachable
        expr: max without (instance, pod) (barnabas_peer_unreachable_seconds) >= 9
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "A port of node {{ $labels.peer }} is closed"
          description: "Other nodes cannot connect to its listener {{ $labels.listener }}; `barnabas doctor` names the port."
      - alert: BrokerImpaired
        expr: barnabas_broker_impaired > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Other replicas lead in place of {{ $labels.instance }}"
          description: "Its disk hangs, or one of its ports is closed; `barnabas doctor` says which."
      - alert: ListenerCertificateInvalid
        expr: barnabas_listener_certificate_invalid > 0
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: "Applications refuse the certificate of {{ $labels.instance }}"
          description: "It lacks the advertised name or a trusted issuer; `barnabas doctor` says which."
      - alert: SchemaRegistryFailing
        expr: barnabas_registry_failing > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The schema registry of {{ $labels.instance }} fails"
          description: "`barnabas doctor` or the node's log names the reason."
      - alert: BrokerSaturated
        expr: barnabas_saturated > 0
        for: 15m
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} is at its limit of {{ $labels.resource }}"
          description: "`barnabas doctor` names the users that cause most of the load."
      - alert: BackupOnDataDisk
        expr: barnabas_backup_on_data_disk > 0
        for: 15m
        labels: {severity: info}
        annotations:
          summary: "The backup is on the data disk of {{ $labels.instance }}"
          description: "If that disk fails, both are lost."
      - alert: RetentionHeld
        expr: max without (instance, pod) (barnabas_retention_held) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Retention is on hold"
          description: "Topics keep all records until you choose a retention; `barnabas doctor` prints the command."
      - alert: BrokerSettingsDiffer
        expr: count without (value) (max without (instance, pod) (barnabas_setting_info)) > 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The brokers differ in {{ $labels.key }}"
          description: "Some can delete or lose more records than others; `barnabas doctor` lists the values."
      - alert: DiskFillingUp
        expr: barnabas_log_directory_full_in_seconds < 3 * 86400
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "A disk of {{ $labels.instance }} will be full within three days"
          description: "The free space of {{ $labels.logDirectory }} has been shrinking for a day."
      - alert: ConsumerGroupStuck
        expr: max without (instance, pod, progress) (barnabas_group_progress{progress="stuck"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "A consumer group is stuck"
          description: "Group {{ $labels.consumergroup }} has members and unread records, and its offset does not move."
      - alert: RecordsWaitTooLong
        # Without the kind, a consumer that crashes and restarts stays one alert.
        expr: >-
          max without (instance, pod, kind) (barnabas_group_overdue_seconds) > 0
          unless max without (instance, pod, progress) (barnabas_group_progress{progress="stuck"})
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "A consumer group or queue has stopped, is too slow, or is blocked"
          description: "Records have waited beyond the limit of {{ $labels.consumergroup }}; `barnabas doctor` says why."
      - alert: UnreadRecordsNearRetention
        expr: max without (instance, pod) (barnabas_group_retention_used_ratio) >= 0.8
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "A consumer group may lose records"
          description: "Retention will soon delete records that group {{ $labels.consumergroup }} has not read."
      - alert: RefusedOrDropped
        expr: max without (instance, pod) (barnabas_refusal_problems{kind!="node-crashes"}) > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "An application is refused, or loses records"
          description: "The problem is {{ $labels.kind }}; `barnabas doctor` names the application and the remedy."
      - alert: NodeKeepsCrashing
        # The series has a gap at each crash.
        expr: last_over_time(barnabas_refusal_problems{kind="node-crashes"}[5m]) > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} keeps crashing"
          description: "It has started three times within an hour without a clean stop."
      - alert: MetricsDropped
        expr: max without (instance, pod) (barnabas_metrics_dropped_samples) > 0
        for: 5m
        labels: {severity: info}
        annotations:
          summary: "Metrics are incomplete"
          description: "{{ $value }} series of partitions or groups had no room on the page of a node."
      - alert: TooLargeShareGroupLag
        expr: max without (instance, pod, partition) (barnabas_share_group_lag) > 1000
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A queue falls behind"
          description: "Share group {{ $labels.group }} has {{ $value }} records left in a partition of {{ $labels.topic }}."
  - name: kafkaExporter
    rules:
      - alert: TooLargeConsumerGroupLag
        # A busy group is many records behind between two commits, but only seconds.
        expr: >-
          max without (instance, pod, partition) (
            kafka_consumergroup_lag unless kafka_consumergroup_lag < delta(kafka_consumergroup_current_offset[2m])
          ) > 1000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "A consumer group falls behind"
          description: "Group {{ $labels.consumergroup }} is {{ $value }} records behind in a partition of {{ $labels.topic }}."
      - alert: DeadLettersUnread
        # The offsets of a day ago are subtracted: 0 for a topic that is newer, and the first ones that Prometheus has
        # seen if it is newer itself. A counter's increase would miss the letter that has created its topic.
        expr: >-
          sum without (partition) (
            max without (instance, pod) (kafka_topic_partition_current_offset{
              topic=~"(?i)(.*[-_.])?(dlt|dlq|dead[-_.]?letters?)([-_.].*)?",
              topic!~".*-(barnabas-replays|changelog|repartition)|(changelog|repartition)__.*--.*"
            } > kafka_topic_partition_oldest_offset)
            - (
              max without (instance, pod) (last_over_time(kafka_topic_partition_current_offset{topic=~"(?i).*(dl[tq]|letter).*"}[1h] offset 1d))
              or (0 * max without (instance, pod) (kafka_topic_partition_current_offset{topic=~"(?i).*(dl[tq]|letter).*"})
                and ignoring (topic, partition) min without (instance, pod) (up offset 1d) == 1)
              or min without (instance, pod) (min_over_time(kafka_topic_partition_current_offset{topic=~"(?i).*(dl[tq]|letter).*"}[1d]))
            )
          ) > 0
          unless max without (instance, pod, consumergroup) (
            kafka_consumergroup_current_offset_sum and ignoring (topic) kafka_consumergroup_members > 0
          )
          unless max without (instance, pod, group, partition) (kafka_server_sharepartitionmetrics_inflightmessagecount)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Nobody reads a dead letter topic"
          description: "{{ $labels.topic }} has received up to {{ $value }} records within a day, and no running group reads it."
      - alert: NoMessageForTooLong
        # The topic must have existed ten minutes ago. Offsets are compared across nodes, because leaders move.
        expr: >-
          max without (partition) (
            max without (instance, pod) (max_over_time(kafka_topic_partition_current_offset{topic!~"__.*|_schemas"}[10m]))
            - min without (instance, pod) (min_over_time(kafka_topic_partition_current_offset[10m]))
          ) == 0
          and max without (instance, pod, partition) (kafka_topic_partition_current_offset offset 10m)
          and max without (instance, pod, partition) (kafka_topic_partition_current_offset)
        for: 10s
        labels: {severity: info}
        annotations:
          summary: "Nothing is written to a topic"
          description: "Nothing was written to {{ $labels.topic }} for 10 minutes."
