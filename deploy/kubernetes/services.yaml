# Rendered from deploy/helm/dui by xtask/chart.py: change the chart.
# The nodes find one another by the addresses of this name.
apiVersion: v1
kind: Service
metadata:
  name: dui-nodes
  labels:
    app.kubernetes.io/component: nodes
    app.kubernetes.io/instance: dui
    app.kubernetes.io/name: dui
    app.kubernetes.io/version: 0.5.0
spec:
  clusterIP: None
  # A node only becomes ready after it has found other nodes. So the name must
  # also have the nodes that are not ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: dui
    app.kubernetes.io/instance: dui
  ports:
    - {name: peer, port: 7781, targetPort: peer, protocol: TCP}
    - {name: peer-udp, port: 7781, targetPort: peer-udp, protocol: UDP}
    - {name: health, port: 8888, targetPort: health, protocol: TCP}
---
# Clients with a token use the HTTP API of any ready node.
apiVersion: v1
kind: Service
metadata:
  name: dui
  labels:
    app.kubernetes.io/instance: dui
    app.kubernetes.io/name: dui
    app.kubernetes.io/version: 0.5.0
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: dui
    app.kubernetes.io/instance: dui
  ports:
    - {name: client, port: 7777, targetPort: client, protocol: TCP}
