# shellcheck shell=bash source-path=SCRIPTDIR
# Sourced by the scripts that test Trial: tools.sh, and the binary to test.
set -euo pipefail
source "$(dirname "${BASH_SOURCE[0]}")/tools.sh"

TRIAL=$(realpath "${TRIAL:-$root/target/release/trial}")
[[ -x $TRIAL ]] || { echo "$TRIAL is missing: run \`cargo build --release\`, or set TRIAL" >&2 && exit 64; }
export TRIAL
