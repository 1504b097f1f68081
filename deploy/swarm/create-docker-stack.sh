#!/usr/bin/env bash
# Deploys a stack, or updates it. With the secrets dui_secrets and dui_line, which
# have the files of `dui init --prepare`, that is protected.yml. Without them, it
# is stack.yml, which has key files. A deployed stack keeps its kind.
#
#   create-docker-stack.sh HOST…            the hosts that get a manager: usually three
#   create-docker-stack.sh                  the same hosts as before
#   create-docker-stack.sh --demand-proof   the last step when a cluster adopts the managers' key
#
# Run this script on a Swarm manager. It labels the hosts, and creates the
# network and the key files if they do not exist. Then it deploys the stack. It
# waits until Swarm has replaced all outdated tasks, and until there is a leader.
#
# A cluster that has no managers' key gets one, but does not demand its proof
# until you pass --demand-proof. docs/upgrade.md has the steps.
#
# Every host needs the image. Without a registry, first copy the image to each host:
#
#   docker save dui | ssh HOST docker load
#
# Set DUI_IMAGE if your image is not `dui`, and DUI_STACK if your stack is not
# `dui`. The two files have the other variables. A deployed stack keeps its image
# and its secrets, unless you set their variables. Set all other variables each time.
set -euo pipefail
here="$(dirname "$(readlink -f "$0")")"

stack="${DUI_STACK:-dui}"
services=("${stack}_manager" "${stack}_worker")
patience_s=60

fail() {
    echo "create-docker-stack: $1" >&2
    exit 1
}

must_demand=0
if [[ "${1:-}" == --demand-proof ]]; then
    must_demand=1
    shift
fi

labelled() {
    local nodes
    mapfile -t nodes < <(docker node ls --quiet)
    docker node inspect --format '{{if eq (index .Spec.Labels "dui.manager") "true"}}{{.ID}}{{end}}' "${nodes[@]}" |
        grep -c . || true
}

# Prints a part of the container settings of the managers, or of another service.
# Prints nothing if the stack is not deployed. Usage: deployed TEMPLATE [SERVICE]
deployed() {
    ((is_update)) || return 0
    docker service inspect --format "{{with .Spec.TaskTemplate.ContainerSpec}}$1{{end}}" "${stack}_${2:-manager}"
}

# Prints the name of the secret in this file. Usage: deployed_secret FILE [SERVICE]
deployed_secret() {
    deployed "{{range .Secrets}}{{if eq .File.Name \"$1\"}}{{.SecretName}}{{end}}{{end}}" "${2:-manager}"
}

# Prints a container of this service on this host, if there is one.
container_of() {
    docker ps --quiet --filter "label=com.docker.swarm.service.name=${stack}_$1" | head -n 1
}

# Runs a command of dui on this host. Only a manager has a token. A worker needs yours, in DUI_TOKEN.
ask() {
    local container
    container="$(container_of manager)"
    docker exec --env DUI_TOKEN "${container:-$(container_of worker)}" /dui "$@"
}

has() {
    docker secret inspect "$1" >/dev/null 2>&1
}

update_state() {
    docker service inspect --format '{{with .UpdateStatus}}{{.State}}{{end}}' "$1"
}

fail_update() {
    fail "Swarm has stopped the update of $1: \`docker service ps --no-trunc $1\` shows why, and \`docker service rollback $1\` undoes the update"
}

docker node ls >/dev/null 2>&1 ||
    fail "this host manages no Swarm: run \`docker swarm init\`, or this script on a host where \`docker node ls\` works"
is_update=0
! docker service inspect "${stack}_manager" >/dev/null 2>&1 || is_update=1
# Another deployment would continue a failed update, and so stop the next manager.
[[ "$(update_state "${stack}_manager" 2>/dev/null)" != paused ]] || fail_update "${stack}_manager"

