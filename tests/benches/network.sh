#!/usr/bin/env bash
# Measures the cost of the network between programs. `--help` has the options.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/../interop/env.sh"
install_python
install_services
exec python "$root/tests/benches/network.py" "$@"
