{{- $name := include "talus.name" . }}
{{- $part := dict "root" . "component" "node" "own" .Values.node }}
{{- $hasPm := include "talus.hasPm" . }}
{{- $config := fromYaml (include "talus.nodeConfig" .) }}
{{- $drainSeconds := div (add (index $config "drain-notice-ms" | default 1000) (index $config "drain-timeout-ms" | default 5000)) 1000 }}
{{- if not (has .Values.node.spread (list "required" "preferred" "none")) }}
{{- fail (printf "node.spread: %q is not valid, expected required, preferred or none" .Values.node.spread) }}
{{- end }}
# Headless Service that gives the nodes stable DNS names. It publishes pods that are not ready, because nodes must find
# each other before they can become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels: {{ include "talus.labels" $part | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "talus.selector" $part | nindent 4 }}
  ports:
    - { name: peer, port: 9421, targetPort: peer }
    - { name: http, port: 9621, targetPort: http }
    {{- if not $hasPm }}
    - { name: manager, port: 9300, targetPort: manager }
    - { name: board, port: 9301, targetPort: board }
    {{- end }}
---
# The Service that clients connect to.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{ include "talus.labels" $part | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{ include "talus.selector" $part | nindent 4 }}
  ports:
    - { name: redis, port: {{ .Values.service.port }}, targetPort: redis }
    - { name: cluster, port: {{ .Values.service.clusterPort }}, targetPort: cluster }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}-nodes
  labels: {{ include "talus.labels" $part | nindent 4 }}
spec:
  # A slot with three replicas needs two of them for a quorum.
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "talus.selector" $part | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-node
  labels: {{ include "talus.labels" $part | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.node.replicas }}
  # With ordered startup, the first pod would never become ready, because it needs the others.
  podManagementPolicy: Parallel
  # During a rolling update, gives a node time to catch up before the next one restarts.
  minReadySeconds: 15
  selector:
    matchLabels: {{ include "talus.selector" $part | nindent 6 }}
  volumeClaimTemplates: {{ include "talus.claims" .Values.node.storage | nindent 4 }}
  template:
    metadata:
      labels: {{ include "talus.labels" $part | nindent 8 }}
      annotations:
        checksum/config: {{ include "talus.nodeConfig" . | sha256sum }}
        {{- with .Values.node.annotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "talus.pod" $part | nindent 6 }}
      # Allows for the configured drain time (leadership transfer and client drain), plus time to shut down.
      terminationGracePeriodSeconds: {{ add $drainSeconds 20 }}
      {{- if ne .Values.node.spread "none" }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.node.spread "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{ include "talus.selector" $part | nindent 18 }}
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{ include "talus.selector" $part | nindent 20 }}
          {{- end }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{ include "talus.selector" $part | nindent 14 }}
      {{- end }}
      containers:
        - name: node
          args: [node, --config, /etc/talus/config/node.yaml]
          env:
            - name: TALUS_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: TALUS_ADVERTISE_HOST
              value: $(TALUS_NAME).{{ $name }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
            {{- if $hasPm }}
            - name: TALUS_PM
              value: {{ include "talus.pmAddresses" . }}
            {{- end }}
            {{- if ne .Values.node.spread "none" }}
            - name: TALUS_MACHINE
              valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
            # Kubernetes 1.35 and later copy this label from the host to the pod. On older versions it is empty, and
            # replicas are spread across hosts but not zones.
            - name: TALUS_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            {{- end }}
            - name: NODE_OPTIONS
              value: --max-old-space-size={{ .Values.node.heapMiB }}
            {{- if le (int .Values.node.heapMiB) 700 }}
            # A node with up to 1 GiB returns freed buffers to the system at once.
            - name: GLIBC_TUNABLES
              value: glibc.malloc.mmap_threshold=131072
            {{- end }}
          ports:
            - { name: redis, containerPort: 9221 }
            - { name: cluster, containerPort: 9321 }
            - { name: peer, containerPort: 9421 }
            - { name: http, containerPort: 9621 }
            {{- if not $hasPm }}
            - { name: manager, containerPort: 9300 }
            - { name: board, containerPort: 9301 }
            {{- end }}
          # A node replays its log before it responds, which can take a long time on a slow disk. Restarting it would
          # not help.
          startupProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 5
            failureThreshold: 360
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          # Do not use /readyz here: it would restart a node that is only waiting for a leader or a quorum.
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          {{- include "talus.container" $part | nindent 10 }}
            {{- if .Values.tls.clientSecret }}
            - { name: client-tls, mountPath: /etc/talus/client-tls }
            {{- end }}
      volumes:
        {{- include "talus.volumes" . | nindent 8 }}
        {{- if .Values.tls.clientSecret }}
        - name: client-tls
          secret: { secretName: {{ .Values.tls.clientSecret }} }
        {{- end }}
