{{- if not .Values.auth.existingSecret }}
{{- $name := include "talus.name" . }}
{{- $old := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{ include "talus.labels" (dict "root" . "component" "auth") | nindent 4 }}
  annotations:
    # Keep the Secret on uninstall. The data volumes outlive the release and are unusable without these credentials.
    helm.sh/resource-policy: keep
data:
  cluster-token: {{ index $old "cluster-token" | default (randAlphaNum 32 | b64enc) }}
  default-password: {{ index $old "default-password" | default (randAlphaNum 32 | b64enc) }}
{{- end }}
