#!/usr/bin/env bash
# side-by-side.sh A B ARGUMENTS...: runs `A run ARGUMENTS` and `B run ARGUMENTS`, two builds of `trial`, at once on one core.
#
# Prints the trials per CPU second of each. Sharing a core, both suffer the same noise from other users of the machine:
# their ratio repeats within a few per cent where single timings vary by half.
set -euo pipefail
[ $# -ge 3 ] || { sed -n '2,5s/^# \{0,1\}//p' "$0"; exit 64; }
builds=("$1" "$2")
shift 2
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
pin=$(command -v taskset >/dev/null && echo "taskset -c 0" || true)
TIMEFORMAT='%U %S'

for side in 0 1; do
    at=$scratch/$side
    { time $pin "${builds[side]}" run "$@" --jobs 1 --json --out "$at" >"$at.trials" 2>"$at.errors" || echo $? >"$at.exit"; } 2>"$at.time" &
done
wait
for side in 0 1; do
    at=$scratch/$side
    # Exit codes 1 and 2 are verdicts: a few seeds need not find what a scenario expects.
    if [ -e "$at.exit" ] && [ "$(cat "$at.exit")" -gt 2 ]; then
        cat "$at.errors" >&2
        exit 1
    fi
    awk -v trials="$(wc -l <"$at.trials")" '{ printf "%.2f\n", trials / ($1 + $2) }' "$at.time"
done
