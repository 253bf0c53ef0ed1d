"""The table of all metrics, under the names that dashboards use.

Each metric takes two lines. The first is `name | type | labels | Kafka's own name, or its origin`. The second is the
indented help text, which must make sense by itself. The label `topic?` is optional: the series with the total over all
topics omits it. A test compares this table with the page of a running node.

Kafka's own metrics get the names that the JMX exporter's usual rules give to the MBeans:

- `kafka.GROUP:type=TYPE,name=NAME` becomes `kafka_group_type_name`.
- A name ending in PerSec becomes a counter ending in `_total`.
- Percent becomes `_percent`.
- A histogram becomes a count, and a gauge with the label `quantile`.

The lag and offset metrics are named as in kafka_exporter. If a name differs between Kafka versions or rule versions,
the table lists only one of the names.
"""

from __future__ import annotations

from typing import Final, NamedTuple

QUANTILES: Final = ("0.50", "0.75", "0.95", "0.98", "0.99", "0.999")

_TABLE: Final = """
# Topics
kafka_server_brokertopicmetrics_messagesin_total | counter | topic? | BrokerTopicMetrics MessagesInPerSec
    Records appended.
kafka_server_brokertopicmetrics_bytesin_total | counter | topic? | BrokerTopicMetrics BytesInPerSec
    Bytes of record batches appended.
kafka_server_brokertopicmetrics_bytesout_total | counter | topic? | BrokerTopicMetrics BytesOutPerSec
    Bytes of record batches sent to consumers.
kafka_server_brokertopicmetrics_bytesrejected_total | counter | topic? | BrokerTopicMetrics BytesRejectedPerSec
    Bytes of record batches rejected for their size.
kafka_server_brokertopicmetrics_totalproducerequests_total | counter | topic? | BrokerTopicMetrics TotalProduceRequestsPerSec
    Append requests, one for each partition of a request; those of coordinators count too.
kafka_server_brokertopicmetrics_failedproducerequests_total | counter | topic? | BrokerTopicMetrics FailedProduceRequestsPerSec
    Appends rejected because of their records.
kafka_server_brokertopicmetrics_totalfetchrequests_total | counter | topic? | BrokerTopicMetrics TotalFetchRequestsPerSec
    Reads, one for each partition of a fetch; a fetch that waited reads twice.
kafka_server_brokertopicmetrics_failedfetchrequests_total | counter | topic? | BrokerTopicMetrics FailedFetchRequestsPerSec
    Reads that failed unexpectedly, for example at a damaged batch.
kafka_server_brokertopicmetrics_replicationbytesin_total | counter | | BrokerTopicMetrics ReplicationBytesInPerSec
    Bytes fetched from leaders.
kafka_server_brokertopicmetrics_replicationbytesout_total | counter | | BrokerTopicMetrics ReplicationBytesOutPerSec
    Bytes sent to followers.
kafka_server_brokertopicmetrics_invalidmagicnumberrecords_total | counter | | BrokerTopicMetrics InvalidMagicNumberRecordsPerSec
    Batches rejected for their format.
kafka_server_brokertopicmetrics_invalidmessagecrcrecords_total | counter | | BrokerTopicMetrics InvalidMessageCrcRecordsPerSec
    Batches rejected for their checksum.
kafka_server_brokertopicmetrics_invalidoffsetorsequencerecords_total | counter | | BrokerTopicMetrics InvalidOffsetOrSequenceRecordsPerSec
    Batches rejected for offsets or sequence numbers that are invalid.
kafka_server_brokertopicmetrics_nokeycompactedtopicrecords_total | counter | | BrokerTopicMetrics NoKeyCompactedTopicRecordsPerSec
    Batches rejected because a compacted topic requires keys.
kafka_server_brokertopicmetrics_producemessageconversions_total | counter | topic? | BrokerTopicMetrics ProduceMessageConversionsPerSec
    Records recompressed because the topic's compression.type differs from the producer's.
kafka_server_brokertopicmetrics_fetchmessageconversions_total | counter | | BrokerTopicMetrics FetchMessageConversionsPerSec
    Always 0, as on Apache Kafka 4: no client is served that reads older formats.

# Requests
kafka_network_requestmetrics_requests_total | counter | request, version | RequestMetrics RequestsPerSec
    Requests received.
kafka_network_requestmetrics_errors_total | counter | request, error | RequestMetrics ErrorsPerSec
    Error codes in responses, including NONE: one for each topic, partition or group in a response.
kafka_network_requestmetrics_totaltimems | gauge | request, quantile | RequestMetrics TotalTimeMs
    Milliseconds from receiving a request to having its response, over the last five minutes; NaN where there was none.
kafka_network_requestmetrics_totaltimems_count | untyped | request | RequestMetrics TotalTimeMs
    Requests in TotalTimeMs.
kafka_network_requestmetrics_requestqueuetimems | gauge | request, quantile | RequestMetrics RequestQueueTimeMs
    Milliseconds from receiving a request to starting it, over the last five minutes.
kafka_network_requestmetrics_requestqueuetimems_count | untyped | request | RequestMetrics RequestQueueTimeMs
    Requests in RequestQueueTimeMs.
kafka_network_requestmetrics_localtimems | gauge | request, quantile | RequestMetrics LocalTimeMs
    Milliseconds of work on a request, over the last five minutes.
kafka_network_requestmetrics_localtimems_count | untyped | request | RequestMetrics LocalTimeMs
    Requests in LocalTimeMs.
kafka_network_requestmetrics_remotetimems | gauge | request, quantile | RequestMetrics RemoteTimeMs
    Milliseconds that requests waited for replicas, new records or group members, over the last five minutes. Only requests that waited count.
kafka_network_requestmetrics_remotetimems_count | untyped | request | RequestMetrics RemoteTimeMs
    Requests in RemoteTimeMs.
kafka_network_requestmetrics_throttletimems | gauge | request, quantile | RequestMetrics ThrottleTimeMs
    Milliseconds that clients were throttled after a request; usually near 0.
kafka_network_requestmetrics_throttletimems_count | untyped | request | RequestMetrics ThrottleTimeMs
    Requests in ThrottleTimeMs.
kafka_network_requestmetrics_responsequeuetimems | gauge | request, quantile | RequestMetrics ResponseQueueTimeMs
    Milliseconds that ready responses waited for earlier ones on their connection. One request in 64 is timed.
kafka_network_requestmetrics_responsequeuetimems_count | untyped | request | RequestMetrics ResponseQueueTimeMs
    Requests in ResponseQueueTimeMs, estimated from one in 64.
kafka_network_requestmetrics_responsesendtimems | gauge | request, quantile | RequestMetrics ResponseSendTimeMs
    Milliseconds until the socket has taken the whole response. One request in 64 is timed.
kafka_network_requestmetrics_responsesendtimems_count | untyped | request | RequestMetrics ResponseSendTimeMs
    Requests in ResponseSendTimeMs, estimated from one in 64.
kafka_network_requestchannel_requestqueuesize | gauge | | RequestChannel RequestQueueSize
    Requests received and not started.
kafka_network_requestchannel_responsequeuesize | gauge | | RequestChannel ResponseQueueSize
    Responses that are ready and not handed to their socket.
kafka_server_delayedoperationpurgatory_purgatorysize | gauge | delayedOperation | DelayedOperationPurgatory PurgatorySize
    Requests that wait for replicas, new records or group members, by kind.
kafka_server_fetchsessioncache_numincrementalfetchsessions | gauge | | FetchSessionCache NumIncrementalFetchSessions
    Incremental fetch sessions.
kafka_server_fetchsessioncache_numincrementalfetchpartitionscached | gauge | | FetchSessionCache NumIncrementalFetchPartitionsCached
    Partitions of all fetch sessions.
kafka_server_fetchsessioncache_incrementalfetchsessionevictions_total | counter | | FetchSessionCache IncrementalFetchSessionEvictionsPerSec
    Fetch sessions evicted from the cache.

# Connections
kafka_server_socket_server_metrics_connection_count | gauge | listener, networkProcessor | socket-server-metrics connection-count
    Connections open.
kafka_server_socket_server_metrics_connection_creation_total | counter | listener, networkProcessor | socket-server-metrics connection-creation-total
    Connections accepted.
kafka_server_socket_server_metrics_connection_creation_rate | gauge | listener, networkProcessor | socket-server-metrics connection-creation-rate
    Connections accepted per second, over the last minute.
kafka_server_socket_server_metrics_connection_close_total | counter | listener, networkProcessor | socket-server-metrics connection-close-total
    Connections closed.
kafka_server_socket_server_metrics_connection_close_rate | gauge | listener, networkProcessor | socket-server-metrics connection-close-rate
    Connections closed per second, over the last minute.
kafka_server_socket_server_metrics_successful_authentication_total | counter | listener, networkProcessor | socket-server-metrics successful-authentication-total
    Successful TLS handshakes with a certificate, and successful SASL authentications.
kafka_server_socket_server_metrics_successful_authentication_rate | gauge | listener, networkProcessor | socket-server-metrics successful-authentication-rate
    Successful authentications per second, over the last minute.
kafka_server_socket_server_metrics_failed_authentication_total | counter | listener, networkProcessor | socket-server-metrics failed-authentication-total
    Connections that were closed because their TLS handshake or SASL authentication failed.
kafka_server_socket_server_metrics_failed_authentication_rate | gauge | listener, networkProcessor | socket-server-metrics failed-authentication-rate
    Failed TLS handshakes and SASL authentications per second, over the last minute.
kafka_server_socket_server_metrics_successful_reauthentication_total | counter | listener, networkProcessor | socket-server-metrics successful-reauthentication-total
    Re-authentications.
kafka_server_socket_server_metrics_successful_reauthentication_rate | gauge | listener, networkProcessor | socket-server-metrics successful-reauthentication-rate
    Re-authentications per second, over the last minute.
kafka_server_socket_server_metrics_failed_reauthentication_total | counter | listener, networkProcessor | socket-server-metrics failed-reauthentication-total
    Connections closed because re-authentication failed.
kafka_server_socket_server_metrics_failed_reauthentication_rate | gauge | listener, networkProcessor | socket-server-metrics failed-reauthentication-rate
    Connections closed per second because re-authentication failed, over the last minute.
kafka_server_socket_server_metrics_successful_authentication_no_reauth_total | counter | listener, networkProcessor | socket-server-metrics successful-authentication-no-reauth-total
    Authentications of clients that do not support re-authentication.
kafka_server_socket_server_metrics_connections_software | gauge | clientSoftwareName, clientSoftwareVersion, listener, networkProcessor | socket-server-metrics connections
    Connections open, by the client's name and version.
kafka_server_socketservermetrics_connection_count | gauge | listener, network_processor | Confluent
    Connections open.
kafka_server_socketservermetrics_connection_creation_total | counter | listener, network_processor | Confluent
    Connections accepted.
kafka_server_socketservermetrics_connection_creation_rate | gauge | listener, network_processor | Confluent
    Connections accepted per second, over the last minute.
kafka_server_socketservermetrics_connection_close_total | counter | listener, network_processor | Confluent
    Connections closed.
kafka_server_socketservermetrics_connection_close_rate | gauge | listener, network_processor | Confluent
    Connections closed per second, over the last minute.
kafka_server_socketservermetrics_successful_authentication_total | counter | listener, network_processor | Confluent
    Successful TLS handshakes with a certificate, and successful SASL authentications.
kafka_server_socketservermetrics_successful_authentication_rate | gauge | listener, network_processor | Confluent
    Successful authentications per second, over the last minute.
kafka_server_socketservermetrics_failed_authentication_total | counter | listener, network_processor | Confluent
    Connections that were closed because their TLS handshake or SASL authentication failed.
kafka_server_socketservermetrics_failed_authentication_rate | gauge | listener, network_processor | Confluent
    Failed TLS handshakes and SASL authentications per second, over the last minute.
kafka_server_socketservermetrics_successful_reauthentication_total | counter | listener, network_processor | Confluent
    Re-authentications.
kafka_server_socketservermetrics_successful_reauthentication_rate | gauge | listener, network_processor | Confluent
    Re-authentications per second, over the last minute.
kafka_server_socketservermetrics_failed_reauthentication_total | counter | listener, network_processor | Confluent
    Connections closed because re-authentication failed.
kafka_server_socketservermetrics_failed_reauthentication_rate | gauge | listener, network_processor | Confluent
    Connections closed per second because re-authentication failed, over the last minute.
kafka_server_socketservermetrics_successful_authentication_no_reauth_total | counter | listener, network_processor | Confluent
    Authentications of clients that do not support re-authentication.
kafka_server_socketservermetrics_connections | gauge | client_software_name, client_software_version, listener, network_processor | Confluent
    Connections open, by the client's name and version.
kafka_network_socketserver_networkprocessoravgidle_percent | gauge | | SocketServer NetworkProcessorAvgIdlePercent
    The share of time, 0 to 1, that the event loop is idle.
kafka_network_acceptor_acceptorblockedpercent | gauge | listener | Confluent
    Always 0: accepting a connection never waits for another thread.
kafka_network_socketserver_expiredconnectionskilledcount | gauge | | SocketServer ExpiredConnectionsKilledCount
    Connections closed because they were used after their SASL session had expired.
kafka_network_socketserver_memorypoolused | gauge | | SocketServer MemoryPoolUsed
    Bytes held for requests.
kafka_network_socketserver_memorypoolavailable | gauge | | SocketServer MemoryPoolAvailable
    Bytes that may still be held for requests.
kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent | gauge | | KafkaRequestHandlerPool RequestHandlerAvgIdlePercent
    The share of time, 0 to 1, that the event loop is idle; equals NetworkProcessorAvgIdlePercent.

# Replicas
kafka_server_replicamanager_partitioncount | gauge | | ReplicaManager PartitionCount
    Partitions hosted here.
kafka_server_replicamanager_leadercount | gauge | | ReplicaManager LeaderCount
    Partitions led by this node.
kafka_server_replicamanager_underreplicatedpartitions | gauge | | ReplicaManager UnderReplicatedPartitions
    Partitions led by this node with a replica out of sync.
kafka_server_replicamanager_underminisrpartitioncount | gauge | | ReplicaManager UnderMinIsrPartitionCount
    Partitions led by this node with fewer in-sync replicas than min.insync.replicas: writes with acks=all are rejected.
kafka_server_replicamanager_atminisrpartitioncount | gauge | | ReplicaManager AtMinIsrPartitionCount
    Partitions led by this node with exactly min.insync.replicas replicas in sync.
kafka_server_replicamanager_offlinereplicacount | gauge | | ReplicaManager OfflineReplicaCount
    Replicas in log directories that have failed.
kafka_server_replicamanager_reassigningpartitions | gauge | | ReplicaManager ReassigningPartitions
    Partitions led by this node whose replicas are being moved.
kafka_server_replicamanager_produceridcount | gauge | | ReplicaManager ProducerIdCount
    Tracked producer ids, over all partitions here.
kafka_server_replicamanager_partitionswithlatetransactionscount | gauge | | ReplicaManager PartitionsWithLateTransactionsCount
    Partitions led by this node with a transaction that is open for much longer than any may take: it hangs.
kafka_server_replicamanager_isrshrinks_total | counter | | ReplicaManager IsrShrinksPerSec
    How often a partition led by this node lost an in-sync replica.
kafka_server_replicamanager_isrexpands_total | counter | | ReplicaManager IsrExpandsPerSec
    How often a partition led by this node got an in-sync replica back.
kafka_server_replicafetchermanager_maxlag | gauge | clientId, clientid | ReplicaFetcherManager MaxLag
    The most records that a partition followed here is behind its leader.
kafka_server_replicafetchermanager_failedpartitionscount | gauge | clientId, clientid | ReplicaFetcherManager FailedPartitionsCount
    Partitions followed here whose leader returns errors, or has an epoch that is not known here yet.
kafka_server_replicafetchermanager_minfetchrate | gauge | clientId, clientid | ReplicaFetcherManager MinFetchRate
    Fetches per second of the slowest replica fetcher, over the last minute; 0 if nothing is followed.
kafka_server_leaderreplication_byte_rate | gauge | | LeaderReplication byte-rate
    Bytes per second sent to followers of throttled replicas, over the windows of the replication quota.
kafka_server_followerreplication_byte_rate | gauge | | FollowerReplication byte-rate
    Bytes per second fetched for throttled replicas.
kafka_server_alterlogdirsreplication_byte_rate | gauge | | AlterLogDirsReplication byte-rate
    Bytes per second copied between log directories.

# Quotas of clients
kafka_server_produce_byte_rate | gauge | user, client_id | Produce byte-rate
    Bytes per second that a client, or a user with all clients, produces, over the windows of the quota.
kafka_server_produce_throttle_time | gauge | user, client_id | Produce throttle-time
    Milliseconds that the client was throttled by its quota for producing, on average over the throttled requests of the last minute.
kafka_server_fetch_byte_rate | gauge | user, client_id | Fetch byte-rate
    Bytes per second that a client, or a user with all clients, fetches.
kafka_server_fetch_throttle_time | gauge | user, client_id | Fetch throttle-time
    Milliseconds that the client was throttled by its quota for fetching.
kafka_server_request_request_time | gauge | user, client_id | Request request-time
    The share of the event loop's time, in percent, that the client's requests take.
kafka_server_request_throttle_time | gauge | user, client_id | Request throttle-time
    Milliseconds that the client was throttled by its quota for request time.
kafka_server_request_exempt_request_time | gauge | | Request exempt-request-time
    The share of the time, in percent, of requests that are exempt from quotas: those of other nodes.
kafka_server_controllermutation_mutation_rate | gauge | user, client_id | ControllerMutation mutation-rate
    Partitions per second that the client creates and deletes.
kafka_server_controllermutation_tokens | gauge | user, client_id | ControllerMutation tokens
    Partitions that the client may still create or delete at once; below 0 it has to wait.
kafka_server_controllermutation_throttle_time | gauge | user, client_id | ControllerMutation throttle-time
    Milliseconds that the client was throttled by its quota for changes to topics.

# Authorization
kafka_server_plugins_authorization_allowed_rate_per_minute | gauge | config, class, role | plugins authorization-allowed-rate-per-minute
    Requests that the authorizer allowed in the last minute.
kafka_server_plugins_authorization_denied_rate_per_minute | gauge | config, class, role | plugins authorization-denied-rate-per-minute
    Requests that the authorizer denied in the last minute.
kafka_server_plugins_authorization_request_rate_per_minute | gauge | config, class, role | plugins authorization-request-rate-per-minute
    Requests that the authorizer checked in the last minute.
kafka_server_plugins_acls_total_count | gauge | config, class, role | plugins acls-total-count
    ACLs in the cluster.

# Metrics that clients push
kafka_server_client_metrics_instance_count | gauge | | client-metrics instance-count
    Clients that have asked for the metrics to push, or have pushed some.
barnabas_client_metrics_dropped_total | counter | | Barnabas
    Values that clients have pushed that were dropped at the size limit.

# The broker and its disks
kafka_server_kafkaserver_brokerstate | gauge | | KafkaServer BrokerState
    1 starting, 2 recovering, 3 running, 6 handing over before it stops, 7 stopping.
kafka_server_kafkaserver_linux_disk_read_bytes | gauge | | KafkaServer linux-disk-read-bytes
    Bytes that this process has caused to be read from disks.
kafka_server_kafkaserver_linux_disk_write_bytes | gauge | | KafkaServer linux-disk-write-bytes
    Bytes that this process has caused to be written to disks.
kafka_log_logmanager_offlinelogdirectorycount | gauge | | LogManager OfflineLogDirectoryCount
    Log directories that have failed.
kafka_log_logmanager_logdirectoryoffline | gauge | logDirectory | LogManager LogDirectoryOffline
    1 if the log directory has failed.
barnabas_log_directory_size_bytes | gauge | logDirectory | Barnabas
    The size of the file system of the log directory.
barnabas_log_directory_available_bytes | gauge | logDirectory | Barnabas
    Free space for this process on the file system of the log directory.
barnabas_log_directory_full_in_seconds | gauge | logDirectory | Barnabas
    The time until the disk is full at the last day's rate; +Inf if it does not fill or retention prevents it, and NaN in a node's first day.
barnabas_log_directory_pending_io_seconds | gauge | logDirectory | Barnabas
    The age of the oldest unfinished write or sync in the log directory.
barnabas_log_directory_sync_seconds | gauge | logDirectory | Barnabas
    The median duration of the last 15 syncs within a minute; 0 if there were fewer than three.
barnabas_log_directory_sync_wait_seconds | gauge | logDirectory | Barnabas
    How long the slower writes wait for their syncs, if that has been half a second or more for over a minute; otherwise 0.
barnabas_peer_unreachable_seconds | gauge | peer, listener | Barnabas
    For how long this broker has failed to connect to another's listener. A listener for clients appears once it has been reached.
barnabas_broker_impaired | gauge | | Barnabas
    1 while the controller gives this broker's leaderships to others, because its disk hangs or its port is closed.
kafka_log_logflushstats_logflushrateandtimems | gauge | quantile | LogFlushStats LogFlushRateAndTimeMs
    Milliseconds that flushing a log took, over the last five minutes.
kafka_log_logflushstats_logflushrateandtimems_count | untyped | | LogFlushStats LogFlushRateAndTimeMs
    How often a log was flushed, or a journal synced.
barnabas_journal_writes_total | counter | | Barnabas
    The synced writes to the journals. Each covers the latest batches of any number of partitions.
barnabas_journal_entries_total | counter | | Barnabas
    How often a journal has synced a partition's latest batches, instead of a flush of its log.
barnabas_journal_written_bytes_total | counter | | Barnabas
    The bytes that were written to the journals, with their padding.
barnabas_journal_checkpoints_total | counter | | Barnabas
    How often the logs in one half of a journal were flushed, so that it could be used again.
kafka_server_brokermetadatametrics_last_applied_record_offset | gauge | | broker-metadata-metrics last-applied-record-offset
    The offset of the last metadata record that this broker has applied.
kafka_server_brokermetadatametrics_last_applied_record_timestamp | gauge | | broker-metadata-metrics last-applied-record-timestamp
    When the last applied metadata record was written, in milliseconds since 1970.
kafka_server_brokermetadatametrics_last_applied_record_lag_ms | gauge | | broker-metadata-metrics last-applied-record-lag-ms
    Milliseconds since the last applied metadata record was written.
kafka_server_brokermetadatametrics_metadata_apply_error_count | gauge | | broker-metadata-metrics metadata-apply-error-count
    1 once metadata could not be acted on; the node stops then.

# Compaction
kafka_log_logcleanermanager_uncleanable_partitions_count | gauge | logDirectory | LogCleanerManager uncleanable-partitions-count
    Partitions whose log could not be compacted when that was last tried.
kafka_log_logcleanermanager_uncleanable_bytes | gauge | logDirectory | LogCleanerManager uncleanable-bytes
    Bytes that should be compacted in logs that could not be.
kafka_log_logcleanermanager_max_dirty_percent | gauge | | LogCleanerManager max-dirty-percent
    The largest share of a log that has not been compacted yet.
kafka_log_logcleanermanager_time_since_last_run_ms | gauge | | LogCleanerManager time-since-last-run-ms
    Milliseconds since the cleaner last looked for logs to compact.
kafka_log_logcleaner_max_clean_time_secs | gauge | | LogCleaner max-clean-time-secs
    How long the last pass over a log took; with several cleaners, the longest of their last ones.
kafka_log_logcleaner_max_compaction_delay_secs | gauge | | LogCleaner max-compaction-delay-secs
    The longest that records have waited beyond max.compaction.lag.ms.
kafka_log_logcleaner_cleaner_recopy_percent | gauge | | LogCleaner cleaner-recopy-percent
    The share of the logs that the last passes retained.
kafka_log_logcleaner_max_buffer_utilization_percent | gauge | | LogCleaner max-buffer-utilization-percent
    How full the table of keys was. A log that fills it takes several passes.
kafka_log_logcleaner_deadthreadcount | gauge | | LogCleaner DeadThreadCount
    Compaction processes that died on logs that are still uncleanable, and were replaced.

# Controller and quorum
kafka_controller_kafkacontroller_activecontrollercount | gauge | | KafkaController ActiveControllerCount
    1 on the active controller.
kafka_controller_kafkacontroller_activebrokercount | gauge | | KafkaController ActiveBrokerCount
    Brokers that are registered and not fenced.
kafka_controller_kafkacontroller_fencedbrokercount | gauge | | KafkaController FencedBrokerCount
    Brokers that are registered and fenced.
kafka_controller_kafkacontroller_globaltopiccount | gauge | | KafkaController GlobalTopicCount
    Topics of the cluster.
kafka_controller_kafkacontroller_globalpartitioncount | gauge | | KafkaController GlobalPartitionCount
    Partitions of the cluster.
kafka_controller_kafkacontroller_offlinepartitionscount | gauge | | KafkaController OfflinePartitionsCount
    Partitions without a leader.
kafka_controller_kafkacontroller_preferredreplicaimbalancecount | gauge | | KafkaController PreferredReplicaImbalanceCount
    Partitions that are not led by the first of their replicas.
kafka_controller_kafkacontroller_metadataerrorcount | gauge | | KafkaController MetadataErrorCount
    1 once this controller failed over metadata; the node stops then.
kafka_controller_kafkacontroller_lastappliedrecordoffset | gauge | | KafkaController LastAppliedRecordOffset
    The last record of the metadata log that this controller has applied.
kafka_controller_kafkacontroller_lastcommittedrecordoffset | gauge | | KafkaController LastCommittedRecordOffset
    The last record of the metadata log that is committed.
kafka_controller_kafkacontroller_lastappliedrecordlagms | gauge | | KafkaController LastAppliedRecordLagMs
    How long ago the last record was written that this controller has applied, in milliseconds.
kafka_controller_controllerstats_uncleanleaderelections_total | counter | | ControllerStats UncleanLeaderElectionsPerSec
    Partitions that got a leader which was not in sync, since this node started.
kafka_server_raftmetrics_current_state | gauge | current_state | raft-metrics current-state
    1 for this node's role in the quorum.
kafka_server_raftmetrics_current_leader | gauge | | raft-metrics current-leader
    The leader of the quorum, -1 while there is none or it has not responded for `controller.quorum.fetch.timeout.ms`.
kafka_server_raftmetrics_current_vote | gauge | | raft-metrics current-vote
    The node that this one has voted for in the current epoch, -1 for none.
kafka_server_raftmetrics_current_epoch | gauge | | raft-metrics current-epoch
    The epoch of the quorum.
kafka_server_raftmetrics_high_watermark | gauge | | raft-metrics high-watermark
    All records before this offset are committed; -1 while it is not known.
kafka_server_raftmetrics_log_end_offset | gauge | | raft-metrics log-end-offset
    Where the next record of the metadata log goes.
kafka_server_raftmetrics_append_records_rate | gauge | | raft-metrics append-records-rate
    Records appended to the metadata log by this node as leader, per second, over the last minute.
kafka_server_raftmetrics_fetch_records_rate | gauge | | raft-metrics fetch-records-rate
    Records fetched from the leader of the quorum, per second, over the last minute.
kafka_server_raftmetrics_commit_latency_avg | gauge | | raft-metrics commit-latency-avg
    Milliseconds that an entry took to be committed, on average over the last minute; NaN where there was none.
kafka_server_raftmetrics_commit_latency_max | gauge | | raft-metrics commit-latency-max
    The most milliseconds that an entry took to be committed in the last minute.
kafka_server_raftchannelmetrics_incoming_byte_total | counter | | raft-channel-metrics incoming-byte-total
    Bytes that came from other members of the quorum, in response to this node's requests.
kafka_server_raftchannelmetrics_outgoing_byte_total | counter | | raft-channel-metrics outgoing-byte-total
    Bytes of this node's requests to other members of the quorum.
kafka_server_raftchannelmetrics_request_total | counter | | raft-channel-metrics request-total
    Requests of this node to other members of the quorum.
kafka_server_raftchannelmetrics_response_total | counter | | raft-channel-metrics response-total
    Responses of other members of the quorum to this node's requests.
kafka_server_raftmetrics_number_of_voters | gauge | | raft-metrics number-of-voters
    Voters of the quorum.

# Groups
kafka_coordinator_group_groupmetadatamanager_numgroups | gauge | | GroupMetadataManager NumGroups
    Consumer groups that this node coordinates.
kafka_coordinator_group_groupmetadatamanager_numgroupsempty | gauge | | GroupMetadataManager NumGroupsEmpty
    Consumer groups without members.
kafka_coordinator_group_groupmetadatamanager_numgroupspreparingrebalance | gauge | | GroupMetadataManager NumGroupsPreparingRebalance
    Consumer groups that wait for members to join.
kafka_coordinator_group_groupmetadatamanager_numgroupscompletingrebalance | gauge | | GroupMetadataManager NumGroupsCompletingRebalance
    Consumer groups that wait for their assignment.
kafka_coordinator_group_groupmetadatamanager_numgroupsstable | gauge | | GroupMetadataManager NumGroupsStable
    Consumer groups that have their assignment.
kafka_coordinator_group_groupmetadatamanager_numgroupsdead | gauge | | GroupMetadataManager NumGroupsDead
    Consumer groups that are being removed.
kafka_coordinator_group_groupmetadatamanager_numoffsets | gauge | | GroupMetadataManager NumOffsets
    Committed offsets that this node keeps.
kafka_server_group_coordinator_metrics_group_count | gauge | protocol | group-coordinator-metrics group-count
    Groups that this node coordinates, by their protocol: classic, consumer, share or streams.
kafka_server_group_coordinator_metrics_consumer_group_count | gauge | state | group-coordinator-metrics consumer-group-count
    Groups of the consumer protocol that this node coordinates, by state.
kafka_server_group_coordinator_metrics_num_partitions | gauge | state | group-coordinator-metrics num-partitions
    Partitions of __consumer_offsets that this node leads, by state: loading, active or failed.
kafka_server_group_coordinator_metrics_offset_commit_count | untyped | | group-coordinator-metrics offset-commit-count
    Offsets committed.
kafka_server_group_coordinator_metrics_offset_commit_rate | gauge | | group-coordinator-metrics offset-commit-rate
    Offsets committed, per second.
kafka_server_group_coordinator_metrics_offset_expiration_count | untyped | | group-coordinator-metrics offset-expiration-count
    Offsets removed because their retention time was over.
kafka_server_group_coordinator_metrics_offset_expiration_rate | gauge | | group-coordinator-metrics offset-expiration-rate
    Offsets removed because their retention time was over, per second.
kafka_server_group_coordinator_metrics_offset_deletion_count | untyped | | group-coordinator-metrics offset-deletion-count
    Offsets deleted on request.
kafka_server_group_coordinator_metrics_offset_deletion_rate | gauge | | group-coordinator-metrics offset-deletion-rate
    Offsets deleted on request, per second.
kafka_server_group_coordinator_metrics_group_completed_rebalance_count | untyped | | group-coordinator-metrics group-completed-rebalance-count
    Rebalances of classic groups that are complete.
kafka_server_group_coordinator_metrics_group_completed_rebalance_rate | gauge | | group-coordinator-metrics group-completed-rebalance-rate
    Rebalances of classic groups that are complete, per second.
kafka_server_group_coordinator_metrics_consumer_group_rebalance_count | untyped | | group-coordinator-metrics consumer-group-rebalance-count
    Rebalances (epoch bumps) of consumer protocol groups.
kafka_server_group_coordinator_metrics_consumer_group_rebalance_rate | gauge | | group-coordinator-metrics consumer-group-rebalance-rate
    Rebalances (epoch bumps) of consumer protocol groups, per second.
kafka_server_group_coordinator_metrics_share_group_count | gauge | state | group-coordinator-metrics share-group-count
    Share groups that this node coordinates, by state.
kafka_server_group_coordinator_metrics_share_group_rebalance_count | untyped | | group-coordinator-metrics share-group-rebalance-count
    Rebalances (epoch bumps) of share groups.
kafka_server_group_coordinator_metrics_share_group_rebalance_rate | gauge | | group-coordinator-metrics share-group-rebalance-rate
    Rebalances (epoch bumps) of share groups, per second.
kafka_server_group_coordinator_metrics_streams_group_count | gauge | state | group-coordinator-metrics streams-group-count
    Streams groups that this node coordinates, by state.
kafka_server_group_coordinator_metrics_streams_group_rebalance_count | untyped | | group-coordinator-metrics streams-group-rebalance-count
    Rebalances (epoch bumps) of streams groups.
kafka_server_group_coordinator_metrics_streams_group_rebalance_rate | gauge | | group-coordinator-metrics streams-group-rebalance-rate
    Rebalances (epoch bumps) of streams groups, per second.
barnabas_group_rebalances_total | counter | | Barnabas
    Rebalances completed.
barnabas_group_offset_commits_total | counter | | Barnabas
    Offsets committed.

# Queues
kafka_server_sharegroupmetrics_recordacknowledgements_total | counter | ackType | ShareGroupMetrics RecordAcknowledgementsPerSec
    Records that members of share groups have acknowledged: Accept, Release, Reject or Renew.
kafka_server_sharesessioncache_sharesessionscount | gauge | | ShareSessionCache ShareSessionsCount
    Share sessions: one for each member that fetches from this node.
kafka_server_sharesessioncache_sharesessionevictions_total | counter | | ShareSessionCache ShareSessionEvictionsPerSec
    Share sessions that ended because their connection was lost.
kafka_server_share_coordinator_metrics_num_partitions | gauge | state | share-coordinator-metrics num-partitions
    Partitions of __share_group_state that this node leads, by state: loading, active or failed.
kafka_server_share_coordinator_metrics_write_total | counter | | share-coordinator-metrics write-total
    Writes of the state of share partitions that this node's share coordinator was asked for.
kafka_server_share_coordinator_metrics_write_rate | gauge | | share-coordinator-metrics write-rate
    Writes of the state of share partitions that this node's share coordinator was asked for, per second.
barnabas_share_deliveries_total | counter | | Barnabas
    Records handed out to members of share groups. Each delivery of a record counts.
barnabas_share_lock_timeouts_total | counter | | Barnabas
    Records whose lock expired before their member acknowledged them.
barnabas_share_over_delivery_limit_total | counter | | Barnabas
    Records archived because they reached the delivery limit of their share group.
barnabas_share_dead_letters_total | counter | | Barnabas
    Records written to dead letter topics.
barnabas_share_dead_letters_without_value_total | counter | | Barnabas
    Dead letters that lack the value that their group copies, because it was too large, deleted or unreadable.
barnabas_share_dead_letters_failed_total | counter | | Barnabas
    Records archived although their dead letter topic did not take them.

# Transactions
kafka_coordinator_transaction_transactionmarkerchannelmanager_unknowndestinationqueuesize | gauge | | TransactionMarkerChannelManager UnknownDestinationQueueSize
    Markers whose partition has no leader that can be reached, or has not taken them yet.
kafka_coordinator_transaction_transactionmarkerchannelmanager_logappendretryqueuesize | gauge | | TransactionMarkerChannelManager LogAppendRetryQueueSize
    Transactions whose markers are written, and whose completion is about to be recorded.
barnabas_transactions | gauge | state | Barnabas
    Transactional ids that this node coordinates, by the state of their last transaction.
barnabas_transactions_completed_total | counter | outcome | Barnabas
    Transactions completed by this node: commit or abort.
barnabas_transactions_timed_out_total | counter | | Barnabas
    Transactions aborted because they took too long.

# Tiered storage
kafka_server_brokertopicmetrics_remotecopyrequests_total | counter | topic? | BrokerTopicMetrics RemoteCopyRequestsPerSec
    Uploads of segments to remote storage. Like this whole section, only on a broker with an object store.
kafka_server_brokertopicmetrics_remotecopyerrors_total | counter | topic? | BrokerTopicMetrics RemoteCopyErrorsPerSec
    Failed attempts to copy a segment.
kafka_server_brokertopicmetrics_remotecopybytes_total | counter | topic? | BrokerTopicMetrics RemoteCopyBytesPerSec
    Bytes of segments copied to remote storage.
kafka_server_brokertopicmetrics_remotefetchrequests_total | counter | topic? | BrokerTopicMetrics RemoteFetchRequestsPerSec
    Reads of remote segments, including those that the cache served.
kafka_server_brokertopicmetrics_remotefetcherrors_total | counter | topic? | BrokerTopicMetrics RemoteFetchErrorsPerSec
    Failed reads of remote segments.
kafka_server_brokertopicmetrics_remotefetchbytes_total | counter | topic? | BrokerTopicMetrics RemoteFetchBytesPerSec
    Bytes read from remote segments.
kafka_server_brokertopicmetrics_remotedeleterequests_total | counter | topic? | BrokerTopicMetrics RemoteDeleteRequestsPerSec
    Attempts to delete a remote segment.
kafka_server_brokertopicmetrics_remotedeleteerrors_total | counter | topic? | BrokerTopicMetrics RemoteDeleteErrorsPerSec
    Failed attempts to delete a remote segment.
kafka_server_brokertopicmetrics_buildremotelogauxstaterequests_total | counter | topic? | BrokerTopicMetrics BuildRemoteLogAuxStateRequestsPerSec
    Attempts of followers to start after the remote part of a log.
kafka_server_brokertopicmetrics_buildremotelogauxstateerrors_total | counter | topic? | BrokerTopicMetrics BuildRemoteLogAuxStateErrorsPerSec
    Failed attempts of followers to start after the remote part of a log.
kafka_server_brokertopicmetrics_remotecopylagbytes | gauge | topic? | BrokerTopicMetrics RemoteCopyLagBytes
    Bytes of closed segments that are not copied yet, in the partitions that this broker leads.
kafka_server_brokertopicmetrics_remotecopylagsegments | gauge | topic? | BrokerTopicMetrics RemoteCopyLagSegments
    Closed segments that are not copied yet, in the partitions that this broker leads.
kafka_server_brokertopicmetrics_remotedeletelagbytes | gauge | topic? | BrokerTopicMetrics RemoteDeleteLagBytes
    Bytes of remote segments whose deletion has started and not finished.
kafka_server_brokertopicmetrics_remotedeletelagsegments | gauge | topic? | BrokerTopicMetrics RemoteDeleteLagSegments
    Remote segments whose deletion has started and not finished.
kafka_server_brokertopicmetrics_remotelogsizebytes | gauge | topic? | BrokerTopicMetrics RemoteLogSizeBytes
    Bytes of remote segments, before compression, in the partitions that this broker leads.
kafka_server_brokertopicmetrics_remotelogsizecomputationtime | gauge | topic? | BrokerTopicMetrics RemoteLogSizeComputationTime
    Always 0, because the size is a running total.
kafka_server_brokertopicmetrics_remotelogmetadatacount | gauge | topic? | BrokerTopicMetrics RemoteLogMetadataCount
    Remote segments in any state, in the partitions that this broker leads.
barnabas_tiered_copy_stalled_seconds | gauge | topic? | Barnabas
    The longest time for which a partition has had a segment to copy, without finishing a copy.
barnabas_tiered_store_up | gauge | | Barnabas
    0 while the check of the object store fails. It runs at the start and after a failed request.
barnabas_tiered_metadata_loaded | gauge | | Barnabas
    1 once this broker has read all of __remote_log_metadata, which is created with the first tiered topic.
barnabas_tiered_reads_in_progress | gauge | | Barnabas
    Remote reads of fetches that have not finished.
barnabas_tiered_read_seconds | histogram | | Barnabas
    The duration of the remote reads of fetches.
kafka_log_remote_remotelogmanager_retentionsizeinpercent | gauge | topic, partition | RemoteLogManager RetentionSizeInPercent
    The size of a tiered partition as a percentage of retention.bytes; 0 without that limit.
kafka_log_remote_remotelogmanager_localretentionsizeinpercent | gauge | topic, partition | RemoteLogManager LocalRetentionSizeInPercent
    Its local size as a percentage of local.retention.bytes; 0 without that limit.
kafka_log_remote_remotelogmanager_remotelogmanagertasksavgidle_percent | gauge | | RemoteLogManager RemoteLogManagerTasksAvgIdlePercent
    The unused fraction of remote.log.manager.copier.thread.pool.size, from 0 to 1.
kafka_log_remote_remotestoragethreadpool_remotelogreadertaskqueuesize | gauge | | RemoteStorageThreadPool RemoteLogReaderTaskQueueSize
    Remote reads in progress beyond remote.log.reader.threads.
kafka_log_remote_remotestoragethreadpool_remotelogreaderavgidle_percent | gauge | | RemoteStorageThreadPool RemoteLogReaderAvgIdlePercent
    The unused fraction of remote.log.reader.threads, from 0 to 1.
kafka_log_remote_remotelogmanager_remotelogreaderfetchrateandtimems_count | untyped | | RemoteLogManager RemoteLogReaderFetchRateAndTimeMs
    Finished remote reads of fetches. barnabas_tiered_read_seconds has their durations.
kafka_server_remotelogmanager_remote_copy_throttle_time_avg | gauge | | RemoteLogManager remote-copy-throttle-time-avg
    The average milliseconds by which the quota delayed copies in the last minute; NaN if it delayed none.
kafka_server_remotelogmanager_remote_fetch_throttle_time_avg | gauge | | RemoteLogManager remote-fetch-throttle-time-avg
    The average milliseconds by which the quota delayed remote reads in the last minute; NaN if it delayed none.

# Cluster file
barnabas_cluster_file_state | gauge | state | Barnabas
    1 for the current state: pending, applied, withheld (in part) or failed. Only with barnabas.apply.file.

# Refusals
barnabas_refusal_problems | gauge | kind | Barnabas
    Things that the broker keeps refusing or dropping, and its repeated crashes; `barnabas doctor` names the users and topics.

# Safeguards
barnabas_safeguards_active | gauge | reason | Barnabas
    Partitions, folders or settings for which the broker keeps data that it is in doubt about; `barnabas doctor` explains each.
barnabas_log_holes | gauge | | Barnabas
    Ranges of offsets that are damaged or lost in this broker's logs, and not repaired yet.
barnabas_log_repairs_total | counter | | Barnabas
    Segments that were repaired from other replicas, or whose wrong indexes were rebuilt.
barnabas_scrub_age_seconds | gauge | | Barnabas
    Seconds since the scrubber last finished reading all segments; NaN before the first time.

# Backup
barnabas_backup_age_seconds | gauge | | Barnabas
    Seconds since the backup last had all committed records; it stays low in an idle cluster. Only with barnabas.backup.url.
barnabas_backup_proven_age_seconds | gauge | | Barnabas
    Seconds since a check last found everything that a restore of the newest point reads; before the first, since the start.
barnabas_backup_state | gauge | state | Barnabas
    1 for the state of the backup: starting, ok, incomplete, damaged, failing, fenced or unsupported.
barnabas_backup_on_data_disk | gauge | | Barnabas
    1 if the backup's folder is on the same disk as the data of this node from `init`.
barnabas_backup_point | gauge | | Barnabas
    The number of the latest backup point; 0 if there is none.
barnabas_backup_uploaded_bytes_total | counter | | Barnabas
    Bytes of records that this broker has uploaded to the backup.

# Process
process_cpu_seconds_total | counter | | customary
    CPU time used, user and system.
process_start_time_seconds | gauge | | customary
    When the process started, in seconds since 1970.
process_resident_memory_bytes | gauge | | customary
    Memory in use.
process_virtual_memory_bytes | gauge | | customary
    Virtual memory in use.
process_open_fds | gauge | | customary
    Open files and sockets.
process_max_fds | gauge | | customary
    The limit of open files and sockets.
barnabas_certificate_expiry_timestamp_seconds | gauge | listener, certificate | Barnabas
    When a TLS listener's own certificate (node), or the first of its CAs (ca), expires.
barnabas_certificate_warning_timestamp_seconds | gauge | listener, certificate | Barnabas
    When its renewal is overdue: 30 days before that, or for a node's certificate a fifth of its lifetime if that is less.
barnabas_listener_certificate_invalid | gauge | | Barnabas
    1 if the certificate that a node from `init` shows to applications lacks the advertised name or a trusted issuer.
barnabas_registry_failing | gauge | | Barnabas
    1 if the process of the node's schema registry, or its last health check, has failed.
barnabas_saturated | gauge | resource | Barnabas
    1 if the broker has been short of cpu, memory or request_memory for minutes, or gets too many new_producers.
barnabas_retention_held | gauge | | Barnabas
    1 while retention is on hold after a restore or an adoption.
barnabas_setting_info | gauge | key, value | Barnabas
    1, with each setting for retention or durability that all brokers should share.
barnabas_build_info | gauge | version, kafka_version, python_version | Barnabas
    1, with the versions of Barnabas, of the Apache Kafka that it follows, and of Python.
barnabas_event_loop_lag_seconds | histogram | | Barnabas
    How late timers of the event loop fire: all other work on this node may wait for so long.
barnabas_request_duration_seconds | histogram | request | Barnabas
    Seconds from receiving a request to having its response. Can be added up over nodes.
barnabas_request_exceptions_total | counter | request | Barnabas
    Requests that failed because of a bug; the log has more.
barnabas_connections_refused_total | counter | | Barnabas
    Connections rejected because there were too many.
barnabas_http_connections_refused_total | counter | | Barnabas
    Connections to this page rejected, or closed to make room, because there were too many.
barnabas_metrics_dropped_samples | gauge | | Barnabas
    Series dropped at the page's size limit: the last partitions and groups are missing.

# Partitions
kafka_cluster_partition_replicascount | gauge | topic, partition | Partition ReplicasCount
    Replicas of the partition if this node leads it, else 0.
kafka_cluster_partition_insyncreplicascount | gauge | topic, partition | Partition InSyncReplicasCount
    Replicas in sync if this node leads the partition, else 0.
kafka_cluster_partition_underreplicated | gauge | topic, partition | Partition UnderReplicated
    1 if a replica of the partition is out of sync.
kafka_cluster_partition_underminisr | gauge | topic, partition | Partition UnderMinIsr
    1 if fewer than min.insync.replicas replicas are in sync.
kafka_cluster_partition_atminisr | gauge | topic, partition | Partition AtMinIsr
    1 if exactly min.insync.replicas replicas are in sync.
kafka_cluster_partition_laststableoffsetlag | gauge | topic, partition | Partition LastStableOffsetLag
    Records between the last stable offset and the high watermark: of open transactions.
kafka_log_log_size | gauge | topic, partition | Log Size
    Bytes in the partition's log.
kafka_log_log_numlogsegments | gauge | topic, partition | Log NumLogSegments
    Segments of the partition's log.
kafka_log_log_logstartoffset | gauge | topic, partition | Log LogStartOffset
    The first offset in the partition's log.
kafka_log_log_logendoffset | gauge | topic, partition | Log LogEndOffset
    The offset of the partition's next record.

# Offsets and lag
kafka_brokers | gauge | | kafka_exporter
    Brokers that are registered and not fenced.
kafka_broker_info | gauge | id, address | kafka_exporter
    1, with the id and the address of a broker.
kafka_topic_partitions | gauge | topic | kafka_exporter
    Partitions of the topic.
kafka_topic_partition_leader | gauge | topic, partition | kafka_exporter
    The broker that leads the partition, -1 where none does.
kafka_topic_partition_replicas | gauge | topic, partition | kafka_exporter
    Replicas of the partition.
kafka_topic_partition_in_sync_replica | gauge | topic, partition | kafka_exporter
    Replicas of the partition that are in sync.
kafka_topic_partition_leader_is_preferred | gauge | topic, partition | kafka_exporter
    1 if the partition's first replica leads it.
kafka_topic_partition_under_replicated_partition | gauge | topic, partition | kafka_exporter
    1 if a replica of the partition is out of sync.
kafka_topic_partition_current_offset | gauge | topic, partition | kafka_exporter
    The high watermark, of partitions that this node leads.
kafka_topic_partition_oldest_offset | gauge | topic, partition | kafka_exporter
    The first offset, of partitions that this node leads.
kafka_consumergroup_members | gauge | consumergroup | kafka_exporter
    Members of the group.
kafka_consumergroup_current_offset_sum | gauge | consumergroup, topic | kafka_exporter
    The sum of the group's committed offsets in the topic.
kafka_consumergroup_lag_sum | gauge | consumergroup, topic | kafka_exporter
    The sum of the group's lag in the topic; missing where that of a partition is.
kafka_consumergroup_current_offset | gauge | consumergroup, topic, partition | kafka_exporter
    The group's committed offset.
kafka_consumergroup_lag | gauge | consumergroup, topic, partition | kafka_exporter
    Records between the committed offset and the high watermark, wherever the partition is led.
barnabas_group_lag_seconds | gauge | consumergroup | Barnabas
    How long the group's oldest unread record has waited; a lower bound after its coordinator has changed, and NaN without a sample.
barnabas_group_offset_unmoved_seconds | gauge | consumergroup | Barnabas
    The time since the committed offset last moved in the partitions that decide the group's progress.
barnabas_group_progress | gauge | consumergroup, progress | Barnabas
    1, with the group's progress: keeping up, catching up, falling behind, stuck, no members or unknown.
barnabas_group_overdue_seconds | gauge | consumergroup, kind | Barnabas
    How long records have waited for a group or queue, if that is known to be beyond its limit, with the kind of `doctor`'s finding. Other groups have 0 and the kind none.
barnabas_group_retention_used_ratio | gauge | consumergroup | Barnabas
    The share of their retention that the unread records of an active group have used.
kafka_server_sharepartitionmetrics_inflightmessagecount | gauge | group, topic, partition | SharePartitionMetrics InFlightMessageCount
    Offsets from a share group's start offset to the end of the last batch handed out, while the group has members at this leader.
barnabas_share_group_lag | gauge | group, topic, partition | Barnabas
    Records that a share group has neither accepted nor archived, wherever the partition is led.
"""


class Metric(NamedTuple):
    name: str
    type: str
    labels: tuple[str, ...]
    all_topics: bool  # there is a series without labels as well
    origin: str
    documentation: str
    section: str

    @property
    def help(self) -> str:
        """The metric's help text, followed by the type and name of its Kafka MBean if it has one."""
        return f"{self.documentation} ({self.origin})" if " " in self.origin else self.documentation


def _parse(table: str) -> dict[str, Metric]:
    metrics: dict[str, Metric] = {}
    section = ""
    head: list[str] = []
    for line in table.splitlines():
        if line.startswith("# "):
            section = line[2:]
        elif line.startswith(" "):
            name, kind, labels, origin = head
            split = tuple(label.strip() for label in labels.split(",") if label.strip())
            plain = tuple(label.rstrip("?") for label in split)
            metrics[name] = Metric(name, kind, plain, plain != split, origin, line.strip(), section)
        elif line:
            head = [cell.strip() for cell in line.split("|")]
    return metrics


METRICS: Final = _parse(_TABLE)
