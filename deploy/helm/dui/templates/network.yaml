{{- if include "dui.enabled" . }}
{{- if .Values.networkPolicy.enabled }}
{{- $manager := include "dui.role" (dict "root" . "role" "manager") | fromJson }}
{{- $worker := include "dui.role" (dict "root" . "role" "worker") | fromJson }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "dui.name" . }}
  {{- include "dui.metadata" (dict "root" .) | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "dui.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # The nodes need UDP and TCP. If only TCP works, they log `udp_blocked`.
    - from:
        - podSelector:
            matchLabels:
              {{- include "dui.selector" . | nindent 14 }}
      ports:
        {{- range list $manager.ports.peer $worker.ports.peer | uniq }}
        - {port: {{ . }}, protocol: TCP}
        - {port: {{ . }}, protocol: UDP}
        {{- end }}
    # Clients need a token. Health checks and metrics need none, because they contain no secrets.
    - ports:
        {{- range concat (omit $manager.ports "peer" | values) (omit $worker.ports "peer" | values) | uniq | sortAlpha }}
        - {port: {{ . }}, protocol: TCP}
        {{- end }}
        {{- range list $manager.ports.dns $worker.ports.dns | compact | uniq }}
        - {port: {{ . }}, protocol: UDP}
        {{- end }}
    {{- with .Values.networkPolicy.extraIngress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
