#!/usr/bin/env bash
# Builds target/pgo/trial with fat LTO and profile-guided optimisation, and checks that it gives the pinned digests.
#
# Takes two optimised builds and one seed of half of the shipped scenarios. Needs the llvm-profdata of rustc's LLVM version:
# `rustup component add llvm-tools`, or set LLVM_PROFDATA.
set -euo pipefail
cd "$(dirname "$0")/.."
# .cargo/config.toml sets the flag that madsim needs; a RUSTFLAGS variable would replace it.
unset RUSTFLAGS CARGO_ENCODED_RUSTFLAGS
host=$(rustc -vV | sed -n 's/^host: //p')
profdata=${LLVM_PROFDATA:-$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata}
if ! "$profdata" --version >/dev/null 2>&1; then
    echo "error: cannot run $profdata: run \`rustup component add llvm-tools\`, or set LLVM_PROFDATA" >&2
    exit 64
fi
out=$PWD/target/pgo
built=$out/build/$host/dist/trial
# The cc crate would pass the profile flags on to Clang, whose LLVM may write another format than rustc's.
export CFLAGS="${CFLAGS:-} -fno-profile-generate -fno-profile-use"

# build FLAG [FLAG_OF_MAIN_RS]
# A profile names functions by symbols that depend on all other settings, so the libraries differ in the first flag alone.
# With --target, build scripts and macros do not get it, and are built once.
build() {
    cargo rustc --package sim --bin trial --profile dist --locked --target "$host" --target-dir "$out/build" \
        --config "target.'cfg(all())'.rustflags = ['$1']" -- "${@:2}"
}

# What a failed run has compiled is reused.
rm -rf "$out/trial" "$out/raw" "$out/runs"
# Each library has its counters before it is linked, so optimising the whole program again would not change the profile.
build "-Cprofile-generate=$out/raw" -Copt-level=1
# Exit codes 1 and 2 are verdicts: one seed need not find what a scenario expects.
"$built" run scenarios/{durability,swarm,retries,ordering,retention} scenarios/groups/{nemesis,rolling,worker}-* \
    --seeds 0..1 --jobs 1 --verify-every 0 --no-plots --out "$out/runs" >/dev/null || [ $? -le 2 ]
# Code that training never runs is optimised for size, so it also keeps a trial and serves a cluster.
"$built" run scenarios/tour/01-* --seed 0 --verify-every 0 --out "$out/runs" >/dev/null
"$built" serve --managed --port 0 --no-plots --out "$out/runs" </dev/null >/dev/null
"$profdata" merge -o "$out/trial.profdata" "$out/raw"
build "-Cprofile-use=$out/trial.profdata"
sim/packages/check-digests "$built"
mv "$built" "$out/trial"
rm -rf "$out/build" "$out/raw" "$out/runs"
echo "built $out/trial"
