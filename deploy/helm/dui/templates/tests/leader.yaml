{{- if include "dui.enabled" . }}
{{- $it := include "dui.role" (dict "root" . "role" "manager") | fromJson }}
# For `helm test`: the first manager must answer under its name, and know a leader.
# The client service also leads to workers, which must not see the admin token.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "dui.name" . }}-test
  {{- /* With the labels of the nodes, the Services would select it. */}}
  {{- with omit (merge (dict) $it.podLabels (.Values.commonLabels | default (dict))) "app.kubernetes.io/name" }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  annotations:
    {{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" }}
    {{- merge $hook (.Values.commonAnnotations | default (dict)) | toYaml | nindent 4 }}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  {{- with $it.serviceAccountName }}
  serviceAccountName: {{ quote . }}
  {{- end }}
  securityContext:
    {{- toYaml $it.podSecurityContext | nindent 4 }}
  {{- include "dui.placement" (dict "root" . "of" .Values.managers) }}
  containers:
    - name: leader
      image: {{ include "dui.image" . }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      {{- $isPrepared := include "dui.prepared" . }}
      {{- if $isPrepared }}
      args: ["health", "--ready", "--addr", "http://{{ include "dui.name" . }}-manager-0.{{ include "dui.name" . }}-nodes:{{ $it.ports.health }}"]
      {{- else }}
      args: ["leader", "--addr", "http://{{ include "dui.name" . }}-manager-0.{{ include "dui.name" . }}-nodes:{{ $it.ports.client }}", "--token-file", "/secrets/admin.token"]
      {{- end }}
      securityContext:
        {{- toYaml $it.containerSecurityContext | nindent 8 }}
      {{- if not $isPrepared }}
      volumeMounts:
        - {name: secrets, mountPath: /secrets, readOnly: true}
  volumes:
    - name: secrets
      secret:
        secretName: {{ include "dui.secret" . }}
        items: [{key: admin.token, path: admin.token}]
        defaultMode: 0440
      {{- end }}
{{- end }}
