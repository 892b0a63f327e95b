#!/usr/bin/env bash
# default-clients.sh BINARY: the cost of default-clients.toml. Needs Valgrind and GNU time.
#
# Prints the instructions of its first minute, which do not depend on the machine's load, and then the CPU time and the
# peak memory of the whole trial with its plots.
set -euo pipefail
[ $# -eq 1 ] || { echo "usage: $0 BINARY" >&2; exit 64; }
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
run=("$1" run "$(dirname "$0")/default-clients.toml" --jobs 1 --out "$scratch/out")

quietly() {
    "$@" >"$scratch/log" 2>&1 || { cat "$scratch/log" >&2; exit 1; }
}

quietly valgrind --tool=cachegrind --cache-sim=no --cachegrind-out-file="$scratch/counts" \
    "${run[@]}" --set duration=1m --set 'faults=[]' --no-plots --no-keep
awk '/^summary:/ { printf "first minute: %.3f G instructions\n", $2 / 1e9 }' "$scratch/counts"

quietly time --output "$scratch/time" --format "%U %S %M" "${run[@]}"
awk '{ printf "whole trial: %.1f CPU s, %d MiB\n", $1 + $2, $3 / 1024 }' "$scratch/time"
