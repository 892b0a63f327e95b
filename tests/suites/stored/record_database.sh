#!/usr/bin/env bash
# Records the service in data/ledger with the `trial` binary of a release: record_database.sh PATH_TO_TRIAL
set -euo pipefail
trial=$(realpath "$1")
data=$(realpath "$(dirname "$0")/data")
version=$("$trial" --version | grep -o '[0-9][0-9.]*' | head -1)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp "$data"/ledger/* "$work"
cd "$work"

# The service is meant to fail.
"$trial" run ledger.toml --exec --seed 0 --no-plots --quiet --out out || [[ $? == 1 ]]
mkdir -p "$data/database-$version"
for file in scenario.toml record.json timeline.json traffic.bin; do
    gzip --best --no-name <"out/ledger/0/$file" >"$data/database-$version/$file.gz"
done
