{{- include "outboard.validate" . }}
{{- $listen := .Values.listenAddress }}
{{- $annotations := dict "outboard/release" (include "outboard.release" .) -}}
apiVersion: apps/v1
kind: StatefulSet
{{ include "outboard.metadata" (dict "root" . "annotations" $annotations) }}
spec:
  serviceName: {{ include "outboard.fullname" . | quote }}
  replicas: {{ int .Values.replicas }}
  minReadySeconds: {{ int .Values.minReadySeconds }}
  # No node is ready before a majority runs.
  podManagementPolicy: Parallel
  # The Job replaces outdated pods. A rolling update would delete a pod that the majority needs.
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels: {{- include "outboard.nodeSelectorLabels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "outboard.nodeLabels" . | nindent 8 }}
      {{- with include "outboard.nodeAnnotations" . | fromYaml }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: {{ include "outboard.serviceAccount" . | quote }}
      automountServiceAccountToken: false
      # After the preStop action, the node needs up to 9 s to transfer leadership and to finish its requests.
      terminationGracePeriodSeconds: {{ add .Values.preStopSeconds 30 }}
      {{- include "outboard.podSpec" . | nindent 6 }}
      {{- with include "outboard.spread" . | trim }}
      {{- . | nindent 6 }}
      {{- end }}
      containers:
        - name: outboard
          {{- include "outboard.container" . | nindent 10 }}
          args:
            - start
            - "--http={{ $listen }}:9410"
            - --http-public
            - "--peers={{ include "outboard.peers" . }}"
            - --join-secret=/etc/outboard/nodes/join
            - --admin-secret=/etc/outboard/nodes/admin
            - --redis-password-file=/etc/outboard/auth/password
            {{- with include "outboard.settingArgs" . | trim }}
            {{- . | nindent 12 }}
            {{- end }}
          env: {{- include "outboard.nodeEnv" . | nindent 12 }}
          {{- with .Values.extraEnvFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - { name: discovery, containerPort: 4409, protocol: UDP }
            - { name: quic, containerPort: 4410, protocol: UDP }
            - { name: redis, containerPort: 6379, protocol: TCP }
            - { name: sentinel, containerPort: 26379, protocol: TCP }
            - { name: http, containerPort: 9410, protocol: TCP }
          # This probe only holds the liveness probe back, so it has no limit. A restore or a long log can take days,
          # and a restart would begin anew.
          startupProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 5
            failureThreshold: 2147483647
          livenessProbe:
            httpGet: { path: /livez, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 5
            timeoutSeconds: 5
          {{- with int .Values.preStopSeconds }}
          lifecycle:
            preStop:
              sleep: { seconds: {{ . }} }
          {{- end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          # A mount with a subPath would not see a renewed certificate or a new password.
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: outboard-nodes, mountPath: /etc/outboard/nodes, readOnly: true }
            - { name: outboard-auth, mountPath: /etc/outboard/auth, readOnly: true }
            {{- if .Values.tls.enabled }}
            - { name: outboard-tls, mountPath: /etc/outboard/tls, readOnly: true }
            {{- end }}
            {{- if .Values.restore.identitySecret }}
            - { name: outboard-restore, mountPath: /etc/outboard/restore, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      # The kubelet starts the container only when the Secrets have these items.
      volumes:
        - name: outboard-nodes
          secret:
            secretName: {{ include "outboard.nodesSecret" . | quote }}
            defaultMode: 0440
            items:
              - { key: join, path: join }
              - { key: admin, path: admin }
        - name: outboard-auth
          secret:
            secretName: {{ include "outboard.authSecret" . | quote }}
            defaultMode: 0440
            items:
              - { key: {{ .Values.auth.existingSecretKey | default "password" | quote }}, path: password }
        {{- if .Values.tls.enabled }}
        - name: outboard-tls
          secret:
            secretName: {{ include "outboard.tlsSecret" . | quote }}
            defaultMode: 0440
            items:
              - { key: tls.crt, path: tls.crt }
              - { key: tls.key, path: tls.key }
        {{- end }}
        {{- if .Values.restore.identitySecret }}
        - name: outboard-restore
          secret:
            secretName: {{ quote .Values.restore.identitySecret }}
            defaultMode: 0440
            # Pods still start when this Secret has been deleted after the restore.
            optional: true
            items:
              - { key: {{ .Values.restore.identitySecretKey | default "identity" | quote }}, path: identity }
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  # Kubernetes refuses every change to this template, so the Jobs annotate the claims.
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote .Values.persistence.size }}
