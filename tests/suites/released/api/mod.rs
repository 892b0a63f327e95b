//! Code that only has to compile: it uses every public item of the releases with its released signature.

#![allow(warnings, clippy::all, clippy::disallowed_methods, clippy::disallowed_types)]

#[rustfmt::skip]
mod broker_core;
#[rustfmt::skip]
mod reports;
#[rustfmt::skip]
mod sim;

/// What 0.6.0 documents beyond that.
#[rustfmt::skip]
mod v0_6 {
    mod broker_core;
    mod reports;
    mod sim;
}

/// What 0.7.0 adds, and the literals of structs that users cannot build otherwise.
#[rustfmt::skip]
mod v0_7 {
    mod broker_core;
    mod reports;
    mod sim;
}

/// What 0.8.0 adds, except in the core.
#[rustfmt::skip]
mod v0_8 {
    mod reports;
    mod sim;
}

/// What 0.9.0 adds, except in the core.
#[rustfmt::skip]
mod v0_9 {
    mod reports;
    mod sim;
}

/// What 0.10.0 adds, except in the core.
#[rustfmt::skip]
mod v0_10 {
    mod reports;
    mod sim;
}

/// What 0.11.0 adds, except in the core, and the literals of structs that users can otherwise only load or get as results.
#[rustfmt::skip]
mod v0_11 {
    mod reports;
    mod sim;
}
