# The nodes find one another by the addresses of this name.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "dui.name" . }}-nodes
  labels:
    {{- include "dui.labels" . | nindent 4 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  # A node only becomes ready after it has found other nodes. So the name must
  # also have the nodes that are not ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "dui.selector" . | nindent 4 }}
  ports:
    - {name: peer, port: 7781, targetPort: peer, protocol: TCP}
    - {name: peer-udp, port: 7781, targetPort: peer-udp, protocol: UDP}
    - {name: health, port: 8888, targetPort: health, protocol: TCP}
---
# Clients with a token use the HTTP API of any ready node.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "dui.name" . }}
  labels:
    {{- include "dui.labels" . | nindent 4 }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "dui.selector" . | nindent 4 }}
  ports:
    - {name: client, port: {{ .Values.service.port }}, targetPort: client, protocol: TCP}
{{- if include "dui.prepared" . }}
---
# Hosts get their keys and certificates under this name.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "dui.name" . }}-managers
  labels:
    {{- include "dui.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "dui.selector" . | nindent 4 }}
    app.kubernetes.io/component: manager
  ports:
    - {name: client, port: 7777, targetPort: client, protocol: TCP}
{{- end }}
