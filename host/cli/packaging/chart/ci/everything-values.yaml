# Five nodes with every optional object, restored from an archive.
image: registry.example.com/outboard:1
imagePullSecrets: [registry, { name: mirror }]
replicas: 5
settings:
  election-timeout: 1s
  read-lease: false
  redis-cluster: true
  redis-master-names: $(HOME),a$$b
  redis-maxmemory: 10000000000
  redis-ca-cert: /extra/ca.crt
  redis-tls-auth-clients: no
engine: { name: /extra/engine.wasm, upgradeArgs: [--strict, --trial, 0] }
tls:
  extraNames: [redis.example.com, 192.0.2.1]
  certManager: { enabled: true, issuerRef: { name: internal, kind: ClusterIssuer }, duration: 2160h, renewBefore: 720h }
archive: { url: s3://backups/jobs-2, encryptTo: [age1first, age1second], keep: 30d, baseEvery: 12h, maxLag: 5m }
restore: { from: s3://backups/jobs, until: 1772629331204001, identitySecret: backup-key }
recover: c-0123456789abcdefghjkmnpqrs/1
replaceCluster: c-0123456789abcdefghjkmnpqrs
persistence: { size: 100Gi, storageClass: ssd }
spread: { zones: required, hosts: required }
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms:
        - matchExpressions: [{ key: kubernetes.io/arch, operator: In, values: [amd64] }]
nodeSelector: { pool: databases }
tolerations: [{ key: databases, operator: Exists }]
priorityClassName: databases
service:
  type: LoadBalancer
  annotations: { example.com/internal: "true" }
  loadBalancerSourceRanges: [192.0.2.0/24]
networkPolicy:
  enabled: true
  nativeClients: [{ podSelector: { matchLabels: { app: backup } } }]
metrics:
  podMonitor: { enabled: true, labels: { release: prometheus }, interval: 15s }
  prometheusRule: { enabled: true, labels: { release: prometheus }, disabledAlerts: [OutboardBackupOld] }
  dashboard: { enabled: true, annotations: { grafana_folder: Databases } }
serviceAccount:
  annotations: { eks.amazonaws.com/role-arn: "arn:aws:iam::123456789012:role/backups" }
extraEnv:
  - { name: AWS_REGION, value: eu-west-1 }
  - { name: OUTBOARD_REDIS_ADVERTISE, value: "$(OUTBOARD_NAME).example.com:6379" }
extraEnvFrom: [{ secretRef: { name: object-store } }]
extraVolumes:
  - { name: extra, configMap: { name: extra } }
  - { name: scratch, emptyDir: {} }
extraVolumeMounts:
  - { name: extra, mountPath: /extra }
  - { name: scratch, mountPath: /tmp }
podLabels: { tier: "1" }
podAnnotations: { example.com/note: "a: b # {{ c }}" }
commonLabels: { team: shop }
