//! Code that only has to compile: it uses every public item of the release with its released signature.

#![allow(warnings, clippy::all, clippy::disallowed_methods, clippy::disallowed_types)]

#[rustfmt::skip]
mod broker_core;
#[rustfmt::skip]
mod reports;
#[rustfmt::skip]
mod sim;
