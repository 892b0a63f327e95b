#!/usr/bin/env bash
# days.sh BINARY: runs hour.toml, and ten-days.toml for one day and for ten.
#
# Prints the CPU time and the peak memory of each run, which includes its plots and its report. Needs GNU time.
set -euo pipefail
[ $# -eq 1 ] || { echo "usage: $0 BINARY" >&2; exit 64; }
trial=$1
here=$(dirname "$0")
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

measure() {
    local name=$1
    shift
    command time --output "$scratch/time" --format "%U %S %M" \
        "$trial" run "$@" --seed 0 --out "$scratch/$name" >"$scratch/log" 2>&1 || { cat "$scratch/log" >&2; exit 1; }
    awk -v name="$name" '{ printf "%s: %.1f CPU s, %d MiB\n", name, $1 + $2, $3 / 1024 }' "$scratch/time"
}

measure hour "$here/hour.toml"
measure day "$here/ten-days.toml" --set duration=24h
measure ten-days "$here/ten-days.toml"
