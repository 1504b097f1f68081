# A manager on each host with the label dui.manager=true, and a worker on every
# host. create-docker-stack.sh labels the hosts, creates the secrets and deploys
# this file.
#
# The managers are a global service, not a replicated one. If a host is drained,
# Swarm moves replicas to other hosts. There, a manager would not find its
# volume, and its vote would be lost for good. A global task and its volume stay
# on their host.
version: "3.8"

x-node: &node
  image: ${DUI_IMAGE:-dui}
  command: ["run", "--token-file", "/run/secrets/tokens"]
  networks:
    dui:
      # `tasks.dui` has the addresses of all nodes. Clients use http://dui:7777.
      aliases: [dui]
  read_only: true
  cap_drop: [ALL]
  # Swarm publishes the address of a task only after its first successful check.
  healthcheck:
    interval: 2s
  # With more than 60 s, Swarm would start the next task before the old one has stopped.
  stop_grace_period: 50s

x-settings: &settings
  DUI_KEY_FILE: /run/secrets/cluster_key
  # Select the address by its subnet. The interface eth0 may belong to Swarm's ingress network.
  DUI_BIND: ${DUI_SUBNET:-10.77.0.0/24}
  # An overlay network has the name tasks.dui. A macvlan network forwards multicast.
  DUI_DISCOVERY: ${DUI_DISCOVERY:-multicast,broadcast,dns:tasks.dui}
  DUI_LEAVE_TIMEOUT: 40s
  DUI_LOG_FORMAT: ${DUI_LOG_FORMAT:-text}

services:
  manager:
    <<: *node
    secrets:
      - &cluster_key {source: cluster_key, target: cluster_key, uid: "65532", gid: "65532", mode: 0400}
      - &tokens {source: tokens, target: tokens, uid: "65532", gid: "65532", mode: 0400}
      - {source: managers_key, target: managers_key, uid: "65532", gid: "65532", mode: 0400}
      - {source: admin_token, target: admin_token, uid: "65532", gid: "65532", mode: 0400}
    environment:
      <<: *settings
      DUI_MANAGERS_KEY_FILE: /run/secrets/managers_key
      # This is for commands in the container, such as `dui members`. The node uses the flag --token-file.
      DUI_TOKEN_FILE: /run/secrets/admin_token
      DUI_NAME: "{{.Node.Hostname}}"
      # The number of managers that create the cluster. They create it when all of them run.
      DUI_EXPECT: "${DUI_MANAGERS:-3}"
      DUI_DATA_DIR: /data
      # This quota needs 8 GiB of disk, and the memory limit below: see docs/production.md.
      DUI_QUOTA_BYTES: 2GiB
      # Taken from the environment. "true" lets you take an upgrade back: see docs/upgrade.md.
      DUI_HOLD_VERSION:
    volumes: ["data:/data"]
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
    # A worker gets neither the private half of the managers' key nor a token.
    secrets:
      - *cluster_key
      - *tokens
      - {source: managers_pub, target: managers_pub, uid: "65532", gid: "65532", mode: 0400}
    environment:
      <<: *settings
      DUI_MANAGERS_KEY_FILE: /run/secrets/managers_pub
      DUI_NAME: "{{.Node.Hostname}}-worker"
      DUI_ROLE: worker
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

secrets:
  cluster_key:
    external: true
    name: ${DUI_KEY_SECRET:-dui_cluster_key}
  tokens:
    external: true
    name: ${DUI_TOKENS_SECRET:-dui_tokens}
  managers_key:
    external: true
    name: ${DUI_MANAGERS_KEY_SECRET:-dui_managers_key}
  managers_pub:
    external: true
    name: ${DUI_MANAGERS_PUB_SECRET:-dui_managers_pub}
  admin_token:
    external: true
    name: ${DUI_ADMIN_SECRET:-dui_admin_token}
