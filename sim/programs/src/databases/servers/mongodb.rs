//! The server of `database = "mongodb"`.

use std::ffi::OsString;
use std::io;
use std::os::unix::net::UnixStream;

use serde_json::json;
use sim_scenario::scenario::DatabaseKind;

use super::Server;
use crate::databases::mongodb::call;
use crate::databases::setup::{Recipe, Setup, TIMEOUT, argv};
use crate::databases::{Error, installation};

pub(super) const SERVER: Server = Server {
    kind: DatabaseKind::Mongodb,
    executables: &["mongod"],
    package: "MongoDB (`mongodb-org-server` from its makers, or `mongodb` from conda-forge)",
    extension: "js",
    log_options: &[],
    set_up,
    command,
};

/// The server's command for `address`. It shrinks the journal, which takes 200 MB by default, and turns off
/// diagnostics, which read the host's counters every second.
fn listening_on(address: &str, recipe: &Recipe<'_>) -> Vec<OsString> {
    argv![
        &recipe.installation.server,
        "--dbpath=.",
        "--nounixsocket",
        "--wiredTigerEngineConfigString=log=(file_max=2MB,prealloc=false)",
        "--setParameter=diagnosticDataCollectionEnabled=false",
        format!("--bind_ip={address}"),
        format!("--port={}", recipe.database.port),
    ]
}

fn command(recipe: &Recipe<'_>) -> Result<Vec<OsString>, Error> {
    Ok(listening_on("127.0.0.1", recipe))
}

fn set_up(recipe: &Recipe<'_>, setup: &Setup) -> Result<(), Error> {
    let socket = format!("{}/server.sock", setup.data().display());
    let server = listening_on(&socket, recipe);
    setup.with_server(&server, SERVER.kind.ready_line(), || {
        if let Some(user) = recipe.variable("MONGO_INITDB_ROOT_USERNAME") {
            create_root(
                &socket,
                user,
                recipe.variable("MONGO_INITDB_ROOT_PASSWORD").unwrap_or_default(),
            )?;
        }
        Ok(())
    })?;
    if recipe.scripts.is_empty() {
        return Ok(());
    }
    let shell = installation::search(None, &["mongosh"], "the MongoDB Shell")?;
    let database = recipe.variable("MONGO_INITDB_DATABASE").unwrap_or("test");
    let url = format!("mongodb://{}/{database}", socket.replace('/', "%2F"));
    let client = argv![shell, "--quiet", "--norc", url, "--file", "/dev/stdin"];
    setup.run_steps(&server, SERVER.kind.ready_line(), &recipe.steps(&client))
}

/// Sends `createUser` itself, because the server's packages come without a client.
fn create_root(socket: &str, user: &str, password: &str) -> io::Result<()> {
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let command = [
        ("createUser", json!(user)),
        ("pwd", json!(password)),
        ("roles", json!(["root"])),
    ];
    call(&mut stream, "admin", &command).map(drop).map_err(|cause| {
        let hint = "set both MONGO_INITDB_ROOT_USERNAME and MONGO_INITDB_ROOT_PASSWORD";
        io::Error::other(format!("the server refused the user: {cause}\n  hint: {hint}"))
    })
}
