//! Reads MongoDB. Each document is a row.

use std::io;
use std::net::TcpStream;

use serde_json::{Value, json};
use sim_check::programs::contents::Address;

use super::Plan;
use crate::databases::mongodb::{call, legacy_uuids, log_in};

pub(super) fn tables(plan: &Plan) -> io::Result<Vec<Address>> {
    let mut server = connect(plan)?;
    let mut tables = Vec::new();
    for database in databases(&mut server)? {
        let command = [("listCollections", json!(1)), ("filter", json!({"type": "collection"}))];
        let collections = names(&documents(&mut server, &database, &command)?);
        let of_user = collections.iter().filter(|name| !name.starts_with("system."));
        tables.extend(of_user.map(|name| plan.address(&database, name)));
    }
    Ok(tables)
}

pub(super) fn select(
    plan: &Plan,
    database: Option<&str>,
    collections: &[String],
    limit: usize,
) -> io::Result<Vec<Value>> {
    let mut server = connect(plan)?;
    let databases = match database {
        Some(name) => vec![name.to_owned()],
        None => databases(&mut server)?,
    };
    let limit = i32::try_from(limit).unwrap_or(i32::MAX);
    let mut rows = Vec::new();
    for database in &databases {
        for collection in collections {
            rows.extend(documents(
                &mut server,
                database,
                &[("find", json!(collection)), ("limit", json!(limit))],
            )?);
        }
    }
    Ok(rows)
}

fn connect(plan: &Plan) -> io::Result<TcpStream> {
    let mut server = TcpStream::connect((plan.host.as_str(), plan.port))?;
    if let Some(password) = &plan.password {
        log_in(&mut server, &plan.user, password)?;
    }
    Ok(server)
}

/// The databases that may hold user data. This includes `admin`, because an application whose URL names it for the
/// login also writes there.
fn databases(server: &mut TcpStream) -> io::Result<Vec<String>> {
    let reply = call(server, "admin", &[("listDatabases", json!(1))])?;
    let mut all = names(reply["databases"].as_array().map_or(&[], Vec::as_slice));
    all.retain(|name| name != "config" && name != "local");
    Ok(all)
}

fn names(documents: &[Value]) -> Vec<String> {
    let mut names = Vec::from_iter(
        documents
            .iter()
            .filter_map(|document| Some(document["name"].as_str()?.to_owned())),
    );
    names.sort();
    names
}

/// Reads the cursor of a command to its end.
fn documents(server: &mut TcpStream, database: &str, command: &[(&str, Value)]) -> io::Result<Vec<Value>> {
    let mut all = Vec::new();
    let mut cursor = call(server, database, command)?["cursor"].take();
    loop {
        for batch in ["firstBatch", "nextBatch"] {
            if let Some(Value::Array(documents)) = cursor.get_mut(batch) {
                all.append(documents);
            }
        }
        let namespace = cursor["ns"].as_str().and_then(|namespace| namespace.split_once('.'));
        let Some((_, collection)) = namespace.filter(|_| cursor["id"] != 0) else {
            legacy_uuids::resolve(&mut all);
            return Ok(all);
        };
        let more = [("getMore", cursor["id"].clone()), ("collection", json!(collection))];
        cursor = call(server, database, &more)?["cursor"].take();
    }
}
