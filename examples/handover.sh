#!/usr/bin/env bash
# Handover: two replicas of a job, of which one runs. Enter kills that one, and the other takes over.
#
#   examples/handover.sh      beside `dui up`, with dui in PATH; `make handover` runs it beside `make run`
#
# A replica is `dui elect NAME --tied -- JOB`. The rest of this script kills, measures and reports.
# The measured time begins before `kill -9` is sent, and ends when the job of the successor has started.
set -euo pipefail

# This stands for your program. It notes when it has started, and then runs until it is ended.
if [[ ${1:-} == job ]]; then
    echo "$2 $(date +%s%N) $DUI_LOCK $DUI_TOKEN_REVISION" >>"$3"
    exec sleep infinity
fi

election=demo-$$
# The process of each replica, by its number.
replicas=()
count=0 leader="" killed_ns=""

start_replica() {
    count=$((count + 1))
    dui elect "$election" --tied --value "replica $count" -- "$0" job "$count" "$starts" &
    replicas[count]=$!
}

# Forgets the replicas that a signal has ended. One that has failed has said why, and ends this script.
reap() {
    local number code
    for number in "${!replicas[@]}"; do
        kill -0 "${replicas[number]}" 2>/dev/null && continue
        code=0
        wait "${replicas[number]}" || code=$?
        unset 'replicas[number]'
        ((code > 128)) || exit 1
    done
}

# Until a lease is tied to its process, only its time to live would end it.
are_both_ready() {
    (($(dui elections "$election" 2>/dev/null | grep -c ' yes$') == 2))
}

# Says who leads now: here, and in the leader's value, which the dashboard shows.
report() {
    local number=$1 started_ns=$2 key=$3 token=$4 text="replica $1 runs the job"
    if [[ -n $killed_ns ]]; then
        local tenths=$(((started_ns - killed_ns) / 100000))
        text="replica $number took over $((tenths / 10)).$((tenths % 10)) ms after the kill of replica $leader"
    elif [[ -n $leader ]]; then
        text="replica $number took over from replica $leader"
    fi
    echo "$text, with the fencing token $token"
    dui put "$key" "$text" --consistent --lease "${key##*/}" >/dev/null
    leader=$number killed_ns=""
}

kill_leader() {
    killed_ns=$(date +%s%N)
    # Without its stderr, bash does not announce the death.
    {
        kill -9 "${replicas[leader]}"
        wait "${replicas[leader]}" || true
    } 2>/dev/null
    unset 'replicas[leader]'
}

if ! urls=$(dui endpoints); then
    echo 'handover: first start a cluster in another terminal, with "make run" or "dui up"' >&2
    exit 1
fi
url=$(grep -om1 'http[^ ,]*' <<<"$urls")
echo "Watch it in the dashboard: $url/ui/#/locks/elections"

starts=$(mktemp)
exec 3<"$starts"
trap 'kill "${replicas[@]}" 2>/dev/null || true; wait; rm "$starts"' EXIT
trap 'exit 0' INT TERM

start_replica
stage=handover
while true; do
    reap
    if read -r -u 3 -a start; then
        report "${start[@]}"
        # Only now, so that the start of a process does not slow down the handover.
        ((${#replicas[@]} == 2)) || start_replica
        stage=joining
    elif [[ $stage != handover ]] && ((${#replicas[@]} < 2)); then
        start_replica
        stage=joining
    elif [[ $stage == joining ]] && are_both_ready; then
        echo "replica $count waits. Press Enter to kill replica $leader, or Ctrl-C to end."
        stage=ready
    elif [[ $stage != ready ]]; then
        sleep 0.1
    elif read -r -t 0.1; then
        kill_leader
        stage=handover
    elif (($? == 1)); then
        # The input has ended. A timeout has a higher code.
        exit 0
    fi
done
