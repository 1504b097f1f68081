#!/usr/bin/env bash
# Makes the nodes of a running cluster demand the proof of the managers' key, if that is safe.
#
#   deploy/demand-proof.sh DIRECTORY CONTAINER
#
# DIRECTORY has the files of create-secrets.sh, and CONTAINER runs a manager. No
# node restarts. This script needs root or sudo.
set -euo pipefail

patience_s=60

fail() {
    echo "demand-proof: $1" >&2
    exit 1
}

(($# == 2)) || fail "name the directory of the secrets, and the container of a manager"
directory="$1"
manager="$2"
as_root=()
((EUID == 0)) || as_root=(sudo)

# Whether this field of `dui keys` is true.
keys_say() {
    [[ "$(docker exec "$manager" /dui keys --json)" =~ \"$1\":\ *true ]]
}

if ! keys_say may_demand; then
    docker exec "$manager" /dui keys >&2 || true
    fail "it is not safe yet, so nothing has changed: first start all nodes with the managers' key"
fi
for file in "$directory"/managers.{key,pub}; do
    keys="$("${as_root[@]}" grep --invert-match --line-regexp 'proof optional' "$file")"
    # Containers would not see a file that replaces this one.
    "${as_root[@]}" tee "$file" >/dev/null <<<"$keys"
done
deadline=$((SECONDS + patience_s))
until keys_say demanded; do
    ((SECONDS < deadline)) ||
        fail "some nodes do not use the files in $directory: \`docker exec $manager /dui keys\` names them"
    sleep 0.5
done
echo "demand-proof: every member demands the proof"
