# Web servers behind HAProxy, which finds them in the DNS of dui.
#
#   make image
#   cd deploy/services
#   ../create-secrets.sh secrets service:web
#   docker-compose up --detach --build --scale web=3
#   curl http://127.0.0.1:8080
#   docker-compose exec web dui services
#   docker-compose up --detach --scale web=1
#
# docs/services.md explains more.

services:
  # The node of this host. Services need no leader, so a worker is enough.
  dui:
    image: ${DUI_IMAGE:-dui}
    command: ["run", "--token-file", "/run/secrets/tokens"]
    environment:
      DUI_ROLE: worker
      DUI_KEY_FILE: /run/secrets/cluster_key
      DUI_DATA_DIR: /data
      # DNS has no tokens. Only the containers of this project and their host reach it.
      DUI_DNS_BIND: &node-address ${SUBNET:-10.86.0}.254
      DUI_DNS_PORT: "8600"
      # The instances are in other containers, so the checks must be allowed to reach them.
      DUI_CHECK_SUBNETS: &subnet ${SUBNET:-10.86.0}.0/24
    secrets: [cluster_key, tokens]
    volumes: ["data:/data"]
    networks:
      default:
        # HAProxy needs a name server whose address does not change.
        ipv4_address: *node-address
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    restart: unless-stopped

  # Put your own server after the two dashes. This one answers with the name of its container.
  web:
    build:
      context: ../programs
      args:
        DUI_IMAGE: ${DUI_IMAGE:-dui}
        BASE_IMAGE: ${BASE_IMAGE:-busybox:stable}
    command:
      - sh
      - -c
      - |
        hostname >/tmp/index.html
        exec dui service run web --id "$$(hostname)" --address "$$(hostname -i)" --port 8080 --http / -- \
          httpd -f -p 8080 -h /tmp
    environment:
      DUI_ADDR: dui:7777
      # This token is limited to the service `web`.
      DUI_TOKEN_FILE: /run/secrets/token
    secrets: [token]
    tmpfs: ["/tmp:mode=1777"]
    depends_on: [dui]
    init: true
    restart: unless-stopped
    # More than the 3 s of --drain and the 10 s of --stop-timeout.
    stop_grace_period: 15s

  haproxy:
    image: ${HAPROXY_IMAGE:-haproxy:lts}
    environment:
      NODE_ADDRESS: *node-address
    volumes: ["./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]
    ports: ["127.0.0.1:${PORT:-8080}:8080"]
    depends_on: [dui]
    restart: unless-stopped

networks:
  default:
    ipam:
      config:
        - subnet: *subnet

volumes:
  data:

secrets:
  cluster_key:
    file: ./secrets/cluster.key
  tokens:
    file: ./secrets/tokens
  token:
    file: ./secrets/web.token
