//! The programs that Trial adds to a deployment.
//!
//! Each is an ordinary process with ordinary sockets, so it is treated like a user's program by faults, in virtual and
//! real time, and by real brokers.
#![expect(clippy::disallowed_types, reason = "a host reads its own process's clock")]

pub mod commands;
pub mod requests;
pub mod stub;

use std::io::{self, Read};
use std::process::ExitCode;

use crate::databases::query;

/// Runs the built-in program `kind`, which reads its plan as JSON from standard input.
pub fn run(kind: &str) -> ExitCode {
    let mut input = Vec::new();
    let result = io::stdin().read_to_end(&mut input).and_then(|_| match kind {
        requests::KIND => requests::run(&input),
        stub::KIND => stub::run(&input),
        query::KIND => query::run(&input),
        _ => Err(io::Error::other(format!("there is no host of the kind {kind:?}"))),
    });
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error}");
            ExitCode::FAILURE
        }
    }
}
