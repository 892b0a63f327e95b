//! The server of `database = "mongodb"`.

use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;

use sim_scenario::scenario::DatabaseKind;

use super::Server;
use crate::setup::{Recipe, Setup, TIMEOUT, argv};
use crate::{Error, installation};

pub(super) const SERVER: Server = Server {
    kind: DatabaseKind::Mongodb,
    executables: &["mongod"],
    package: "MongoDB (`mongodb-org-server` from its makers, or `mongodb` from conda-forge)",
    extension: "js",
    set_up,
    command,
};

/// By default the journal takes 200 MB, and diagnostics read the host's counters every second.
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
    const OP_MSG: u32 = 2013;
    let roles = [b"\x04roles\0".to_vec(), bson_document(&[bson_string("0", "root")])].concat();
    let body = bson_document(&[
        bson_string("createUser", user),
        bson_string("pwd", password),
        roles,
        bson_string("$db", "admin"),
    ]);
    // The length, the request's id, the id that it responds to, the opcode and the flags. A section of kind 0 follows.
    let header = [21 + body.len() as u32, 1, 0, OP_MSG, 0].map(u32::to_le_bytes);
    let mut stream = UnixStream::connect(socket)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.write_all(&[header.as_flattened(), &[0], &body].concat())?;

    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let mut reply = vec![0; u32::from_le_bytes(length).saturating_sub(4) as usize];
    stream.read_exact(&mut reply)?;
    let success = [&b"\x01ok\0"[..], &1_f64.to_le_bytes()].concat();
    if reply.windows(success.len()).any(|field| field == success) {
        return Ok(());
    }
    Err(io::Error::other(
        "the server refused the user\n  hint: set both MONGO_INITDB_ROOT_USERNAME and MONGO_INITDB_ROOT_PASSWORD",
    ))
}

fn bson_string(name: &str, value: &str) -> Vec<u8> {
    let length = (value.len() as u32 + 1).to_le_bytes();
    [&[2], name.as_bytes(), &[0], &length, value.as_bytes(), &[0]].concat()
}

fn bson_document(fields: &[Vec<u8>]) -> Vec<u8> {
    let fields = fields.concat();
    [&(fields.len() as u32 + 5).to_le_bytes()[..], &fields, &[0]].concat()
}
