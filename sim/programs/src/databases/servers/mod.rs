//! The server-specific parts of setting up and starting a database, with one module per server.

mod mongodb;
mod mysql;
mod postgresql;
mod redis;

use std::ffi::OsString;

use sim_scenario::scenario::DatabaseKind;

use crate::databases::Error;
use crate::databases::setup::{Recipe, Setup};

pub(crate) struct Server {
    kind: DatabaseKind,
    /// The names that the server's executable may have.
    pub executables: &'static [&'static str],
    /// The package to suggest if the server is missing.
    pub package: &'static str,
    /// The extension of init scripts.
    pub extension: &'static str,
    /// The options that can hide the log line that says the server is ready, each with the arguments that undo it.
    /// Option names are spelt with `_` instead of `-`.
    pub log_options: &'static [(&'static str, &'static [&'static str])],
    /// Fills the data folder of a template.
    pub set_up: fn(&Recipe<'_>, &Setup) -> Result<(), Error>,
    /// Builds the command that serves the data in the current folder on loopback. The user's arguments are appended to
    /// it.
    pub command: fn(&Recipe<'_>) -> Result<Vec<OsString>, Error>,
}

static SERVERS: [Server; DatabaseKind::ALL.len()] = [postgresql::SERVER, mysql::SERVER, redis::SERVER, mongodb::SERVER];

pub(crate) fn of(kind: DatabaseKind) -> &'static Server {
    SERVERS
        .iter()
        .find(|server| server.kind == kind)
        .expect("each kind has a server")
}
