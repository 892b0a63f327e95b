#!/usr/bin/env bash
# long-trial.sh BINARY: runs long-trial.toml for 3 and for 30 minutes, and then with a loss in minute 25.
#
# Prints the CPU time and the peak memory of each run, which includes its plots and its report. Needs GNU time.
set -euo pipefail
[ $# -eq 1 ] || { echo "usage: $0 BINARY" >&2; exit 64; }
trial=$1
scenario=$(dirname "$0")/long-trial.toml
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

measure() {
    local name=$1
    shift
    command time --append --output "$scratch/times" --format "$name %U %S %M" \
        "$trial" run "$@" --seed 1 --out "$scratch/$name" >"$scratch/log" 2>&1 || { cat "$scratch/log" >&2; exit 1; }
}

# The run exits with 0 only if it finds the loss.
cat - "$scenario" >"$scratch/loss.toml" <<'TOML'
expect = ["lost-write"]
TOML
cat >>"$scratch/loss.toml" <<'TOML'

[[faults]]
at = "25m"
for = "5s"
power_loss = "all"
TOML

measure 3m "$scenario" --set duration=3m
measure 30m "$scenario"
measure loss "$scratch/loss.toml"
grep lost-write "$scratch/log"
awk '{ cpu[NR] = $2 + $3; printf "%s: %.1f CPU s (%.1f times), %d MiB\n", $1, cpu[NR], cpu[NR] / cpu[1], $4 / 1024 }' \
    "$scratch/times"
