#!/usr/bin/env bash
# Writes the files in data/ with the `trial` binary of a release: write_data.sh PATH_TO_TRIAL
set -euo pipefail
trial=$(realpath "$1")
data=$(realpath "$(dirname "$0")/data")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp -r "$data/scenarios" "$work"
cd "$work"

# `lossy` is meant to fail.
for shard in 1 2; do
    "$trial" run scenarios --seeds 0..4 --shard $shard/2 --keep-at-most 1 --out shard-$shard --json >run-$shard.jsonl || [[ $? == 1 ]]
done
"$trial" replay scenarios/calm.toml --seed 0 --out replay --json >replay.jsonl
"$trial" capacity scenarios/calm.toml --json | sed -n 1p >capacity.jsonl
"$trial" merge shard-1 shard-2 --out merged || [[ $? == 1 ]]
cp replay/calm/0/record.json record-calm.json
cp shard-2/lossy/0/record.json record-lossy.json

# A sweep saves its progress once a second. Suspending it for that long keeps the number of finished seeds small.
"$trial" run scenarios/calm.toml --seeds 0..1000000 --jobs 1 --out sweep &
sleep 0.1 && kill -STOP $! && sleep 1.1 && kill -CONT $!
until [[ -s sweep/sweep.jsonl ]]; do sleep 0.01; done
kill -KILL $!

cp --parents run-2.jsonl replay.jsonl capacity.jsonl record-*.json {shard-?,merged}/summary.json sweep/sweep.jsonl "$data"
