//! What differs between the servers, in one file for each.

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
    /// What to install if it is missing.
    pub package: &'static str,
    /// The extension of init scripts.
    pub extension: &'static str,
    /// Options that can hide the ready line, with `_` for `-`, and the arguments that undo each.
    pub log_options: &'static [(&'static str, &'static [&'static str])],
    /// Fills the data folder of a template.
    pub set_up: fn(&Recipe<'_>, &Setup) -> Result<(), Error>,
    /// The command that serves the data of the current folder on loopback. The user's arguments follow it.
    pub command: fn(&Recipe<'_>) -> Result<Vec<OsString>, Error>,
}

static SERVERS: [Server; DatabaseKind::ALL.len()] = [postgresql::SERVER, mysql::SERVER, redis::SERVER, mongodb::SERVER];

pub(crate) fn of(kind: DatabaseKind) -> &'static Server {
    SERVERS
        .iter()
        .find(|server| server.kind == kind)
        .expect("each kind has a server")
}
