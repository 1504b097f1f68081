{{/* The name of all objects in this release. */}}
{{- define "dui.name" -}}
{{- if contains "dui" .Release.Name -}}
{{- .Release.Name | trunc 40 | trimSuffix "-" -}}
{{- else -}}
{{- printf "%s-dui" .Release.Name | trunc 40 | trimSuffix "-" -}}
{{- end -}}
{{- end -}}

{{/* Labels that never change. Selectors need them, because a selector cannot be changed. */}}
{{- define "dui.selector" -}}
app.kubernetes.io/name: dui
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{/* Not empty unless a parent chart has switched this one off. */}}
{{- define "dui.enabled" -}}
{{- if ne (toString .Values.enabled) "false" }}true{{ end -}}
{{- end -}}

{{/*
The labels and annotations of an object. The arguments: `root` is the context of the chart;
`component`, `labels` and `annotations` are optional. The chart's own labels win.
*/}}
{{- define "dui.metadata" -}}
{{- $own := include "dui.selector" .root | fromYaml -}}
{{- $_ := set $own "app.kubernetes.io/version" .root.Chart.AppVersion -}}
{{- with .component }}{{ $_ := set $own "app.kubernetes.io/component" . }}{{ end -}}
labels:
  {{- merge $own (.labels | default (dict)) (.root.Values.commonLabels | default (dict)) | toYaml | nindent 2 }}
{{- with merge (dict) (.annotations | default (dict)) (.root.Values.commonAnnotations | default (dict)) }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{- define "dui.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end -}}

{{- define "dui.secret" -}}
{{ .Values.secrets.existing | default (include "dui.name" .) }}
{{- end -}}

{{/* Not empty if the secrets are those of `dui init --prepare`. A release keeps its kind. */}}
{{- define "dui.prepared" -}}
{{- $secret := lookup "v1" "Secret" .Release.Namespace (include "dui.secret" .) -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (printf "%v-manager" (include "dui.name" .)) -}}
{{- $runsSo := contains "/secrets/dui.secrets" (toYaml $running) -}}
{{- if or .Values.secrets.prepared $runsSo (hasKey ($secret.data | default (dict)) "dui.secrets") -}}
{{- if and $running (not $runsSo) -}}
{{- fail "this release has key files, and cannot take prepared secrets. Install a new release, and restore a backup into it" -}}
{{- else if not .Values.managers.persistence.enabled -}}
{{- fail "with prepared secrets, the managers need their volumes. Set managers.persistence.enabled=true" -}}
{{- else if and .Values.secrets.existing (not .Values.secrets.workers) -}}
{{- fail "workers must not get dui.secrets. Set secrets.workers to a secret with worker.join" -}}
{{- end -}}
true
{{- end -}}
{{- end -}}

{{/* Empty if the cluster has no managers' key. */}}
{{- define "dui.workersSecret" -}}
{{- $secrets := .Values.secrets -}}
{{- if not $secrets.existing -}}
{{- if $secrets.workers -}}
{{- fail "secrets.workers needs secrets.existing, because both secrets must have the same keys. Set both, or neither" -}}
{{- end -}}
{{ include "dui.name" . }}-workers
{{- else if $secrets.demandProof -}}
{{- fail "secrets.demandProof cannot change secrets.existing. Unset it, and delete the line \"proof optional\" in your secrets" -}}
{{- else if eq $secrets.existing ($secrets.workers | default "") -}}
{{- fail "secrets.workers must differ from secrets.existing. Give workers a secret without managers.key and admin.token" -}}
{{- else -}}
{{ $secrets.workers | default "" }}
{{- end -}}
{{- end -}}
