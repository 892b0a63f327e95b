#!/usr/bin/env bash
# compare.sh COMMIT [ROUNDS]: the speed of an earlier commit beside that of the files here, on one core.
#
# Prints the medians of both and their ratio: above 1, the files here are faster. Compared are the speed bench, and the
# release build of `trial` on the earlier commit's durability and group suites (side-by-side.sh). The last line is two jobs beside one.
# The earlier commit is built below target/compare. Four builds take a quarter of an hour on two cores.
set -euo pipefail
[ $# -ge 1 ] || { sed -n '2,6s/^# \{0,1\}//p' "$0"; exit 64; }
cd "$(dirname "$0")/../.."
commit=$(git rev-parse --short "$1^{commit}")
rounds=${2:-5}
here=$PWD
there=$here/target/compare/$commit
mkdir -p target/compare
[ -d "$there" ] || git worktree add --quiet --detach "$there" "$commit"
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
pin=$(command -v taskset >/dev/null && echo "taskset -c 0" || true)

# Builds folder $1, and keeps its programs as $2.bench and $2.trial.
build() (
    cd "$1"
    bench=$(cargo bench --locked -p tests --bench speed --no-run 2>&1 | sed -n 's#.*Executable.*(\(.*\))#\1#p')
    cp "$bench" "$scratch/$2.bench"
    cargo build --locked --release --quiet -p sim
    cp target/release/trial "$scratch/$2.trial"
)

# Name and median rate of each bench of $1, in items a second.
benches() {
    $pin "$scratch/$1.bench" --bench 2>/dev/null | awk -F'│' '
        /─ / { split($1, words, /[ ]+/); name = words[2] }
        /item\/s/ {
            split($3, rate, " "); unit = substr(rate[2], 1, 1)
            print name, rate[1] * (unit == "G" ? 1e9 : unit == "M" ? 1e6 : unit == "K" ? 1e3 : 1)
        }'
}

# Trials a second of a `trial run` command. Its verdicts do not matter: a few seeds need not find what a scenario expects.
trials() {
    local TIMEFORMAT=%R seconds
    seconds=$({ time "$@" --json --out "$scratch/out" >"$scratch/trials" 2>/dev/null || true; } 2>&1)
    rm -rf "$scratch/out"
    awk -v seconds="$seconds" 'END { print NR / seconds }' "$scratch/trials"
}

build "$there" old
build "$here" new
for round in $(seq "$rounds"); do
    echo "round $round of $rounds" >&2
    for which in old new; do
        benches $which | sed "s/^/$which /"
    done
    for suite in durability groups; do
        tests/benches/side-by-side.sh "$scratch"/{old,new}.trial "$there/scenarios/$suite" --seeds 0..2 |
            sed "1s/^/old suite_$suite /; 2s/^/new suite_$suite /"
    done
    for jobs in 1 2; do
        echo "$jobs jobs $(trials "$scratch/new.trial" run scenarios/durability/nemesis.toml --seeds 0..200 --jobs $jobs)"
    done
done >"$scratch/results"

printf '%-20s%16s%16s%8s\n' "items a second" "$commit" here ratio
sort -k1,2 -k3,3g "$scratch/results" | awk '
    { key = $1 " " $2; count[key]++; value[key, count[key]] = $3; names[$2] = 1 }
    function median(key) { return value[key, int((count[key] + 1) / 2)] }
    END {
        for (name in names) {
            before = median("old " name); now = median("new " name)
            if (before && now) printf "%-20s%16.1f%16.1f%8.2f\n", name, before, now, now / before | "sort"
        }
        close("sort")
        printf "%-52s%8.2f\n", "two jobs beside one, here", median("2 jobs") / median("1 jobs")
    }'
