#!/usr/bin/env bash
# Replaces the containers of compose.yaml one after another: see ../docker/roll.sh.
set -euo pipefail
here="$(dirname "$(readlink -f "$0")")"
files=(--file "$here/compose.yaml")
for override in "$here"/compose.override.y{a,}ml; do
    [[ ! -e "$override" ]] || files+=(--file "$override")
done
exec "$here/../docker/roll.sh" --project-directory "$here" "${files[@]}" "$@"
