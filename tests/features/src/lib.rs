//! Cargo resolves features over the packages that a command selects, so `cargo test -p sim-check` would compile the
//! core again after `cargo test --workspace`. Every package has this crate as a dev-dependency, so that they all
//! resolve the same features. The crate is also a default member of the workspace, which does the same for `cargo run`.
//! Users' builds do not include it. It does not depend on crates that only tests use, or `cargo run` would build them.
#![no_std]
