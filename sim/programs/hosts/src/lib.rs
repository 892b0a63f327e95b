//! The programs that Trial adds to a deployment.
//!
//! Each is an ordinary process with ordinary sockets, so faults, both kinds of time and real brokers treat it like any
//! of the user's programs.
#![forbid(unsafe_code)]
#![expect(clippy::disallowed_types, reason = "a host reads its own process's clock")]

pub mod load;
pub mod server;
pub mod stub;

use std::io::{self, Read};
use std::process::ExitCode;

use sim_databases::query;

/// Runs a host, whose plan is the JSON on standard input.
pub fn run(kind: &str) -> ExitCode {
    let mut input = Vec::new();
    let result = io::stdin().read_to_end(&mut input).and_then(|_| match kind {
        load::KIND => load::run(&input),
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
