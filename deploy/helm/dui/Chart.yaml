apiVersion: v2
name: dui
description: Nodes that find each other, elect a leader and share data
type: application
version: 0.5.0
appVersion: "0.5.0"
# From this version on, Kubernetes can always evict a pod that is not ready.
kubeVersion: ">=1.27.0-0"
