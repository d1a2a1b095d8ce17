{{- if include "talus.hasPm" . }}
{{- $name := include "talus.name" . }}
{{- $part := dict "root" . "component" "pm" "own" .Values.pm }}
{{- if and (gt (int .Values.pm.replicas) 1) (eq (.Values.pm.config.metadata | default "embedded") "embedded") }}
{{- fail "pm.replicas: multiple PMs must share metadata in etcd; set pm.config.metadata to etcd://host:port, or set pm.replicas to 1" }}
{{- end }}
# Headless Service that gives the PM pods stable DNS names. It publishes all pods, because the PMs elect their own
# leader.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-pm
  labels: {{ include "talus.labels" $part | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "talus.selector" $part | nindent 4 }}
  ports:
    - { name: grpc, port: 9300, targetPort: grpc }
    - { name: http, port: 9301, targetPort: http }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}-pm
  labels: {{ include "talus.labels" $part | nindent 4 }}
spec:
  serviceName: {{ $name }}-pm
  replicas: {{ .Values.pm.replicas }}
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ include "talus.selector" $part | nindent 6 }}
  volumeClaimTemplates: {{ include "talus.claims" .Values.pm.storage | nindent 4 }}
  template:
    metadata:
      labels: {{ include "talus.labels" $part | nindent 8 }}
      annotations:
        checksum/config: {{ include "talus.pmConfig" . | sha256sum }}
        {{- with .Values.pm.annotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "talus.pod" $part | nindent 6 }}
      terminationGracePeriodSeconds: 30
      containers:
        - name: pm
          args: [pm, --config, /etc/talus/config/pm.yaml]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: TALUS_ADVERTISE
              value: $(POD_NAME).{{ $name }}-pm.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:9300
          ports:
            - { name: grpc, containerPort: 9300 }
            - { name: http, containerPort: 9301 }
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 5
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          {{- include "talus.container" $part | nindent 10 }}
      volumes:
        {{- include "talus.volumes" . | nindent 8 }}
{{- end }}
