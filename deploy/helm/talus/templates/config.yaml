apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "talus.name" . }}
  labels: {{ include "talus.labels" (dict "root" . "component" "config") | nindent 4 }}
data:
  node.yaml: |
    {{- include "talus.nodeConfig" . | nindent 4 }}
  {{- if include "talus.hasPm" . }}
  pm.yaml: |
    {{- include "talus.pmConfig" . | nindent 4 }}
  {{- else }}
    {{- /* Not in the pods' checksum: more nodes are no reason to restart those that run. */}}
    {{- include "talus.managers" . | nindent 4 }}
  {{- end }}
