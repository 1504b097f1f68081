# Three managers and any number of workers, with key files and without TLS.
# For a new cluster, use deploy/compose.
#
#   make image                                     # or: docker-compose build
#   deploy/create-secrets.sh deploy/docker/secrets
#   cd deploy/docker
#   docker-compose up --detach
#   docker-compose exec m1 /dui members
#   docker-compose up --detach --scale worker=10   # only workers can be scaled
#   ./roll.sh                                      # renews all containers, one after another
#   docker-compose down                            # keeps volumes; --volumes removes them, too
#
# Each manager has a service of its own, because it has its own volume and vote.
# Do not scale managers down: if fewer than a majority remain, they cannot elect
# a leader. docs/key-files.md explains more.

x-node: &node
  image: ${DUI_IMAGE:-dui}
  build:
    context: ../..
    dockerfile: deploy/docker/Dockerfile.build
  command: ["run", "--token-file", "/run/secrets/tokens"]
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  mem_limit: 5G
  restart: unless-stopped
  stop_grace_period: 10s
  # The image has an interval of 2 s, because Swarm waits for the first check.
  # Compose does not wait.
  healthcheck:
    interval: 10s

x-settings: &settings
  DUI_KEY_FILE: /run/secrets/cluster_key
  # If the network forwards multicast, the nodes also find one another by multicast.
  DUI_JOIN: m1,m2,m3

x-manager-node: &manager-node
  <<: *node
  secrets: [cluster_key, tokens, managers_key, admin_token]

x-manager: &manager
  <<: *settings
  DUI_MANAGERS_KEY_FILE: /run/secrets/managers_key
  # This is for commands in the container, such as `dui members`. The node uses the flag --token-file.
  DUI_TOKEN_FILE: /run/secrets/admin_token
  # The number of managers that create the cluster. They create it when all of them run.
  DUI_EXPECT: "3"
  DUI_DATA_DIR: /data
  # This quota needs 8 GiB of disk for each manager, and the memory limit above: see docs/production.md.
  DUI_QUOTA_BYTES: 2GiB
  # Taken from the environment. "true" lets you take an upgrade back: see docs/upgrade.md.
  DUI_HOLD_VERSION:

services:
  m1:
    <<: *manager-node
    environment: {<<: *manager, DUI_NAME: m1}
    volumes: ["m1:/data"]
  m2:
    <<: *manager-node
    environment: {<<: *manager, DUI_NAME: m2}
    volumes: ["m2:/data"]
  m3:
    <<: *manager-node
    environment: {<<: *manager, DUI_NAME: m3}
    volumes: ["m3:/data"]
  # Each start of a worker creates a new node. Its name is the id of its container.
  worker:
    <<: *node
    # A worker gets neither the private half of the managers' key nor a token.
    secrets: [cluster_key, tokens, managers_pub]
    environment: {<<: *settings, DUI_ROLE: worker, DUI_MANAGERS_KEY_FILE: /run/secrets/managers_pub}

volumes:
  m1:
  m2:
  m3:

secrets:
  cluster_key:
    file: ./secrets/cluster.key
  tokens:
    file: ./secrets/tokens
  managers_key:
    file: ./secrets/managers.key
  managers_pub:
    file: ./secrets/managers.pub
  admin_token:
    file: ./secrets/admin.token
