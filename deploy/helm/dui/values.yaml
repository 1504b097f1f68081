# The values of the chart. values.schema.json checks them.

# For the `condition` of a parent chart.
enabled: true

image:
  repository: dui
  # If this is empty, the chart uses its own version.
  tag: ""
  pullPolicy: IfNotPresent
  # The names of the secrets for a private registry.
  pullSecrets: []

# All nodes with the same cluster name and key form one cluster.
cluster: dui

secrets:
  # Whether the secrets have the files of `dui init --prepare`: dui.secrets for the
  # managers, and worker.join for the workers. The chart sees that by itself, unless
  # a tool renders it without the cluster. Without these files, it uses key files.
  prepared: false
  # The name of the managers' secret, with dui.secrets, or with cluster.key, tokens,
  # managers.key and admin.token. If this is empty, the chart creates the secrets.
  # Upgrades and `helm uninstall` keep them. If a tool such as Argo CD renders the
  # chart without the cluster, set a name here. Otherwise the tool would create
  # new keys each time.
  existing: ""
  # Only with `existing`: the name of the workers' secret, with worker.join, or with
  # cluster.key, tokens and managers.pub. If this is empty, the cluster has no
  # managers' key, and workers get the managers' secret.
  workers: ""
  # Only without `existing`: the last step when a running cluster adopts the
  # managers' key. Set it when `dui keys` says that it is safe. A new cluster
  # always demands the proof.
  demandProof: false

# Managers vote, and elect a leader.
managers:
  # 3 or 5. Before you lower this number, read "Scale" in docs/kubernetes.md.
  replicas: 3
  persistence:
    # Without volumes, the cluster is lost if most managers stop at the same time.
    # Also, all managers must then vote: more than 5 need settings.DUI_VOTERS_MAX.
    enabled: true
    # With 1Gi, the chart sets a quota of 256MiB and a memory limit of 1536Mi. With another
    # size, set settings.DUI_QUOTA_BYTES and resources.limits: see docs/kubernetes.md.
    # Kubernetes refuses an upgrade that changes the size.
    size: 1Gi
    # With prepared secrets: the volume for the last 24 hourly backups.
    backupSize: 8Gi
    # If this is empty, Kubernetes uses its default storage class.
    storageClass: ""
  resources:
    requests: {cpu: 50m, memory: 64Mi}
  nodeSelector: {}
  tolerations: []

# Workers serve the same API as managers, but neither vote nor store consistent entries.
workers:
  # Deployment, or DaemonSet for one worker on every Kubernetes node.
  kind: Deployment
  # The number of workers in a Deployment. 0 means no workers.
  replicas: 2
  resources:
    requests: {cpu: 50m, memory: 64Mi}
  nodeSelector: {}
  tolerations: []

# How long a pod may take to stop, in seconds. Kubernetes counts the grace
# period from the beginning, and then kills the node. So the grace period must
# be longer than the other two times together.
stop:
  # In this time, the node continues to serve, and Kubernetes tells clients to use other pods.
  drain: 5
  # The longest time to wait until other nodes confirm that this node leaves.
  leave: 40
  gracePeriod: 60

# More settings of `dui run`, as variables. Example: DUI_LOG_FORMAT: json.
# The chart refuses DUI_DRAIN and DUI_LEAVE_TIMEOUT here. Set them in `stop`.
# DUI_HOLD_VERSION: true lets you take an upgrade back: see docs/upgrade.md.
# Only managers get DUI_EXPECT, DUI_EPHEMERAL and DUI_BACKUP_*.
settings: {}

# On every object.
commonLabels: {}
commonAnnotations: {}

# `settings` and the following values can also stand under `managers` and `workers`.
# There, they add to these maps and lists, and replace a name or the affinity.
podLabels: {}
podAnnotations: {}
priorityClassName: ""
# With an account, the pod also gets its token. dui itself needs none.
serviceAccountName: ""
# This replaces the managers' preference for different zones.
affinity: {}
# These add to defaults that pass the Pod Security level "restricted". "" removes
# a default. The user and the groups are 65532, except on OpenShift, which chooses them.
podSecurityContext: {}
containerSecurityContext: {}
# As in the spec of a pod. Containers can mount `data` and `backups`.
initContainers: []
extraContainers: []
extraVolumes: []
extraVolumeMounts: []
extraEnv: []

# The HTTP API for other pods. They need a token, see docs/security.md.
service:
  type: ClusterIP
  port: 7777
  annotations: {}

# The managers answer DNS queries for services, behind the Service NAME-dns: see docs/services.md.
dns:
  enabled: false
  # If this is empty, Kubernetes chooses the address.
  clusterIP: ""

networkPolicy:
  # Only the nodes of this release can reach the peer port. Clients with a token can be anywhere.
  enabled: true
  # More rules, such as for the ports of further containers.
  extraIngress: []

podDisruptionBudget:
  # When hosts are drained, only one manager may stop at a time.
  enabled: true

# Settings for the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}
