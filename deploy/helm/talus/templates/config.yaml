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
    {{- /* Excluded from the pods' checksum, so that adding nodes does not restart the existing ones. */}}
    {{- include "talus.managers" . | nindent 4 }}
  {{- end }}
