#!/bin/sh
# Records what cargo asks of rustc, then compiles without optimisation, which takes a fraction of the time.
echo "$*" >>"$CARGO_TARGET_DIR/rustc-calls"
exec "$@" -C opt-level=0 -C debuginfo=0
