#!/usr/bin/env bash
# Replaces the containers of compose.yaml one after another. The new containers
# have the present image and settings.
#
#   deploy/docker/roll.sh [ARGUMENT…]     arguments for compose, such as --project-name NAME
#
# Paths in these arguments are relative to the directory of this script.
# DUI_COMPOSE selects the program. The default is `docker compose` if it exists,
# and otherwise `docker-compose`.
#
# `docker-compose up --detach` would replace all containers at the same time.
# Then there would be no cluster for some seconds. This script stops the next
# manager only when all three managers are ready and vote. So there is always a
# majority. If a node does not become ready, the script ends, and does not touch
# the other nodes. You can then run it again.
set -euo pipefail
cd "$(dirname "$(readlink -f "$0")")"

managers=(m1 m2 m3)
patience_s=60

if [[ -n "${DUI_COMPOSE:-}" ]]; then
    read -ra compose <<<"$DUI_COMPOSE"
    compose+=("$@")
elif docker compose version >/dev/null 2>&1; then
    compose=(docker compose "$@")
else
    compose=(docker-compose "$@")
fi

fail() {
    echo "roll: $1" >&2
    exit 1
}

containers_of() {
    "${compose[@]}" ps --quiet "$1"
}

# Waits until a command succeeds. Usage: wait_until WHAT REMEDY COMMAND…
wait_until() {
    local what="$1" remedy="$2" deadline=$((SECONDS + patience_s))
    until "${@:3}"; do
        ((SECONDS < deadline)) || fail "not within $patience_s s: $what. $remedy"
        sleep 0.2
    done
}

is_ready() {
    docker exec "$1" /dui health --ready >/dev/null 2>&1
}

# Whether this container sees every manager alive and voting.
sees_all_vote() {
    local voting
    voting="$(docker exec "$1" /dui managers 2>/dev/null | awk '$3 == "alive" && $4 ~ /^(leader|voter)$/' | wc -l)"
    ((voting >= ${#managers[@]}))
}

managers_are_whole() {
    local manager container
    for manager in "${managers[@]}"; do
        container="$(containers_of "$manager")"
        [[ -n "$container" ]] && is_ready "$container" && sees_all_vote "$container" || return 1
    done
}

# Compose would notice a missing secret only after the first manager is gone.
while read -r file; do
    [[ -f "$file" ]] || fail "there is no secret $file: put it back, or with key files run \`deploy/create-secrets.sh $(dirname "$file")\`"
done < <("${compose[@]}" config | sed -n '/^secrets:/,/^[^ ]/s|^ *file: /|/|p')

whole="all managers are ready and vote"
wait_until "$whole" "Start those that are missing first: \`up --detach --no-recreate\`." managers_are_whole
for manager in "${managers[@]}"; do
    echo "roll: $manager"
    "${compose[@]}" rm --stop --force "$manager"
    "${compose[@]}" up --detach --no-deps "$manager"
    wait_until "$whole" "Look at the log of $manager, and run this script again." managers_are_whole
done

# Compose would replace all workers at the same time. So remove one worker after
# another. Compose then creates the missing one.
mapfile -t workers < <(containers_of worker)
for worker in "${workers[@]}"; do
    echo "roll: worker ${worker:0:12}"
    docker stop "$worker" >/dev/null
    docker rm --volumes "$worker" >/dev/null
    before="$(containers_of worker)"
    "${compose[@]}" up --detach --no-deps --no-recreate --scale "worker=${#workers[@]}" worker
    for new in $(containers_of worker); do
        [[ "$before" == *"$new"* ]] ||
            wait_until "worker ${new:0:12} is ready" "Look at its log, and run this script again." is_ready "$new"
    done
done
echo "roll: done"