image="$(deployed '{{.Image}}')"
key_secret="$(deployed_secret cluster_key)"
tokens_secret="$(deployed_secret tokens)"
admin_secret="$(deployed_secret admin_token)"
private_deployed="$(deployed_secret managers_key)"
public_deployed="$(deployed_secret managers_pub worker)"
private="${DUI_MANAGERS_KEY_SECRET:-${private_deployed:-${stack}_managers_key}}"
public="${DUI_MANAGERS_PUB_SECRET:-${public_deployed:-${stack}_managers_pub}}"
private="${private%_optional}"
public="${public%_optional}"
export DUI_IMAGE="${DUI_IMAGE:-${image:-dui}}"
export DUI_KEY_SECRET="${DUI_KEY_SECRET:-${key_secret:-dui_cluster_key}}"
export DUI_TOKENS_SECRET="${DUI_TOKENS_SECRET:-${tokens_secret:-dui_tokens}}"
export DUI_ADMIN_SECRET="${DUI_ADMIN_SECRET:-${admin_secret:-dui_admin_token}}"
secrets_deployed="$(deployed_secret secrets)"
line_deployed="$(deployed_secret line worker)"
secrets="${DUI_SECRETS_SECRET:-${secrets_deployed:-${stack}_secrets}}"
line="${DUI_LINE_SECRET:-${line_deployed:-${stack}_line}}"
file=stack.yml
if [[ -z "$key_secret" ]] && { [[ -n "${DUI_SECRETS_SECRET:-}" ]] || has "$secrets" || has "$line"; }; then
    file=protected.yml
    export DUI_SECRETS_SECRET="$secrets" DUI_LINE_SECRET="$line"
    for secret in "$secrets" "$line"; do
        has "$secret" || fail "there is no secret '$secret': create it as docs/containers.md describes"
    done
fi
docker image inspect "$DUI_IMAGE" >/dev/null 2>&1 ||
    fail "there is no image '$DUI_IMAGE': run \`make image\`, or set DUI_IMAGE; the other hosts need it, too"

