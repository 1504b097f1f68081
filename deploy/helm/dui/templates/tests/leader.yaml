# For `helm test`: the first manager must answer under its name, and know a leader.
# The client service also leads to workers, which must not see the admin token.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "dui.name" . }}-test
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    seccompProfile:
      type: RuntimeDefault
  containers:
    - name: leader
      image: {{ include "dui.image" . }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      {{- $isPrepared := include "dui.prepared" . }}
      {{- if $isPrepared }}
      args: ["health", "--ready", "--addr", "http://{{ include "dui.name" . }}-manager-0.{{ include "dui.name" . }}-nodes:8888"]
      {{- else }}
      args: ["leader", "--addr", "http://{{ include "dui.name" . }}-manager-0.{{ include "dui.name" . }}-nodes:7777", "--token-file", "/secrets/admin.token"]
      {{- end }}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities:
          drop: [ALL]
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
