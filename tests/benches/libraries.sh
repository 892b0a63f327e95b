#!/usr/bin/env bash
# libraries.sh [FIRST..END]: the whole comparison of the client libraries with their models, with fresh real trials.
# It runs every situation, the settings, and the drawn cells of these numbers. Numbers that nobody has used give a fair
# figure. tests/interop/libraries/README.md has the method.
set -euo pipefail
cd "$(dirname "$0")/../interop/libraries"

./install
status=0
./run settings --fresh || status=1
./run compare --fresh || status=1
./run draw "${1:-41000..41100}" --fresh || status=1
exit $status
