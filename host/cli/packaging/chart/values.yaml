# An empty string leaves a value unset. FULL stands for the name of the StatefulSet.

# The image of the nodes and the Jobs, such as registry.example.com/outboard:1. It is required.
image: ""
# When a machine pulls the image: Always, IfNotPresent or Never.
imagePullPolicy: IfNotPresent
# The Secrets for a private registry, each as NAME or as {name: NAME}.
imagePullSecrets: []

# The number of nodes, from 1 to 15. Three nodes survive the loss of one, and five survive the loss of two.
replicas: 3

# Flags of `outboard start` without the leading dashes, such as {election-timeout: 1s, redis-cluster: true}.
settings: {}

engine:
  # A built-in engine such as redis-stack, or the path of a file in extraVolumes. If it is empty, a new cluster begins
  # with redis, and a release leaves the engine alone.
  name: ""
  # Flags of `outboard engine upgrade` for a change of the engine, such as [--trial=30s]. The Job cannot ask, so a
  # change with warnings fails unless this has --yes or --allow-loss.
  upgradeArgs: []

auth:
  # Your Secret with the password of the Redis user `default`. If it is empty, the chart generates FULL-auth.
  existingSecret: ""
  # The key of the password in your Secret.
  existingSecretKey: password

tls:
  # Whether the Redis and Sentinel ports use TLS. The traffic between the nodes is always encrypted.
  enabled: true
  # Your Secret with tls.crt and tls.key. Without it or cert-manager, the chart generates FULL-tls once.
  existingSecret: ""
  # More DNS names or IP addresses for a certificate that the chart generates or requests from cert-manager.
  extraNames: []
  certManager:
    # Whether cert-manager issues the certificate, into the Secret FULL-tls.
    enabled: false
    # The issuer, such as {name: internal, kind: ClusterIssuer}. It must sign names that are private to the cluster.
    issuerRef: {}
    # How long a certificate is valid, such as 2160h. If it is empty, cert-manager decides.
    duration: ""
    # How long before its expiry a certificate is renewed, such as 720h. If it is empty, cert-manager decides.
    renewBefore: ""

nodes:
  # Your Secret with the keys `join` and `admin`, each of at least 32 random characters. They let a pod join the
  # cluster and a Job manage it. If it is empty, the chart generates FULL-nodes.
  existingSecret: ""

archive:
  # Where the nodes keep an archive: s3://BUCKET/PREFIX, or a directory in extraVolumes that all pods share.
  url: ""
  # The public keys of age (age1…) to which the archive is encrypted, as one key or a list.
  encryptTo: []
  # How far back you can restore; 7d if it is empty.
  keep: ""
  # How often the archive gets a new base; 1d if it is empty.
  baseEvery: ""
  # How far the archive may lag before the cluster is degraded; 2m if it is empty.
  maxLag: ""

restore:
  # The archive or backup with whose data a new cluster begins. It has no effect on a cluster that exists.
  # If it equals archive.url, the nodes restore a lost cluster by themselves, and continue that archive.
  from: ""
  # The last moment to restore, as a log index or a time. If it is empty, the newest moment is restored.
  until: ""
  # Your Secret with the secret keys that decrypt the archive or backup. Only a restore needs it.
  identitySecret: ""
  # The key of that file in your Secret.
  identitySecretKey: identity

# After the loss of most volumes, the CLUSTER/N that the pods log. The cluster then recovers from the most advanced
# survivor, which can lack the last writes.
recover: ""
# After the loss of all volumes, the ID of the lost cluster. A new cluster then replaces it, and is empty unless you
# set restore.from.
replaceCluster: ""

persistence:
  # The size of each node's volume. Kubernetes refuses to change it in a StatefulSet that exists.
  size: 20Gi
  # The storage class of the volumes, which cannot change either. If it is empty, the default class is used.
  storageClass: ""

# The resources of a node. It takes a quarter of the memory limit as its budget, and may need 2 GiB more to compile an
# engine.
resources:
  requests:
    cpu: "1"
    memory: 2Gi
  limits:
    memory: 4Gi

# How long a replaced pod must stay ready before a rollout replaces the next pod, in seconds.
minReadySeconds: 10
# How long a stopping pod keeps serving while the Service stops sending it new connections, in seconds.
preStopSeconds: 5

spread:
  # How to spread the nodes over zones: preferred, required or none. With required, there must be three zones.
  zones: preferred
  # Whether each node gets a machine of its own: preferred, required or none. If it is empty, that is required, unless
  # Helm upgrades pods that already share a machine. Set it to preferred for a trial on one machine.
  hosts: ""
