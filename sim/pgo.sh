#!/usr/bin/env bash
# Builds target/pgo/trial with profile-guided optimisation, for long sweeps. Its trials have the same digests.
#
# Takes two release builds and one seed of half of the shipped scenarios. Needs the llvm-profdata of rustc's LLVM version:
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
built=$out/build/$host/release/trial

# A profile names functions by symbols that depend on all other settings, so the two builds differ in this flag alone.
# With --target, build scripts do not get it.
build() {
    cargo build --release --locked --target "$host" --target-dir "$out/build" \
        --config "target.'cfg(all())'.rustflags = ['$1']"
}

rm -rf "$out"
build "-Cprofile-generate=$out/raw"
# Exit codes 1 and 2 are verdicts: one seed need not find what a scenario expects.
"$built" run scenarios/{durability,swarm,retries,ordering,retention} scenarios/groups/{nemesis,rolling,worker}-* \
    --seeds 0..1 --jobs 1 --verify-every 0 --out "$out/runs" >/dev/null || [ $? -le 2 ]
"$profdata" merge -o "$out/trial.profdata" "$out/raw"
build "-Cprofile-use=$out/trial.profdata"
mv "$built" "$out/trial"
rm -rf "$out/build" "$out/raw" "$out/runs"
echo "built $out/trial"
