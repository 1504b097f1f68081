# Programs of which only one may run at a time. They use the cluster of deploy/docker.
#
#   deploy/create-secrets.sh deploy/docker/secrets programs
#   docker-compose --file deploy/docker/compose.yaml up --detach
#   docker-compose --file deploy/programs/compose.yaml up --detach --build --scale worker=2 --scale web=2
#   docker-compose --file deploy/docker/compose.yaml exec m1 /dui elections
#
# Put your own commands after the two dashes. docs/locks.md explains
# the commands of dui.

x-program: &program
  image: dui-programs
  build:
    context: .
    args:
      DUI_IMAGE: ${DUI_IMAGE:-dui}
  networks: [cluster]
  environment:
    # If one node does not answer, dui uses the next one.
    DUI_ADDR: m1:7777,m2:7777,m3:7777
    # This token has the role `write`.
    DUI_TOKEN_FILE: /run/secrets/token
  secrets: [token]
  # This init process removes processes that have ended.
  init: true
  restart: always
  # The time that the command has to end.
  stop_grace_period: 30s

services:
  # A job at every full minute. One container runs it, and the others skip it.
  nightly:
    <<: *program
    command:
      - sh
      - -c
      - |
        while sleep $$((60 - $$(date +%s) % 60)); do
          dui lock nightly --cooldown 30s -- sh -c 'echo "a job with token $$DUI_TOKEN_REVISION"' || true
        done
  # Only one of these workers runs. The others wait. If it stops, the next one starts.
  worker:
    <<: *program
    command: ["dui", "elect", "worker", "--", "sh", "-c", "while sleep 1; do echo working; done"]
  # Only the leader serves this port. All of these containers have the name
  # `web`, so clients try their addresses one after another.
  web:
    <<: *program
    command: ["dui", "elect", "web", "--", "httpd", "-f", "-p", "8080", "-h", "/etc"]

networks:
  cluster:
    external: true
    name: docker_default

secrets:
  token:
    file: ../docker/secrets/programs.token
