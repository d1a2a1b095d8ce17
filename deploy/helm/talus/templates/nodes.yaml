{{- $name := include "talus.name" . }}
{{- $part := dict "root" . "component" "node" "own" .Values.node }}
{{- $hasPm := include "talus.hasPm" . }}
{{- $config := fromYaml (include "talus.nodeConfig" .) }}
{{- $drainSeconds := div (add (index $config "drain-notice-ms" | default 1000) (index $config "drain-timeout-ms" | default 5000)) 1000 }}
{{- if not (has .Values.node.spread (list "required" "preferred" "none")) }}
{{- fail (printf "node.spread: %q is not valid, expected required, preferred or none" .Values.node.spread) }}
{{- end }}
# The nodes' stable names. They need them before they are ready: none is before all have found each other.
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
# For clients.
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
  # Of three copies of a slot two must be there.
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
  # One after the other, the first would wait for ever to be ready.
  podManagementPolicy: Parallel
  # In an update, time for a node to catch up before the next one goes.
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
      # To hand over leaderships and clients as the settings say, and to close.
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
            # Kubernetes 1.35 and later give pods this label of their machine. Before, it is empty, and replicas are spread over machines only.
            - name: TALUS_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            {{- end }}
            - name: NODE_OPTIONS
              value: --max-old-space-size={{ .Values.node.heapMiB }}
          ports:
            - { name: redis, containerPort: 9221 }
            - { name: cluster, containerPort: 9321 }
            - { name: peer, containerPort: 9421 }
            - { name: http, containerPort: 9621 }
            {{- if not $hasPm }}
            - { name: manager, containerPort: 9300 }
            - { name: board, containerPort: 9301 }
            {{- end }}
          # A node reads its log before it answers, which takes as long as the disk needs. Nobody is helped by another beginning.
          startupProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 5
            failureThreshold: 360
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          # Not /readyz: a node without a leader or a majority would be killed, and those are what it waits for.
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
