#!/usr/bin/env bash
# baselines.sh BINARY: measures how often `--baseline` fails an unchanged scenario, and how often a worse one.
set -euo pipefail
trial=$(realpath "$1")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

cat >shop.toml <<'TOML'
duration = "70s"
cluster = { config = { "offsets.topic.num.partitions" = 1 } }
topics = [{ name = "orders", partitions = 3, config = { "min.insync.replicas" = 2 } }]
producers = [{ name = "shop", topic = "orders", rate = 10, keys = { distribution = "uniform", count = 1000 } }]
workers = [{ name = "billing", count = 3, topics = ["orders"], processing = "20ms" }]
faults = [{ at = "20s", for = "20s", partition = [["leader of orders/0"]] }]
TOML

# runs NAME FLAGS...: stores 20 runs, each with 20 seeds of its own.
runs() {
    local name=$1 run
    shift
    for run in {0..19}; do
        "$trial" run shop.toml --seeds "$((run * 20))..$((run * 20 + 20))" --out "$name/$run" --quiet --no-plots "$@" >&2
    done
}

# compare OLD NEW STEP: compares every STEPth run of OLD with the next run of NEW.
compare() {
    local failed=0 run status
    for ((run = 0; run < 20; run += $3)); do
        status=0
        "$trial" report "$2/$(((run + 1) % 20))" --baseline "$1/$run" >&2 || status=$?
        ((status <= 1)) || exit "$status"
        failed=$((failed + status))
    done
    echo "$2 against $1: $failed of $((20 / $3)) failed"
}

runs safe
runs lossy --set producers.shop.config.acks=1
crash=(--set producers.shop.config.acks=1 --set 'faults=[{ at = "20s", for = "20s", kill = "leader of orders/0" }]')
runs crash "${crash[@]}" --set cluster.network.latency_mean=5ms
runs rarely-lossy "${crash[@]}" --set cluster.network.latency_min=20ms --set cluster.network.latency_mean=25ms
runs duplicates --set producers.shop.config.enable.idempotence=false --set producers.shop.config.request.timeout.ms=3000 \
    --set 'faults=[{ at = "20s", for = "5s", one_way = { from = "leader of orders/0", to = "client shop/1" } }]'
for name in safe lossy crash rarely-lossy duplicates; do compare "$name" "$name" 2; done
compare safe lossy 1
