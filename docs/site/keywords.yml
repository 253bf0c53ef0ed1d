# Further words under which the search finds a page or a section: the user's goal, where the text has only the means.
# A word that means the same everywhere belongs in synonyms.txt. The build fails if an address does not exist.
overview: what is Barnabas, features, comparison with Kafka, alternative, licence
start/install: download, pip, pipx, uv, Ubuntu, Debian, Linux, Homebrew
start/install#platforms: supported operating systems, Windows, WSL, Raspberry Pi, ARM, Apple Silicon, Python version
start/tutorial: first message, first producer and consumer, learn the basics, example
start/serve: start a local broker, run Kafka on a laptop, development
start/serve#check-that-it-is-running-and-healthy: cluster health check, status, is the broker up
start/serve#default-ports-and-how-to-change-them: address already in use, port conflict
start/serve#connect-from-another-computer: remote access, expose on the network, LAN, bind to all interfaces, advertised listeners
start/containers: run in Docker, Docker Compose file, Docker image, try it in a container
start/compatibility: supported clients and Kafka versions, drop-in replacement
start/migrate: move from Kafka, replace an existing Kafka cluster
start/migrate#from-a-managed-cluster: mirror or replicate topics to another cluster
start/migrate-topics: Confluent Cloud, MSK, Aiven, Redpanda, copy topics and keep offsets
develop/clients: connect my application, client library, producer and consumer example code, SDK, publish and subscribe from my code, C#, .NET, Rust, PHP, Ruby
develop/clients#confluent-kafka: Python producer and consumer, send and receive messages in Python
develop/clients#java: Java producer and consumer, Kotlin, Scala, Maven, Gradle
develop/clients#franz-go: Go producer and consumer
develop/clients#kafkajs: Node.js producer and consumer
develop/clients#with-a-password: connect with username and password, create credentials for an application
develop/clients#recommended-settings: avoid losing messages, reliable delivery, at least once, acks
develop/client-frameworks#kafka-connect: source and sink connectors, database, Postgres, MySQL
develop/changing-applications: deploy a new version of a consumer, static membership, cooperative rebalancing
develop/pipelines: backfill, feature engineering, training set, machine learning, stream processing in Python, notebook
develop/testing: automated tests, embedded broker, fixture
develop/apply: topics as code, infrastructure as code, declarative YAML, GitOps, create topics at startup, provision
develop/commands: command line tool
develop/commands#profiles: switch between clusters, save connection settings, context
develop/topics#create-a-topic: new topic, auto-create, channel, stream
develop/topics#allow-larger-messages: maximum message size, size limit, big payload or file
develop/topics#list-topics-and-see-their-size: describe a topic, disk usage of a topic, how much disk each topic is using, count its messages
develop/topics#change-how-long-messages-are-kept: retention.ms, keep data for days, weeks or months, set the retention period, keep forever, never throw messages away, delete messages automatically
develop/topics#delete-old-messages-or-empty-a-topic: purge a topic, clear all data, delete a single message
develop/groups#list-groups-and-check-their-lag: consumer lag, how far behind, current offset, who is consuming
develop/groups#reset-offsets-to-read-messages-again: consume from the beginning, replay from a timestamp
develop/groups#skip-messages: bad or poison message, jump to the latest offset
develop/groups#run-several-consumers-in-parallel: scale consumers, multiple consumers on one topic, load balancing, fan out
develop/records#send-a-message: produce a test message from the command line
develop/records#read-the-messages-in-a-topic: see what is in a topic, view its contents, tail or watch live from the command line
develop/records#csv-and-json-files: import a file into a topic, export messages to a file, bulk load
develop/console: browse topics and messages in a web UI
develop/console#searching: find a message by key or content
develop/charts: history of traffic and lag, graphs
develop/sql: query, count, filter, join and aggregate messages, analytics
develop/dead-letters: resend, redrive or reprocess failed messages, Spring DLT, Connect DLQ
develop/queues: distribute work between workers, competing consumers, acknowledge
develop/queues#retries-and-delays: retry failed messages, delayed or scheduled delivery
develop/compaction: latest value per key, compacted topic, delete by key, GDPR
develop/registry: use Avro, Protobuf or JSON Schema, validate messages, serialize, enforce a schema
develop/schemas: schema evolution, add or remove a field, backward compatibility, breaking change
develop/rest: send and read messages with curl, without a client library
run/limits#how-large-can-a-cluster-be: capacity, sizing, maximum number of partitions, topics and connections
run/limits#hardware-requirements: how much memory, CPU and disk, system requirements
run/production: deploy on a server, set up a production cluster
run/production#what-you-need: firewall, open ports
run/production#the-first-machine: run as a systemd service, start at boot
run/production#the-console: admin password, open the web UI remotely, SSH tunnel
run/production#three-machines: set up a cluster of three nodes, add a second server, failover, survive a failure
run/operate#restarting-a-node: rolling restart without downtime, maintenance, stop or start the service
run/operate#your-own-certificate: custom TLS certificate, Let's Encrypt, certbot, renew
run/operate#a-full-disk: free up disk space
run/operate#adding-a-machine-or-a-disk: add a broker to the cluster, scale out, more storage
run/upgrade: update to a new version, install a newer release, patch
run/backup: back up my data, make or schedule backups, disaster recovery, snapshot, set up backups
run/backup-encryption: encryption at rest
run/watch: alerts, get notified by email or Slack when a broker is down, alert on consumer lag, SMS, phone, on call, when something breaks
run/metrics: monitor the cluster, scrape endpoint
run/security: secure the cluster
run/security#tls: enable TLS, encrypt traffic
run/security#authentication: require a login, password protection, add a user, change a password
run/security#acls: restrict who can read or write a topic, read-only user, grant access, give an application access to a topic
run/security#quotas: limit a noisy client
run/security#audit-log: who changed or deleted something, history of changes
run/durability: avoid data loss, lose messages in a crash
run/tiering: offload to cheap storage, long-term or infinite retention
run/rebalancing: move partitions between brokers, uneven load
fix/troubleshooting: error, problem, debug, help, not working
fix/troubleshooting#a-client-cannot-connect: connection refused, broker not available
fix/troubleshooting#a-consumer-gets-no-records: consumer is not receiving messages, reads nothing
fix/troubleshooting#records-are-gone-or-an-offset-is-out-of-range: messages are missing, or expire too early
fix/troubleshooting#a-node-does-not-start: broker crashes or exits at startup
fix/lag: consumer lag, slow or stuck consumer, how far behind
fix/recovery: disaster recovery, server died, disk failure, get data back, recover after a crash
fix/restore: restore from a backup, point in time
fix/restore#a-deleted-topic: accidentally deleted, undo
reference/glossary: meaning, definition, concepts, terminology
reference/configuration: all settings, server.properties, default values, environment variables
reference/performance#if-it-is-too-slow: improve throughput, slow producer or broker, high CPU, tuning
