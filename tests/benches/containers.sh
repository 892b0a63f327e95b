#!/usr/bin/env bash
# Compares the cost of programs from container images with that of the host's.
# shellcheck source-path=SCRIPTDIR
source "$(dirname "$0")/../interop/env.sh"
install_python
require npm nodejs 26
require javac openjdk 25
require mvn maven 3
require_postgresql
"$root/scenarios/programs/install" java javascript python go
"$root/tests/containers/build"
XDG_CACHE_HOME=$root/target/containers/cache exec python "$root/tests/benches/containers.py"
