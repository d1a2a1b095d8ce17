{{/* The base name of the release's resources. */}}
{{- define "talus.name" -}}
{{- if contains "talus" .Release.Name }}{{ .Release.Name }}{{ else }}{{ .Release.Name }}-talus{{ end }}
{{- end }}

{{- define "talus.secret" -}}
{{- .Values.auth.existingSecret | default (include "talus.name" .) }}
{{- end }}

{{/* Selector labels. They must never change, because selectors are immutable. */}}
{{- define "talus.selector" -}}
app.kubernetes.io/name: talus
app.kubernetes.io/instance: {{ .root.Release.Name }}
app.kubernetes.io/component: {{ .component }}
{{- end }}

{{- define "talus.labels" -}}
{{ include "talus.selector" . }}
app.kubernetes.io/version: {{ .root.Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .root.Release.Service }}
helm.sh/chart: {{ .root.Chart.Name }}-{{ .root.Chart.Version }}
{{- end }}

{{/*
Renders "true" if the placement manager (PM) has its own pods, and nothing if the nodes run the built-in PM. An existing
release keeps its mode, because the mode determines where its metadata is stored.
*/}}
{{- define "talus.hasPm" -}}
{{- $name := include "talus.name" . -}}
{{- $installed := (lookup "v1" "ConfigMap" .Release.Namespace $name).data | default dict -}}
{{- $hadPm := hasKey $installed "pm.yaml" -}}
{{- $needsPmPods := or (gt (int .Values.pm.replicas) 1) (ne (.Values.pm.config.metadata | default "embedded") "embedded") -}}
{{- if kindIs "bool" .Values.pm.enabled -}}
  {{- if .Values.pm.enabled -}}
    true
  {{- else if and $hadPm (not (fromYaml (index $installed "node.yaml")).manager) -}}
    {{- fail "pm.enabled: cannot be false, because this release stores its metadata in a standalone PM and its nodes do not run the built-in PM; unset pm.enabled" -}}
  {{- end -}}
{{- else if not (kindIs "invalid" .Values.pm.enabled) -}}
  {{- fail (printf "pm.enabled: %q is not valid, expected true, false or null" (toString .Values.pm.enabled)) -}}
{{- else if $installed -}}
  {{- if $hadPm -}}
    true
  {{- else if $needsPmPods -}}
    {{- fail "pm.replicas and pm.config.metadata apply only to standalone PM pods, but this release uses the built-in PM; unset them, or set pm.enabled to true" -}}
  {{- end -}}
{{- else if or $needsPmPods (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-pm-0" $name)) -}}
  true
{{- else if .Values.auth.existingSecret -}}
  {{- /* If this Secret is not visible, the chart is being rendered without cluster access, possibly for a release with PM pods. */ -}}
  {{- if not (lookup "v1" "Secret" .Release.Namespace .Values.auth.existingSecret) -}}
    true
  {{- end -}}
{{- end -}}
{{- end }}

{{/* The addresses of the nodes' built-in PMs, using the pods' stable DNS names. */}}
{{- define "talus.managers" -}}
{{- $name := include "talus.name" . -}}
pm:
{{- range $at := until (int .Values.node.replicas) }}
  - {{ $name }}-node-{{ $at }}.{{ $name }}-nodes.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain }}:9300
{{- end }}
{{- end }}

{{/* The addresses of the standalone PMs, using the pods' stable DNS names. */}}
{{- define "talus.pmAddresses" -}}
{{- $name := include "talus.name" . -}}
{{- range $at := until (int .Values.pm.replicas) -}}
{{ if $at }},{{ end }}{{ $name }}-pm-{{ $at }}.{{ $name }}-pm.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain }}:9300
{{- end }}
{{- end }}

