# Programs beside the cluster of deploy/compose: web servers behind HAProxy, a leader and a job.
# Copy this file there as compose.override.yaml. docs/example.md has the commands.
#
# Put your own commands after the two dashes.

x-program: &program
  image: dui-programs
  build:
    context: ../example
    args:
      DUI_IMAGE: ${DUI_IMAGE:-dui}
      BASE_IMAGE: ${BASE_IMAGE:-busybox:stable}
  environment:
    # This name leads to any node.
    DUI_ADDR: https://dui:7777
    DUI_CA_FILE: /run/secrets/ca
    DUI_TOKEN_FILE: /run/secrets/token
  secrets: [ca, token]
  tmpfs: ["/tmp:mode=1777"]
  # This init process removes processes that have ended.
  init: true
  restart: unless-stopped
  # More than the 3 s of --drain and the 10 s of --stop-timeout.
  stop_grace_period: 15s

# The instances are in other containers, so the checks must be allowed to reach them.
x-checks: &checks
  DUI_CHECK_SUBNETS: &subnet ${SUBNET:-10.86.0}.0/24

# DNS has no tokens. Only the containers of this project and their host reach it.
x-dns: &dns
  <<: *checks
  DUI_DNS_BIND: 0.0.0.0
  DUI_DNS_PORT: "8600"

services:
  # HAProxy needs name servers whose addresses do not change.
  m1:
    environment: *dns
    networks: {default: {ipv4_address: "${SUBNET:-10.86.0}.251"}}
  m2:
    environment: *dns
    networks: {default: {ipv4_address: "${SUBNET:-10.86.0}.252"}}
  m3:
    environment: *dns
    networks: {default: {ipv4_address: "${SUBNET:-10.86.0}.253"}}
  worker:
    environment: *checks

  # Any number of replicas. Each answers with a key of the cluster and the name of its container.
  web:
    <<: *program
    command:
      - sh
      - -ec
      - |
        greeting=$$(dui get app/greeting --consistent)
        echo "$$greeting from $$(hostname)" >/tmp/index.html
        exec dui service run web --port 8080 --http / -- httpd -f -p 8080 -h /tmp
  haproxy:
    image: ${HAPROXY_IMAGE:-haproxy:lts}
    environment:
      SUBNET: ${SUBNET:-10.86.0}
    volumes: ["../example/haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]
    ports: ["127.0.0.1:${PORT:-8080}:8080"]
    restart: unless-stopped
  # Only one of these containers works. If it stops, the next one begins.
  indexer:
    <<: *program
    command: ["dui", "elect", "app/indexer", "--", "sh", "-c", "while sleep 1; do echo working; done"]
  # A job at every full minute. One container runs it, and the others skip it.
  nightly:
    <<: *program
    command:
      - sh
      - -c
      - |
        while sleep $$((60 - $$(date +%s) % 60)); do
          dui lock app/nightly --cooldown 30s -- sh -c 'echo "a job with token $$DUI_TOKEN_REVISION"' || true
        done

networks:
  default:
    ipam:
      config:
        - subnet: *subnet

secrets:
  ca:
    file: ./secrets/ca.pem
  token:
    file: ./secrets/app.token
