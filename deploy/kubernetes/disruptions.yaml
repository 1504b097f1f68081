# Rendered from deploy/helm/dui by xtask/chart.py: change the chart.
# When hosts are drained, only one manager may stop at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: dui-manager
  labels:
    app.kubernetes.io/instance: dui
    app.kubernetes.io/name: dui
    app.kubernetes.io/version: 0.5.0
spec:
  maxUnavailable: 1
  # A manager that is not ready must not prevent that its host is drained.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: dui
      app.kubernetes.io/instance: dui
      app.kubernetes.io/component: manager
