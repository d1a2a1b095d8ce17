{{/* Names of what belongs to the release. */}}
{{- define "talus.name" -}}
{{- if contains "talus" .Release.Name }}{{ .Release.Name }}{{ else }}{{ .Release.Name }}-talus{{ end }}
{{- end }}

{{- define "talus.secret" -}}
{{- .Values.auth.existingSecret | default (include "talus.name" .) }}
{{- end }}

{{/* What never changes, since selectors can't. */}}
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
"true" where PM has pods of its own; empty where the nodes carry it. A release stays as it was installed, since its metadata lies in the one
place or in the other.
*/}}
{{- define "talus.hasPm" -}}
{{- $name := include "talus.name" . -}}
{{- $installed := (lookup "v1" "ConfigMap" .Release.Namespace $name).data | default dict -}}
{{- $hadPm := hasKey $installed "pm.yaml" -}}
{{- $isAskedFor := or (gt (int .Values.pm.replicas) 1) (ne (.Values.pm.config.metadata | default "embedded") "embedded") -}}
{{- if kindIs "bool" .Values.pm.enabled -}}
  {{- if .Values.pm.enabled -}}
    true
  {{- else if and $hadPm (not (fromYaml (index $installed "node.yaml")).manager) -}}
    {{- fail "pm.enabled: the metadata of this release is with its PM, and its nodes carry no manager: leave pm.enabled out" -}}
  {{- end -}}
{{- else if not (kindIs "invalid" .Values.pm.enabled) -}}
  {{- fail (printf "pm.enabled: %q is not valid, expected true, false or null" (toString .Values.pm.enabled)) -}}
{{- else if $installed -}}
  {{- if $hadPm -}}
    true
  {{- else if $isAskedFor -}}
    {{- fail "pm.replicas and pm.config.metadata are for PM's own pods, and the nodes of this release carry it: leave them out, or set pm.enabled" -}}
  {{- end -}}
{{- else if or $isAskedFor (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-pm-0" $name)) -}}
  true
{{- else if .Values.auth.existingSecret -}}
  {{- /* Without even this Secret in sight the chart is rendered outside of the cluster, perhaps for a release that has a PM. */ -}}
  {{- if not (lookup "v1" "Secret" .Release.Namespace .Values.auth.existingSecret) -}}
    true
  {{- end -}}
{{- end -}}
{{- end }}

{{/* The managers of all nodes, by the stable names of their pods. */}}
{{- define "talus.managers" -}}
{{- $name := include "talus.name" . -}}
pm:
{{- range $at := until (int .Values.node.replicas) }}
  - {{ $name }}-node-{{ $at }}.{{ $name }}-nodes.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain }}:9300
{{- end }}
{{- end }}

{{/* Where nodes find each PM: the stable names of its pods. */}}
{{- define "talus.pmAddresses" -}}
{{- $name := include "talus.name" . -}}
{{- range $at := until (int .Values.pm.replicas) -}}
{{ if $at }},{{ end }}{{ $name }}-pm-{{ $at }}.{{ $name }}-pm.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain }}:9300
{{- end }}
{{- end }}

{{/* The settings files: what the chart decides beats what was given, and that beats what comes last. */}}
{{- define "talus.nodeConfig" -}}
{{- $own := fromYaml (include "talus.ownConfig" .) -}}
{{- if .Values.tls.clientSecret -}}
{{- $_ := set $own "resp-tls-cert-file" "/etc/talus/client-tls/tls.crt" -}}
{{- $_ := set $own "resp-tls-key-file" "/etc/talus/client-tls/tls.key" -}}
{{- end -}}
{{- if include "talus.hasPm" . -}}
{{- toYaml (merge $own .Values.node.config) }}
{{- else -}}
{{- $carried := dict "manager" true "bootstrap" true "default-table-password-file" "/etc/talus/secret/default-password" -}}
{{- /* What the manager does is set by the same keys in nodes. These others are for PM's own process. */ -}}
{{- $managing := omit .Values.pm.config "host" "port" "http-port" "advertise" "metadata" "etcd-username" "etcd-password-file" "bootstrap-nodes" "log-level" -}}
{{- /* Not by `merge`, which takes 0 and false for missing. */ -}}
{{- range $layer := list (omit .Values.node.config "pm") $carried $own -}}
{{- range $key, $value := $layer }}{{ $_ := set $managing $key $value }}{{ end -}}
{{- end -}}
{{- toYaml $managing }}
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

{{/* What nodes and PM have in common as pods. Without `enableServiceLinks: false` Kubernetes sets TALUS_ variables that are no settings. */}}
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

{{/* Secrets are mounted, not variables: a new token or certificate is in the files of a running pod. */}}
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
