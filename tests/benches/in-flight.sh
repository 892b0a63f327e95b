#!/usr/bin/env bash
# in-flight.sh BINARY: compares the CPU time of a share group with 4,000 records in flight and with 400.
set -euo pipefail
[ $# -eq 1 ] || { echo "usage: $0 BINARY" >&2; exit 64; }
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
TIMEFORMAT='%U %S'

for records in 400 4000; do
    sed "s/rate = 400,/rate = $records,/" "$(dirname "$0")/in-flight.toml" >"$scratch/$records.toml"
    { time "$1" run "$scratch/$records.toml" --seeds 0..20 --jobs 1 --no-keep --no-plots --out "$scratch/$records" \
        >"$scratch/log" 2>&1; } 2>>"$scratch/times" || { cat "$scratch/log" >&2; exit 1; }
done
awk '{ cpu[NR] = $1 + $2 } END { printf "%.2f s, %.2f s: %.1f times\n", cpu[1], cpu[2], cpu[2] / cpu[1] }' "$scratch/times"
