{{- if include "dui.enabled" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "dui.name" . }}-manager
  {{- include "dui.metadata" (dict "root" .) | nindent 2 }}
spec:
  serviceName: {{ include "dui.name" . }}-nodes
  replicas: {{ .Values.managers.replicas }}
  # All managers must start at the same time, because the first one only becomes
  # ready with the others.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "dui.selector" . | nindent 6 }}
      app.kubernetes.io/component: manager
  template:
    {{- include "dui.pod" (dict "root" . "role" "manager") | nindent 4 }}
  {{- with .Values.managers.persistence }}
  {{- if .enabled }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .size }}
    {{- if include "dui.prepared" $ }}
    - metadata:
        name: backups
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .backupSize }}
    {{- end }}
  {{- end }}
  {{- end }}
{{- end }}
