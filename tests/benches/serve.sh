#!/usr/bin/env bash
# Measures `trial serve` and a three-node Kafka 4.1.2 on loopback, and prints a table. Takes about three minutes.
source "$(dirname "$0")/../interop/env.sh"
install_python
install_kafka 4.1.2
exec python "$root/tests/benches/serve.py"
