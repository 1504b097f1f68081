# Three managers and any number of workers, with TLS, tokens and hourly backups.
#
#   dui init --prepare secrets --join m1,m2,m3
#   sudo chown 65532 secrets/dui.secrets secrets/worker.join
#   docker-compose up --detach
#   docker-compose exec m1 /dui status
#
# Each manager has a service of its own, because it has its own volume and vote.
# docs/containers.md explains more.

x-node: &node
  image: ${DUI_IMAGE:-dui}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  mem_limit: 5G
  restart: unless-stopped
  stop_grace_period: 10s
  healthcheck:
    interval: 10s
  networks:
    default:
      # Clients use https://dui:7777.
      aliases: [dui]

x-settings: &settings
  DUI_JOIN: m1,m2,m3
  DUI_DATA_DIR: /data

x-manager: &manager
  <<: *node
  command: ["init", "--secrets", "/run/secrets/secrets"]
  secrets: [secrets]
  environment:
    <<: *settings
    DUI_TLS_NAME: dui
    DUI_BACKUP_DIR: /backups
    # This quota needs 8 GiB of disk for each manager, and the memory limit above: see docs/production.md.
    DUI_QUOTA_BYTES: 2GiB
    # Taken from the environment. "true" lets you take an upgrade back: see docs/upgrade.md.
    DUI_HOLD_VERSION:

services:
  m1:
    <<: *manager
    hostname: m1
    volumes: ["m1:/data", "m1-backups:/backups"]
  m2:
    <<: *manager
    hostname: m2
    volumes: ["m2:/data", "m2-backups:/backups"]
  m3:
    <<: *manager
    hostname: m3
    volumes: ["m3:/data", "m3-backups:/backups"]
  # Each container joins as a new host. It has only the line for workers.
  worker:
    <<: *node
    command: ["join", "--join-token-file", "/run/secrets/line"]
    secrets: [line]
    environment: *settings
    volumes: [/data]

volumes:
  m1:
  m2:
  m3:
  m1-backups:
  m2-backups:
  m3-backups:

secrets:
  secrets:
    file: ./secrets/dui.secrets
  line:
    file: ./secrets/worker.join