# Constraints that replace spread.zones. A constraint without a labelSelector applies to the nodes of this release.
topologySpreadConstraints: []
# The affinity of the nodes. Its podAntiAffinity replaces spread.hosts, and its nodeAffinity also applies to the Jobs.
affinity: {}
# The labels of the machines on which the nodes and the Jobs may run.
nodeSelector: {}
# The taints that the nodes and the Jobs tolerate.
tolerations: []
# The priority class of the nodes and the Jobs.
priorityClassName: ""

podDisruptionBudget:
  # Whether drains and rollouts may evict only one node at a time.
  enabled: true

service:
  # The type of the Service FULL-redis, to which applications connect: ClusterIP, NodePort or LoadBalancer.
  type: ClusterIP
  # The annotations of that Service.
  annotations: {}
  # The address ranges that a load balancer admits, such as [10.0.0.0/8].
  loadBalancerSourceRanges: []

# The address at which the nodes listen: 0.0.0.0, or "[::]" if the pods have IPv6 addresses.
listenAddress: 0.0.0.0
# The DNS domain of the Kubernetes cluster, for the names in the certificate.
clusterDomain: cluster.local

networkPolicy:
  # Whether a NetworkPolicy admits only the nodes, the Jobs and the following peers. It does not restrict egress.
  enabled: false
  # The peers that may use the Redis and Sentinel ports; by default, the pods of this namespace.
  redisClients:
    - podSelector: {}
  # The peers that may use UDP port 4410, such as the program `outboard` and Rust clients.
  nativeClients: []
  # The peers that may read the metrics and the status page; by default, the pods of all namespaces.
  monitors:
    - namespaceSelector: {}

metrics:
  # The label `job` of this cluster in Prometheus. It must contain "outboard"; outboard/NAMESPACE/FULL if it is empty.
  job: ""
  podMonitor:
    # Whether a PodMonitor tells the Prometheus operator to scrape the nodes.
    enabled: false
    # The labels by which your Prometheus selects monitors.
    labels: {}
    # The time between two scrapes, such as 15s. If it is empty, Prometheus decides.
    interval: ""
  prometheusRule:
    # Whether a PrometheusRule has the alerts for this cluster.
    enabled: false
    # The labels by which your Prometheus selects rules.
    labels: {}
    # The names of alerts to leave out, such as [OutboardBackupOld].
    disabledAlerts: []
  dashboard:
    # Whether a ConfigMap has the dashboard for Grafana's sidecar. It shows all clusters, so one release needs it.
    enabled: false
    # The labels by which the sidecar selects dashboards.
    labels:
      grafana_dashboard: "1"
    # The annotations of the ConfigMap, such as the dashboard's folder.
    annotations: {}

serviceAccount:
  # Whether the chart creates the service account of the nodes. That account needs no rights.
  create: true
  # The name of that account. If it is empty, the name is FULL, or `default` if the chart creates no account.
  name: ""
  # The annotations of that account, such as the cloud identity for an archive. A change restarts the nodes.
  annotations: {}

# More environment variables of the nodes, such as AWS_REGION, as in a container's `env`.
extraEnv: []
# The Secrets and ConfigMaps with more variables of the nodes, as in a container's `envFrom`.
extraEnvFrom: []
# More volumes of the nodes and of the Job that applies a release.
extraVolumes: []
# Where those volumes are mounted.
extraVolumeMounts: []

# Whether OpenShift chooses the user and the groups of all pods, in place of runAsUser, runAsGroup and fsGroup below.
openShift: false
# The security context of all pods.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
# The security context of all containers.
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

job:
  # The resources of the Jobs. Compiling an engine may take 2 GiB.
  resources:
    requests:
      cpu: 100m
      memory: 256Mi
    limits:
      memory: 3Gi
  # More labels of the Jobs' pods. A sidecar that keeps running would keep a Job from finishing.
  podLabels:
    sidecar.istio.io/inject: "false"
  # The annotations of the Jobs' pods.
  podAnnotations:
    linkerd.io/inject: disabled

# More labels of the nodes' pods.
podLabels: {}
# The annotations of the nodes' pods. Change one to restart the nodes one at a time.
podAnnotations: {}
# More labels of all objects and pods.
commonLabels: {}

# Replaces "outboard" in FULL and in the label app.kubernetes.io/name. Never change it after the installation.
nameOverride: ""
# Replaces FULL, which is RELEASE-outboard, or RELEASE if that contains "outboard". Never change it either.
fullnameOverride: ""
# Replaces the labels that select the nodes' pods, to adopt pods that exist. Never change it either.
selectorLabels: {}
