# A manager on each host with the label dui.manager=true, and a worker on every
# host, with TLS, tokens and hourly backups. create-docker-stack.sh deploys this
# file if the Swarm has the secrets of "dui init --prepare".
#
# The managers are a global service, not a replicated one. If a host is drained,
# Swarm moves replicas to other hosts. There, a manager would not find its
# volume, and its vote would be lost for good. A global task and its volume stay
# on their host.
version: "3.8"

x-node: &node
  image: ${DUI_IMAGE:-dui}
  read_only: true
  cap_drop: [ALL]
  # Swarm publishes the address of a task only after its first successful check.
  healthcheck:
    interval: 2s
    # A new host first asks the managers for its keys.
    retries: 10
  # With more than 60 s, Swarm would start the next task before the old one has stopped.
  stop_grace_period: 50s

x-settings: &settings
  DUI_DATA_DIR: /data
  # Select the address by its subnet. The interface eth0 may belong to Swarm's ingress network.
  DUI_BIND: ${DUI_SUBNET:-10.77.0.0/24}
  DUI_DISCOVERY: ${DUI_DISCOVERY:-multicast,broadcast,dns:dui-managers}
  DUI_LEAVE_TIMEOUT: 40s
  DUI_LOG_FORMAT: ${DUI_LOG_FORMAT:-text}

services:
  manager:
    <<: *node
    command: ["init", "--secrets", "/run/secrets/secrets"]
    networks:
      dui:
        # Clients use https://dui:7777.
        aliases: [dui, dui-managers]
    secrets:
      - {source: secrets, target: secrets, uid: "65532", gid: "65532", mode: 0400}
    environment:
      <<: *settings
      DUI_NAME: "{{.Node.Hostname}}"
      # The number of all managers. They create a cluster only if none of them has one.
      DUI_EXPECT: "${DUI_MANAGERS:-3}"
      DUI_TLS_NAME: ${DUI_TLS_NAME:-dui}
      DUI_BACKUP_DIR: /backups
      # This quota needs 8 GiB of disk, and the memory limit below: see docs/production.md.
      DUI_QUOTA_BYTES: 2GiB
      # Taken from the environment. "true" lets you take an upgrade back: see docs/upgrade.md.
      DUI_HOLD_VERSION:
    volumes: ["data:/data", "backups:/backups"]
    deploy:
      mode: global
      endpoint_mode: dnsrr
      resources:
        limits:
          memory: 5G
      placement:
        constraints: ["node.labels.dui.manager == true"]
      update_config: &one_by_one
        parallelism: 1
        # Only one process can use a volume.
        order: stop-first
        # In this time, the new manager gets its vote back. Then the next manager can stop.
        delay: 5s
        failure_action: pause
      rollback_config: *one_by_one

  worker:
    <<: *node
    # Each task joins as a new host. It has only the line for workers.
    command: ["join", "--join-token-file", "/run/secrets/line"]
    networks:
      dui:
        aliases: [dui]
    secrets:
      - {source: line, target: line, uid: "65532", gid: "65532", mode: 0400}
    environment:
      <<: *settings
      DUI_NAME: "{{.Node.Hostname}}-worker"
    volumes: [/data]
    deploy:
      mode: global
      endpoint_mode: dnsrr
      update_config: &next_to_it
        parallelism: 1
        order: start-first
        failure_action: pause
      rollback_config: *next_to_it

networks:
  dui:
    external: true
    name: ${DUI_NETWORK:-dui}

volumes:
  data:
  backups:

secrets:
  secrets:
    external: true
    name: ${DUI_SECRETS_SECRET:-dui_secrets}
  line:
    external: true
    name: ${DUI_LINE_SECRET:-dui_line}
