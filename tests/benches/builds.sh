#!/usr/bin/env bash
# builds.sh first|pip OLD NEW: the CPU time of a cold build, for the checked-out commits of two git repositories.
#
#   first  the README's first command, in a fresh clone
#   pip    `pip install` from a git URL; the installed command must then run the tour outside the checkout
#
# Both builds run at once on one core, so that they meet the same load. Needs Linux and GNU time. The clones and the
# environments stay in a temporary folder, so that their binaries can be compared too.
set -euo pipefail
[[ $# -eq 3 && $1 =~ ^(first|pip)$ ]] || { echo "usage: $0 first|pip OLD NEW" >&2; exit 64; }
unset RUSTFLAGS CARGO_ENCODED_RUSTFLAGS CARGO_TARGET_DIR
mode=$1
scratch=$(mktemp -d)
core=$(taskset --cpu-list --pid $$ | grep -o '[0-9]*$')
echo "building in $scratch"

# build NAME REPOSITORY
build() {
    local clone=$scratch/$1
    local timed=(taskset --cpu-list "$core" time --output "$clone.time" --format "%U %S")
    git clone --quiet "$2" "$clone"
    cargo fetch --quiet --locked --manifest-path "$clone/Cargo.toml"
    if [[ $mode == first ]]; then
        cd "$clone"
        "${timed[@]}" cargo run -- run scenarios/tour
    else
        cd "$scratch"
        python3 -m venv "$clone-env"
        "${timed[@]}" "$clone-env/bin/pip" install --no-cache-dir "git+file://$clone"
        "$clone-env/bin/trial" run shipped:tour --out "$clone-runs"
    fi
}

build old "$2" >"$scratch/old.log" 2>&1 &
old=$!
build new "$3" >"$scratch/new.log" 2>&1 &
new=$!
status=0
wait "$old" || status=$?
wait "$new" || status=$?
((status == 0)) || { echo "error: a build failed; see old.log and new.log in $scratch" >&2; exit 1; }
awk '{ cpu[NR] = $1 + $2 } END { printf "old: %d CPU s\nnew: %d CPU s, or %.1f %%\n", cpu[1], cpu[2], 100 * cpu[2] / cpu[1] }' \
    "$scratch/old.time" "$scratch/new.time"
