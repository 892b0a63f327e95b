//! The client's side of MongoDB's wire protocol.

mod bson;
pub(crate) mod legacy_uuids;
mod login;

use std::io::{self, Read, Write};

use serde_json::{Value, json};

pub(crate) use login::log_in;

/// Runs a command, whose name is its first field.
pub(crate) fn call(server: &mut (impl Read + Write), database: &str, command: &[(&str, Value)]) -> io::Result<Value> {
    const OP_MSG: u32 = 2013;
    /// The header size in bytes: length, request id, response-to id, opcode, flags and section kind.
    const HEADER: u32 = 21;
    let database = [("$db", json!(database))];
    let body = bson::encode(
        command
            .iter()
            .chain(&database)
            .map(|(name, value)| ((*name).to_owned(), value))
            .collect(),
    );
    let header = [HEADER + body.len() as u32, 1, 0, OP_MSG, 0].map(u32::to_le_bytes);
    server.write_all(&[header.as_flattened(), &[0], &body].concat())?;

    let mut header = [0; HEADER as usize];
    server.read_exact(&mut header)?;
    let length = u32::from_le_bytes([header[0], header[1], header[2], header[3]]);
    let mut body = Vec::new();
    server
        .take(length.saturating_sub(HEADER).into())
        .read_to_end(&mut body)?;
    let reply = bson::decode(&body).ok_or_else(|| io::Error::other("the server's reply is not BSON"))?;
    match reply["errmsg"].as_str() {
        Some(message) => Err(io::Error::other(message)),
        None => Ok(reply),
    }
}
