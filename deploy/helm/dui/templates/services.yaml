{{- if include "dui.enabled" . }}
{{- $ports := (include "dui.role" (dict "root" . "role" "manager") | fromJson).ports }}
# The nodes find one another by the addresses of this name.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "dui.name" . }}-nodes
  {{- include "dui.metadata" (dict "root" . "component" "nodes") | nindent 2 }}
spec:
  clusterIP: None
  # A node only becomes ready after it has found other nodes. So the name must
  # also have the nodes that are not ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "dui.selector" . | nindent 4 }}
  ports:
    - {name: peer, port: {{ $ports.peer }}, targetPort: peer, protocol: TCP}
    - {name: peer-udp, port: {{ $ports.peer }}, targetPort: peer-udp, protocol: UDP}
    - {name: health, port: {{ $ports.health }}, targetPort: health, protocol: TCP}
---
# Clients with a token use the HTTP API of any ready node.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "dui.name" . }}
  {{- include "dui.metadata" (dict "root" . "annotations" .Values.service.annotations) | nindent 2 }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "dui.selector" . | nindent 4 }}
  ports:
    - {name: client, port: {{ .Values.service.port }}, targetPort: client, protocol: TCP}
    {{- range $name, $port := pick $ports "etcd" "consul" }}
    {{- if ne $port (toString $.Values.service.port) }}
    - {name: {{ $name }}, port: {{ $port }}, targetPort: {{ $name }}, protocol: TCP}
    {{- end }}
    {{- end }}
{{- if include "dui.prepared" . }}
---
# Hosts get their keys and certificates under this name. No worker has it, so admin tokens can go here.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "dui.name" . }}-managers
  {{- include "dui.metadata" (dict "root" .) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "dui.selector" . | nindent 4 }}
    app.kubernetes.io/component: manager
  ports:
    - {name: client, port: {{ $ports.client }}, targetPort: client, protocol: TCP}
{{- end }}
{{- $dns := .Values.dns | default (dict) }}
{{- if $dns.enabled }}
---
# One address for the DNS of the managers.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "dui.name" . }}-dns
  {{- include "dui.metadata" (dict "root" .) | nindent 2 }}
spec:
  {{- with $dns.clusterIP }}
  clusterIP: {{ quote . }}
  {{- end }}
  # DNS needs no leader, so it must outlast the readiness of the managers.
  publishNotReadyAddresses: true
  selector:
    {{- include "dui.selector" . | nindent 4 }}
    app.kubernetes.io/component: manager
  ports:
    - {name: dns, port: {{ $ports.dns }}, targetPort: dns, protocol: TCP}
    - {name: dns-udp, port: {{ $ports.dns }}, targetPort: dns-udp, protocol: UDP}
{{- end }}
{{- end }}
