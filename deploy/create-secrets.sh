#!/usr/bin/env bash
# Creates the secrets of a cluster. Existing secrets stay as they are.
#
#   deploy/create-secrets.sh DIRECTORY [CLIENT…] [service:NAME…]
#
#   cluster.key    for all nodes: the key with which they encrypt their packets
#   tokens         for all nodes: the clients of the HTTP API, only as hashes
#   managers.key   only for managers: the key with which they prove their role
#   managers.pub   for workers: its public half
#   admin.token    only for managers: the token for commands such as `dui forget`
#   CLIENT.token   for a program: a token with the role `write`
#   NAME.token     for the instances of a service: the same, limited to that service
#
# If the directory belongs to an existing cluster, a new managers' key does not
# demand the proof. demand-proof.sh changes that, after all nodes have the key.
#
# Only the user of the image, 65532, can read the secrets. So this script needs
# root or sudo. Set DUI_IMAGE if your image is not `dui`.
set -euo pipefail

image="${DUI_IMAGE:-dui}"
user=65532

fail() {
    echo "create-secrets: $1" >&2
    exit 1
}

(($# >= 1)) || fail "name the directory for the secrets, such as deploy/docker/secrets"
directory="$1"
shift
as_root=()
((EUID == 0)) || as_root=(sudo)

docker image inspect "$image" >/dev/null 2>&1 ||
    fail "there is no image '$image': run \`make image\`, or set DUI_IMAGE"

dui() {
    docker run --rm --interactive --log-driver none --network none "$image" "$@"
}

# Writes a file under a temporary name first. So a file with its final name is always complete.
put() {
    local file="$directory/$1" mode="$2"
    (umask 077 && cat >"$file.new")
    [[ -s "$file.new" ]] || fail "$file.new is empty: remove it, and try again"
    chmod "$mode" "$file.new"
    "${as_root[@]}" chown "$user" "$file.new"
    "${as_root[@]}" mv "$file.new" "$file"
}

mkdir -p "$directory"
# The user of the image must be able to open the files. Nobody needs to list the directory.
chmod 711 "$directory"
# This key comes first, so that a second attempt does not take a new cluster for an existing one.
if [[ ! -e "$directory/managers.key" ]]; then
    [[ ! -e "$directory/managers.pub" ]] ||
        fail "$directory has managers.pub, but no managers.key: copy that file from a manager"
    optional=()
    [[ ! -e "$directory/cluster.key" ]] || optional=(--optional)
    key="$(dui keys generate --managers "${optional[@]}" </dev/null)" ||
        fail "the image '$image' cannot make a managers' key: run \`make image\`, or set DUI_IMAGE"
    put managers.key 400 <<<"$key"
fi
if [[ ! -e "$directory/managers.pub" ]]; then
    key="$("${as_root[@]}" cat "$directory/managers.key" | dui keys public)"
    put managers.pub 444 <<<"$key"
fi
if [[ ! -e "$directory/cluster.key" ]]; then
    key="$(dui keys generate </dev/null)"
    put cluster.key 400 <<<"$key"
fi
if [[ -e "$directory/tokens" && ! -e "$directory/admin.token" ]]; then
    fail "$directory has tokens, but no admin.token: put the token there, or remove tokens"
fi
if [[ ! -e "$directory/tokens" ]]; then
    # The first line is for the nodes. The second line is the token.
    token="$(dui token generate --role admin --name admin </dev/null)"
    put tokens 444 <<<"${token%%$'\n'*}"
    put admin.token 400 <<<"${token##*$'\n'}"
fi
clients=("${@#service:}")
for wanted in "$@"; do
    client="${wanted#service:}"
    limit=()
    [[ "$wanted" == "$client" ]] || limit=(--service "$client")
    [[ ! -e "$directory/$client.token" ]] || continue
    ! cut --delimiter : --fields 2 "$directory/tokens" | grep --quiet --line-regexp --fixed-strings -- "$client" ||
        fail "$directory/tokens has the client '$client', but $client.token is missing: remove its line, or choose another name"
    token="$(dui token generate --role write --name "$client" "${limit[@]}" </dev/null)"
    # Containers would not see a file that replaces this one. Its last line may lack an end.
    printf '\n%s\n' "${token%%$'\n'*}" | "${as_root[@]}" tee --append "$directory/tokens" >/dev/null
    put "$client.token" 400 <<<"${token##*$'\n'}"
done
echo "create-secrets: $directory has cluster.key, tokens, managers.key, managers.pub," admin.token "${clients[@]/%/.token}"
if grep --quiet --line-regexp 'proof optional' "$directory/managers.pub"; then
    echo "create-secrets: workers can still act as managers: replace all containers, and then run demand-proof.sh"
fi