{{/* The configuration files. Settings that the chart manages override the user's values, which override the defaults. */}}
{{- define "talus.nodeConfig" -}}
{{- $own := fromYaml (include "talus.ownConfig" .) -}}
{{- if .Values.tls.clientSecret -}}
{{- $_ := set $own "resp-tls-cert-file" "/etc/talus/client-tls/tls.crt" -}}
{{- $_ := set $own "resp-tls-key-file" "/etc/talus/client-tls/tls.key" -}}
{{- end -}}
{{- if include "talus.hasPm" . -}}
{{- toYaml (merge $own .Values.node.config) }}
{{- else -}}
{{- $builtInPm := dict "manager" true "bootstrap" true "default-table-password-file" "/etc/talus/secret/default-password" -}}
{{- /* Nodes accept the same PM settings, except these, which apply only to a standalone PM process. */ -}}
{{- $settings := omit .Values.pm.config "host" "port" "http-port" "advertise" "metadata" "etcd-username" "etcd-password-file" "bootstrap-nodes" "log-level" -}}
{{- /* Avoid `merge`, which treats 0 and false as unset. */ -}}
{{- range $layer := list (omit .Values.node.config "pm") $builtInPm $own -}}
{{- range $key, $value := $layer }}{{ $_ := set $settings $key $value }}{{ end -}}
{{- end -}}
{{- toYaml $settings }}
{{- end }}
{{- end }}

{{- define "talus.pmConfig" -}}
{{- $own := fromYaml (include "talus.ownConfig" .) -}}
{{- $_ := set $own "default-table-password-file" "/etc/talus/secret/default-password" -}}
{{- toYaml (merge $own .Values.pm.config (dict "bootstrap-nodes" .Values.node.replicas)) }}
{{- end }}

{{- define "talus.ownConfig" -}}
data-dir: /var/lib/talus/data
log-to: stderr
cluster-token-file: /etc/talus/secret/cluster-token
{{- if .Values.tls.clusterSecret }}
tls-cert-file: /etc/talus/tls/tls.crt
tls-key-file: /etc/talus/tls/tls.key
tls-ca-file: /etc/talus/tls/ca.crt
{{- end }}
{{- end }}

{{/* Pod settings shared by nodes and PM. Without `enableServiceLinks: false`, Kubernetes would set TALUS_ variables that are not valid settings. */}}
{{- define "talus.pod" -}}
enableServiceLinks: false
automountServiceAccountToken: false
{{- with .root.Values.image.pullSecrets }}
imagePullSecrets: {{ toYaml . | nindent 2 }}
{{- end }}
securityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
{{- with .own.nodeSelector }}
nodeSelector: {{ toYaml . | nindent 2 }}
{{- end }}
{{- with .own.tolerations }}
tolerations: {{ toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "talus.container" -}}
image: {{ .root.Values.image.repository }}:{{ .root.Values.image.tag | default .root.Chart.AppVersion }}
imagePullPolicy: {{ .root.Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
resources: {{ toYaml .own.resources | nindent 2 }}
volumeMounts:
  - { name: data, mountPath: /var/lib/talus }
  - { name: config, mountPath: /etc/talus/config }
  - { name: secret, mountPath: /etc/talus/secret }
  {{- if .root.Values.tls.clusterSecret }}
  - { name: tls, mountPath: /etc/talus/tls }
  {{- end }}
{{- end }}

{{/* Secrets are mounted as files rather than passed as variables, so that running pods see a rotated token or certificate. */}}
{{- define "talus.volumes" -}}
- name: config
  configMap: { name: {{ include "talus.name" . }} }
- name: secret
  secret: { secretName: {{ include "talus.secret" . }} }
{{- if .Values.tls.clusterSecret }}
- name: tls
  secret: { secretName: {{ .Values.tls.clusterSecret }} }
{{- end }}
{{- end }}

{{- define "talus.claims" -}}
- metadata: { name: data }
  spec:
    accessModes: [ReadWriteOnce]
    {{- with .className }}
    storageClassName: {{ . }}
    {{- end }}
    resources: { requests: { storage: {{ .size }} } }
{{- end }}
