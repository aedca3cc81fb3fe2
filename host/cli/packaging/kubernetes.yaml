# A cluster of three nodes in Kubernetes. `kubernetes-up IMAGE` applies this file, and also creates
# the secret `outboard-redis` and the cluster. For a new cluster, use the Helm chart in `chart`.
#
# A pod with an empty volume waits until that script tells it to create the cluster or to join it.
# So a lost volume never becomes a second cluster.

apiVersion: v1
kind: Service
metadata:
  name: outboard
  labels: { app: outboard }
spec:
  # Headless: each pod has a name of its own, such as outboard-0.outboard.
  clusterIP: None
  # Nodes must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: { app: outboard }
  ports:
    - { name: quic, port: 4410, protocol: UDP }
    - { name: redis, port: 6379, protocol: TCP }
    - { name: sentinel, port: 26379, protocol: TCP }
    - { name: http, port: 9410, protocol: TCP }
---
# For applications. It leads to the nodes that are ready, and each of them accepts every command.
apiVersion: v1
kind: Service
metadata:
  name: outboard-redis
  labels: { app: outboard }
spec:
  selector: { app: outboard }
  ports:
    - { name: redis, port: 6379, protocol: TCP }
    - { name: sentinel, port: 26379, protocol: TCP }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: outboard
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: outboard }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: outboard
spec:
  serviceName: outboard
  replicas: 3
  # No node is ready before a majority runs.
  podManagementPolicy: Parallel
  # With that policy, a rolling update deletes pods although another is down. So the script replaces
  # outdated pods. The null removes the default that an older StatefulSet has.
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  selector:
    matchLabels: { app: outboard }
  template:
    metadata:
      labels: { app: outboard }
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9410"
    spec:
      # The node needs up to 9 s to transfer leadership and to finish its requests.
      terminationGracePeriodSeconds: 30
      automountServiceAccountToken: false
      # Variables for services would look like settings of the node.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: outboard }
      containers:
        - name: outboard
          image: outboard
          command: ["sh", "-ec"]
          args:
            - |
              umask 077
              cd /run/outboard
              outboard redis user default < /redis/password > users
              if [ ! -e /data/node/node.toml ]; then
                echo '{"level":"WARN","message":"the volume is empty; waiting for kubernetes-up"}' >&2
                trap 'exit 0' TERM
                until [ -e create ] || [ -e join ]; do sleep 1; done
                if [ -e join ]; then read -r OUTBOARD_JOIN < join; export OUTBOARD_JOIN; else rm create; fi
              fi
              exec outboard start --http 0.0.0.0:9410 --http-public
          env:
            - name: OUTBOARD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: NAMESPACE
              valueFrom: { fieldRef: { fieldPath: metadata.namespace } }
            - name: OUTBOARD_ADVERTISE
              value: $(OUTBOARD_NAME).outboard:4410
            - name: OUTBOARD_LISTEN
              value: 0.0.0.0:4410
            # A directory below the volume, because the node makes its directory private.
            - name: OUTBOARD_DATA_DIR
              value: /data/node
            - name: OUTBOARD_TOKEN_FILE
              value: /run/outboard/token
            - name: OUTBOARD_REDIS
              value: 0.0.0.0:6379
            - name: OUTBOARD_REDIS_ADVERTISE
              value: $(OUTBOARD_NAME).outboard.$(NAMESPACE).svc:6379
            - name: OUTBOARD_REDIS_SENTINEL
              value: 0.0.0.0:26379
            - name: OUTBOARD_REDIS_USERS_FILE
              value: /run/outboard/users
            - name: OUTBOARD_REDIS_CERT_FILE
              value: /redis/tls.crt
            - name: OUTBOARD_REDIS_KEY_FILE
              value: /redis/tls.key
            # For `kubectl exec`. `outboard cluster admin /data/node` writes it anew.
            - name: OUTBOARD_CONTEXT
              value: /data/node/admin.toml
          ports:
            - { name: quic, containerPort: 4410, protocol: UDP }
            - { name: redis, containerPort: 6379, protocol: TCP }
            - { name: sentinel, containerPort: 26379, protocol: TCP }
            - { name: http, containerPort: 9410, protocol: TCP }
          # The node reads its whole log before it serves, and a restart would begin anew. Six hours suffice for 1 TB at 50 MB/s.
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 5
            failureThreshold: 4320
          livenessProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            requests: { cpu: "1", memory: 2Gi }
            # The node takes a quarter of this. Compiling an engine may take 2 GiB more.
            limits: { memory: 4Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: run, mountPath: /run/outboard }
            - { name: redis, mountPath: /redis, readOnly: true }
      volumes:
        - name: run
          emptyDir: { medium: Memory, sizeLimit: 1Mi }
        - name: redis
          secret: { secretName: outboard-redis, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