if ((must_demand)) && ! [[ "$(ask keys --json)" =~ \"may_demand\":\ *true ]]; then
    ask keys >&2 || true
    fail "it is not safe to demand the proof, so nothing has changed: first run this script without --demand-proof; on a host without a dui manager, set DUI_TOKEN"
fi

for host in "$@"; do
    docker node update --label-add dui.manager=true "$host" >/dev/null ||
        fail "'$host' is no host of this Swarm: \`docker node ls\` lists them"
done
managers="$(labelled)"
((managers > 0)) || fail "no host has the label dui.manager=true: name the hosts that get a manager"
((managers % 2 == 1)) ||
    echo "create-docker-stack: $managers managers survive no more losses than $((managers - 1)): choose an odd number" >&2
# Keep the number of managers that created the cluster, even if there are more
# managers now. With another number, Swarm would restart all of them.
expect="$(deployed '{{range .Env}}{{println .}}{{end}}' | sed -n 's/^DUI_EXPECT=//p')"
# But with prepared secrets, a few managers without volumes must not be enough for a new cluster.
[[ "$file" == stack.yml ]] || ((managers <= ${expect:-0})) || expect="$managers"
export DUI_MANAGERS="${DUI_MANAGERS:-${expect:-$managers}}"

"$here/create-docker-network.sh"

# Creates a secret from stdin. Usage: put NAME
put() {
    docker secret create "$1" - >/dev/null
}
dui() {
    docker run --rm --interactive --log-driver none --network none "$DUI_IMAGE" "$@"
}
fail_missing() {
    fail "there is no secret '$1': create it as docs/key-files.md describes, or unset $2"
}
suffix=""
provide_key_files() {
    # Nodes with a new key could not reach the running nodes.
    ((!is_update)) || has "$DUI_KEY_SECRET" || fail_missing "$DUI_KEY_SECRET" DUI_KEY_SECRET
    # This key comes first, so that a second attempt does not take a new cluster for an existing one.
    if ! has "$private"; then
        [[ -z "$private_deployed" ]] || fail_missing "$private" DUI_MANAGERS_KEY_SECRET
        for secret in "$public" {"$private","$public"}_optional; do
            ! has "$secret" || fail "the secret '$secret' belongs to '$private', which is missing: remove it, and try again"
        done
        key="$(dui keys generate --managers </dev/null)" ||
            fail "the image '$DUI_IMAGE' cannot make a managers' key: set DUI_IMAGE to a newer one"
        half="$(dui keys public <<<"$key")"
        # Swarm can neither change a secret nor show it. So an existing cluster gets the secrets for both steps now.
        if has "$DUI_KEY_SECRET"; then
            put "${private}_optional" <<<"$key"$'\nproof optional'
            put "${public}_optional" <<<"$half"$'\nproof optional'
        fi
        put "$public" <<<"$half"
        put "$private" <<<"$key"
    fi
    has "$public" || fail_missing "$public" DUI_MANAGERS_PUB_SECRET
    if ((!must_demand)) && has "${private}_optional"; then
        suffix=_optional
    elif ((is_update && !must_demand)) && [[ -z "$private_deployed" || "$private_deployed" == *_optional ]]; then
        fail "the secret '$private' could cut off running nodes: unset DUI_MANAGERS_KEY_SECRET and DUI_MANAGERS_PUB_SECRET, or set them to unused names"
    fi
    export DUI_MANAGERS_KEY_SECRET="$private$suffix" DUI_MANAGERS_PUB_SECRET="$public$suffix"
    if ! has "$DUI_KEY_SECRET"; then
        key="$(dui keys generate </dev/null)"
        put "$DUI_KEY_SECRET" <<<"$key"
    fi
    if ! has "$DUI_TOKENS_SECRET"; then
        # The first line is for the nodes. The second line is the token.
        token="$(dui token generate --role admin --name admin </dev/null)"
        put "$DUI_ADMIN_SECRET" <<<"${token##*$'\n'}"
        put "$DUI_TOKENS_SECRET" <<<"${token%%$'\n'*}"
    fi
}
[[ "$file" != stack.yml ]] || provide_key_files

# Without a registry, Docker cannot find a digest for the image.
docker stack deploy --resolve-image never --compose-file "$here/$file" "$stack"

if ((is_update)); then
    # A deployment clears the state of the last update. The state stays empty if no task is
    # outdated. Otherwise Swarm sets it within moments.
    begun=$((SECONDS + 3))
    # On each host, the old task must stop, and the new task must start.
    limit_s=$((2 * patience_s * $(docker node ls --quiet | wc -l)))
    deadline=$((SECONDS + limit_s))
    for service in "${services[@]}"; do
        while true; do
            state="$(update_state "$service")"
            case "$state" in
            completed) break ;;
            "") ((SECONDS < begun)) || break ;;
            paused | rollback*) fail_update "$service" ;;
            esac
            ((SECONDS < deadline)) ||
                fail "$service is not updated after $limit_s s: \`docker service ps --no-trunc $service\` shows why"
            sleep 0.2
        done
    done
fi

if [[ -n "$suffix" ]]; then
    echo "create-docker-stack: workers can still act as managers: run this script again with --demand-proof" >&2
elif has "${private}_optional"; then
    docker secret rm {"$private","$public"}_optional >/dev/null
fi

if [[ "$(docker node inspect --format '{{.Spec.Availability}}' self)" != active ]]; then
    echo "create-docker-stack: deployed; no task runs on this host, so ask another one for the leader"
    exit 0
fi
# Whether a node on this host knows a leader. A worker has no token, so its log must tell.
is_led() {
    if [[ "$(docker node inspect --format '{{index .Spec.Labels "dui.manager"}}' self)" == true ]]; then
        leader="$(docker exec "$(container_of manager)" /dui leader 2>/dev/null)"
    else
        leader="$(docker logs "$(container_of worker)" 2>&1 | grep leader_changed | tail -n 1)"
    fi
}
deadline=$((SECONDS + patience_s))
until is_led; do
    ((SECONDS < deadline)) ||
        fail "no leader within $patience_s s: \`docker stack ps --no-trunc $stack\` and \`docker service logs ${stack}_manager\` say why"
    sleep 0.2
done
echo "$leader"
