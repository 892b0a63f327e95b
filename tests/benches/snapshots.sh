#!/usr/bin/env bash
# Measures what snapshots save in a hunt. `--help` has the options.
source "$(dirname "$0")/../interop/env.sh"
install_python
install_services
install_deployments
install_web_service
python "$root/tests/benches/snapshots.py" "$@"
