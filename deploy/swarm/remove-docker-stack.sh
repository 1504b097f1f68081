#!/usr/bin/env bash
# Removes the stack, and waits until its containers are gone on all hosts.
#
#   remove-docker-stack.sh           keeps the network, the secrets and the volumes, so that
#                                    create-docker-stack.sh continues with the same cluster
#   remove-docker-stack.sh --all     also removes these, and the labels of the hosts
#
# Docker only removes volumes on its own host. On the other hosts, run `docker
# volume rm dui_data`. The volumes dui_backups always stay.
#
# Set the same variables as for create-docker-stack.sh. If the stack is deployed,
# this script reads the names of the secrets from it.
set -euo pipefail

stack="${DUI_STACK:-dui}"
network="${DUI_NETWORK:-dui}"
patience_s=120

fail() {
    echo "remove-docker-stack: $1" >&2
    exit 1
}

# Waits until a command succeeds. Usage: wait_until WHAT REMEDY COMMAND…
wait_until() {
    local deadline=$((SECONDS + patience_s))
    until "${@:3}"; do
        ((SECONDS < deadline)) || fail "not within $patience_s s: $1. $2"
        sleep 0.2
    done
}

(($# == 0)) || [[ $# == 1 && "$1" == --all ]] || fail "the only argument is --all"
docker node ls >/dev/null 2>&1 || fail "run this on a Swarm manager: \`docker node ls\` works there"

# Prints a part of the container settings of the managers, or of another service.
# Prints nothing if the stack is not deployed. Usage: deployed TEMPLATE [SERVICE]
deployed() {
    docker service inspect --format "{{with .Spec.TaskTemplate.ContainerSpec}}$1{{end}}" "${stack}_${2:-manager}" 2>/dev/null || true
}
# Prints the name of a secret. Usage: secret_of FILE DEFAULT [SERVICE]
secret_of() {
    local name
    name="$(deployed "{{range .Secrets}}{{if eq .File.Name \"$1\"}}{{.SecretName}}{{end}}{{end}}" "${3:-manager}")"
    echo "${name:-$2}"
}
image="$(deployed '{{.Image}}')"
key_secret="$(secret_of cluster_key "${DUI_KEY_SECRET:-dui_cluster_key}")"
tokens_secret="$(secret_of tokens "${DUI_TOKENS_SECRET:-dui_tokens}")"
admin_secret="$(secret_of admin_token "${DUI_ADMIN_SECRET:-dui_admin_token}")"
private="$(secret_of managers_key "${DUI_MANAGERS_KEY_SECRET:-${stack}_managers_key}")"
public="$(secret_of managers_pub "${DUI_MANAGERS_PUB_SECRET:-${stack}_managers_pub}" worker)"
secrets="$(secret_of secrets "${DUI_SECRETS_SECRET:-${stack}_secrets}")"
line="$(secret_of line "${DUI_LINE_SECRET:-${stack}_line}" worker)"
private="${private%_optional}"
public="${public%_optional}"
if docker secret inspect "$secrets" >/dev/null 2>&1 && [[ -z "$(secret_of cluster_key "")" ]]; then
    own=("$secrets" "$line")
    variables="DUI_SECRETS_SECRET=$secrets DUI_LINE_SECRET=$line"
else
    own=("$key_secret" "$tokens_secret" "$admin_secret" {"$private","$public"}{,_optional})
    variables="DUI_KEY_SECRET=$key_secret DUI_TOKENS_SECRET=$tokens_secret DUI_ADMIN_SECRET=$admin_secret"
    variables+=" DUI_MANAGERS_KEY_SECRET=$private DUI_MANAGERS_PUB_SECRET=$public"
fi

# Read the ids of the tasks now. Docker does not list tasks any more after their service is removed.
mapfile -t services < <(docker service ls --quiet --filter "label=com.docker.stack.namespace=$stack")
tasks=()
if ((${#services[@]})); then
    mapfile -t tasks < <(docker service ps --quiet --filter desired-state=running "${services[@]}")
fi
has_ended() {
    local state
    state="$(docker inspect --type task --format '{{.Status.State}}' "$1" 2>/dev/null)" || return 0
    [[ "$state" =~ ^(complete|shutdown|failed|rejected|remove|orphaned)$ ]]
}
docker stack rm "$stack"
for task in "${tasks[@]}"; do
    wait_until "task $task has ended" "\`docker inspect $task\` names its host: look there." has_ended "$task"
done
if [[ "${1:-}" != --all ]]; then
    echo "remove-docker-stack: removed; the volumes, the network and the secrets stay"
    [[ -z "$image" ]] || echo "remove-docker-stack: to deploy the same stack again, set DUI_IMAGE=$image $variables"
    exit 0
fi

# Removes an object, if it exists. Usage: remove KIND NAME
remove() {
    ! docker "$1" inspect "$2" >/dev/null 2>&1 || docker "$1" rm "$2" >/dev/null 2>&1
}
wait_until "network $network is removed" "\`docker network rm $network\` says why." remove network "$network"
wait_until "the volume is removed" "\`docker volume rm ${stack}_data\` says why." remove volume "${stack}_data"
for secret in "${own[@]}"; do
    wait_until "secret $secret is removed" "\`docker secret rm $secret\` says why." remove secret "$secret"
done
for host in $(docker node ls --quiet); do
    if [[ -n "$(docker node inspect --format '{{index .Spec.Labels "dui.manager"}}' "$host")" ]]; then
        docker node update --label-rm dui.manager "$host" >/dev/null
    fi
done
echo "remove-docker-stack: removed, with the network, the secrets and the volume of this host"
