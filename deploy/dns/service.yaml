# One address for the DNS of the managers. Give them DUI_DNS_PORT=8600 and DUI_DNS_BIND=0.0.0.0.
apiVersion: v1
kind: Service
metadata:
  name: dui-dns
spec:
  selector:
    app.kubernetes.io/name: dui
    app.kubernetes.io/component: manager
  # DNS needs no leader, so it must outlast the readiness of the managers.
  publishNotReadyAddresses: true
  ports:
    - {name: dns, port: 8600, protocol: UDP}
    - {name: dns-tcp, port: 8600, protocol: TCP}
