# docs/other-setups/kubernetes.md explains these values. values.schema.json rejects unknown ones.

# single:    one node
# combined:  brokers.replicas nodes; the first three are also the controllers
# dedicated: brokers.replicas brokers, and controllers.replicas controllers in a StatefulSet of their own
layout: combined

image:
  # A published chart names its image. In a clone, build the Dockerfile, and push the image to your own registry.
  repository: barnabas
  # The default is the chart's appVersion.
  tag: ""
  # Such as sha256:0123...; it takes precedence over the tag.
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The name of the bootstrap service, and the prefix of all other names. The default is the release's name.
fullnameOverride: ""
clusterDomain: cluster.local

# Syncs records to disk before they are acknowledged, so that a power failure of all hosts loses none.
# log.flush.interval.messages in config or extraEnv takes precedence.
durable: true

# Additional broker settings, such as log.retention.hours: 72. Quote numbers of more than 15 digits.
config: {}

# Topics, schemas, users, ACLs and quotas, which the brokers apply when they start: the content of a file for
# `barnabas apply`. Give schemas as `text`, and the variables of `password-env` in extraEnv.
apply: {}

restore:
  # If the volumes of all pods are empty, restores the backup at barnabas.backup.url, and takes it over.
  enabled: false
  # More options of `barnabas restore`, such as ["--at=2026-01-31T09:30Z"].
  options: []

upgrade:
  # Lets `helm upgrade` begin although a pod is down or `barnabas cluster health` fails.
  allowUnhealthy: false

brokers:
  # Ignored in the single layout.
  replicas: 3
  # Lowering replicas is refused unless this is true. Decommission the brokers first.
  allowScaleDown: false
  storage:
    size: 10Gi
    # The default is the cluster's default storage class.
    className: ""
  # A node uses about one core. The page cache counts towards a memory limit.
  resources:
    requests: {cpu: 500m, memory: 512Mi}
    limits: {memory: 2Gi}
  nodeSelector: {}
  tolerations: []
  affinity: {}

# Only for the dedicated layout.
controllers:
  replicas: 3
  storage:
    size: 2Gi
    className: ""
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 1Gi}
  nodeSelector: {}
  tolerations: []
  affinity: {}

spread:
  # ScheduleAnyway prefers different zones and hosts; DoNotSchedule requires them.
  zones: ScheduleAnyway
  hosts: ScheduleAnyway
  # Sets broker.rack to the zone of the pod's host. It creates a ClusterRole that may read nodes.
  rackFromZone: false

restart:
  # A pod that is told to stop waits up to this long for /can-stop. 0 disables the wait.
  waitSeconds: 300
  # Whether it stops although partitions with one replica go offline.
  allowSingleReplica: true
  # Whether it stops although topics whose min.insync.replicas equals their replicas reject writes with acks=all.
  allowMinIsrEqualsReplicas: false
  # The additional time for the shutdown itself.
  shutdownSeconds: 60

podDisruptionBudget:
  enabled: true

tls:
  # A Secret with tls.crt, tls.key and ca.crt. It enables TLS on all listeners, and for the registry.
  secretName: ""

auth:
  # A Secret with the key `password`, which the nodes use among themselves. It enables SCRAM for clients.
  nodeSecretName: ""
  # A Secret with a key for each user, whose value is the password. Each install and upgrade applies it.
  usersSecretName: ""
  # Enables ACLs: users other than superUsers can then do only what an ACL allows. ACLs in `apply` need it.
  acls: false
  superUsers: []

external:
  # Creates a Service for each broker.
  enabled: false
  # Lets it be enabled without passwords or required client certificates. Anyone who reaches the ports can then read
  # and delete all data.
  allowAnonymous: false
  # Lets it be enabled with passwords but without TLS. Anyone on the network can then read the records, and try to
  # guess the passwords from the logins.
  allowPlaintextLogins: false
  type: NodePort
  # The name that clients use for a broker; {ordinal} stands for the pod's number. LoadBalancer requires it.
  # With NodePort, the default is the IP address of the pod's host.
  host: ""
  # With NodePort, each broker has this port plus its ordinal. With LoadBalancer, the port is 9094.
  # All must be in the cluster's range of node ports, by default 30000 to 32767.
  firstNodePort: 31090
  # Of the services. {ordinal} is replaced here too.
  annotations: {}
  loadBalancerSourceRanges: []

console:
  enabled: false
  # Additional host names by which browsers reach it, such as that of an Ingress.
  hosts: []
  resources:
    requests: {cpu: 50m, memory: 128Mi}
    limits: {memory: 512Mi}

watch:
  # Runs `barnabas doctor --watch`, which sends a message when something is wrong.
  enabled: false
  # A Secret with the key `webhook`, `ping` or both. Each has one URL per line.
  secretName: ""
  # The time between checks, and how long a problem must last before it is reported.
  interval: 30s
  hold: 3m
  # Kinds of findings and groups that it does not report, such as [disk-filling, "group:test-*"].
  ignore: []
  # Its additional environment variables, such as https_proxy.
  extraEnv: []
  resources:
    requests: {cpu: 20m, memory: 64Mi}
    limits: {memory: 512Mi}

registry:
  # Serves a schema registry on port 8081 of each broker.
  enabled: false

metrics:
  # Adds the prometheus.io annotations to the pods.
  annotations: false
  podMonitor:
    # Needs the Prometheus Operator.
    enabled: false
    interval: 30s
    labels: {}
  prometheusRule:
    # The alerts of docs/run/metrics.md. Needs the Prometheus Operator.
    enabled: false
    labels: {}

networkPolicy:
  # Lets only the release's own pods reach the ports between nodes.
  enabled: false
  # Who may reach Kafka, the registry and the console, as `from` of a NetworkPolicy. The default is the namespace.
  clients: []
  # Who may reach the metrics port, such as Prometheus.
  metrics: []

serviceAccount:
  # For example a cloud role, which gives the nodes access to a bucket.
  annotations: {}

# Labels of all objects and pods.
commonLabels: {}
podAnnotations: {}
podLabels: {}
priorityClassName: ""
# Additional environment variables of the nodes. KAFKA_ variables are settings, and can come from Secrets.
extraEnv: []
# Additional volumes of the nodes, such as the folder of a backup.
extraVolumes: []
extraVolumeMounts: []

# On OpenShift, set runAsUser, runAsGroup and fsGroup to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  # Otherwise each start would visit every segment file.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
