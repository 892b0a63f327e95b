//! The server of `database = "redis"`.

use std::ffi::OsString;

use sim_scenario::scenario::DatabaseKind;

use super::Server;
use crate::databases::Error;
use crate::databases::setup::{Recipe, Setup, argv};

pub(super) const SERVER: Server = Server {
    kind: DatabaseKind::Redis,
    executables: &["redis-server", "valkey-server"],
    package: "Redis or Valkey (`apt install redis-server`)",
    extension: "redis",
    log_options: &[("loglevel", &["--loglevel", "notice"]), ("logfile", &["--logfile", ""])],
    set_up,
    command,
};

/// The server's command with the append-only file enabled, so that the data survives a restart.
fn persistent(recipe: &Recipe<'_>) -> Vec<OsString> {
    argv![&recipe.installation.server, "--save", "", "--appendonly", "yes"]
}

fn command(recipe: &Recipe<'_>) -> Result<Vec<OsString>, Error> {
    let mut command = persistent(recipe);
    command.extend(argv!["--bind", "127.0.0.1", "--port", recipe.database.port.to_string()]);
    if let Some(password) = recipe.variable("REDIS_PASSWORD") {
        command.extend(argv!["--requirepass", password]);
    }
    Ok(command)
}

fn set_up(recipe: &Recipe<'_>, setup: &Setup) -> Result<(), Error> {
    if recipe.scripts.is_empty() {
        return Ok(());
    }
    let client = argv![
        recipe.installation.tool(&["redis-cli", "valkey-cli"])?,
        "-s",
        "socket",
        "--pipe"
    ];
    let server = [persistent(recipe), argv!["--port", "0", "--unixsocket", "socket"]].concat();
    // Match only part of the ready line, since its wording for a Unix socket differs between versions.
    setup.run_steps(&server, "to accept connections", &recipe.steps(&client))
}
