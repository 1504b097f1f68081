{{- if include "dui.enabled" . }}
{{- $daemon := eq .Values.workers.kind "DaemonSet" }}
{{- if or $daemon .Values.workers.replicas }}
apiVersion: apps/v1
kind: {{ .Values.workers.kind }}
metadata:
  name: {{ include "dui.name" . }}-worker
  {{- include "dui.metadata" (dict "root" .) | nindent 2 }}
spec:
  {{- if not $daemon }}
  replicas: {{ .Values.workers.replicas }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "dui.selector" . | nindent 6 }}
      app.kubernetes.io/component: worker
  template:
    {{- include "dui.pod" (dict "root" . "role" "worker") | nindent 4 }}
{{- end }}
{{- end }}
