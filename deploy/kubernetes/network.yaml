# Rendered from deploy/helm/dui by xtask/chart.py: change the chart.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: dui
  labels:
    app.kubernetes.io/instance: dui
    app.kubernetes.io/name: dui
    app.kubernetes.io/version: 0.5.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: dui
      app.kubernetes.io/instance: dui
  policyTypes: [Ingress]
  ingress:
    # The nodes need UDP and TCP. If only TCP works, they log `udp_blocked`.
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: dui
              app.kubernetes.io/instance: dui
      ports:
        - {port: 7781, protocol: TCP}
        - {port: 7781, protocol: UDP}
    # Clients need a token. Health checks and metrics need none, because they contain no secrets.
    - ports:
        - {port: 7777, protocol: TCP}
        - {port: 8888, protocol: TCP}
