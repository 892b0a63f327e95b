//! The errors that stop `trial init --exec` from writing a scenario.

use std::io;
use std::path::Path;

use reports::escape::terminal;
use sim_import::Message;
use sim_programs::LoadError;

#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    Load(#[from] LoadError),
    #[error("{0}")]
    Import(Message),
    #[error(
        "no command is given\n  hint: put it after `--`, as in `trial init --exec -- python3 billing.py`, \
         give each program with `--program 'NAME=COMMAND'`, or run images with `--from compose.yml`"
    )]
    NoCommand,
    #[error(
        "no command is given, and the Compose files have no application\n  hint: put its command after `--`, or \
         select its profile with `--active-profile`"
    )]
    NoApplication,
    #[error("cannot run the service `{0}`: {1}")]
    Image(String, io::Error),
    #[error(
        "neither docker nor podman has these images: {0}\n  hint: run `{1}`, or start the programs on this \
         machine with `--program 'NAME=COMMAND'`"
    )]
    MissingImages(String, String),
    #[error("`{0}` is not the name of a topic\n  hint: use letters, digits, `.`, `_` and `-`")]
    Topic(String),
    #[error("`{0}` is not a host name and a command\n  hint: write `--program 'api=python3 api.py'`")]
    Program(String),
    #[error("{0}\n  hint: give `--service` one of [{1}]")]
    Service(String, String),
    #[error("cannot use {0}: {1}\n  hint: give a file with JSON Lines or a JSON array")]
    Records(String, String),
    #[error("failed to {0} {1}: {2}")]
    Io(&'static str, String, io::Error),
    #[error(
        "the service exited before the cluster served any of its requests: {0}\n  \
         hint: unless a warning above gives the cause, make it read the brokers from KAFKA_BOOTSTRAP_SERVERS"
    )]
    Silent(String),
    #[error("cannot send the request: {0}\n  hint: {1}")]
    Url(&'static str, &'static str),
    #[error(
        "no request could be sent: {0}\n  hint: a program has to listen at the URL's host and port, and all must start"
    )]
    Unsent(String),
    #[error(
        "{0} was never accepted. It got {1}\n  hint: correct the sample, or log in or create what it needs with \
         an earlier `--request`"
    )]
    Refused(String, String),
    #[error(
        "{0} is redirected to {1}\n  hint: Trial follows no redirect; use that address, or log in first if it \
         is a login page"
    )]
    Redirected(String, String),
    #[error(
        "a step before the load has failed: {0}\n  hint: correct its command, or give it the variables that it needs"
    )]
    Job(String),
    #[error("interrupted, so no scenario was written")]
    Interrupted,
}

pub(super) fn failed(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Error {
    let path = terminal(&path.to_string_lossy());
    move |cause| Error::Io(what, path, cause)
}
