#!/usr/bin/env bash
# first-verdict.sh WHEEL: times the way from a wheel to a first verdict, and then a cluster per test.
set -euo pipefail
(($# == 1)) || { sed -n '2s/^# //p' "$0" >&2 && exit 64; }
wheel=$(realpath "$1")
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cp "$(dirname "$0")"/../packages/projects/{cluster.toml,python/test_orders.py} "$scratch"
cd "$scratch"

TIMEFORMAT='%1R s to make a virtual environment, install the wheel, pytest and a client, and test the kill of a leader'
time {
    python3 -m venv venv
    venv/bin/pip install --quiet --disable-pip-version-check "$wheel" pytest confluent-kafka
    venv/bin/pytest --quiet
}

venv/bin/python - <<'PYTHON'
import statistics
import timeit

from trial_kafka import Cluster

seconds = timeit.repeat(lambda: Cluster("cluster.toml").close(), number=1, repeat=30)
print(f"{statistics.median(seconds):.3f} s to start and judge a cluster: the median of 30, at most {max(seconds):.3f} s")
PYTHON
