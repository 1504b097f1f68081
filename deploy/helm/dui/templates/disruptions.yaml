{{- if include "dui.enabled" . }}
{{- if .Values.podDisruptionBudget.enabled }}
# When hosts are drained, only one manager may stop at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "dui.name" . }}-manager
  {{- include "dui.metadata" (dict "root" .) | nindent 2 }}
spec:
  maxUnavailable: 1
  # A manager that is not ready must not prevent that its host is drained.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "dui.selector" . | nindent 6 }}
      app.kubernetes.io/component: manager
{{- end }}
{{- end }}
