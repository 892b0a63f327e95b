//! Cargo resolves features over the packages that a command selects, so `cargo test -p sim-check` would compile the
//! core again after `cargo test --workspace`. Every package has this one as a dev-dependency, which makes the features
//! equal. It is also a default member of the workspace, which does the same for `cargo run`. Users' builds do not
//! include it. Crates that only tests use stay out, or `cargo run` would build them.
#![no_std]
