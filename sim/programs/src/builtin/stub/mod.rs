//! A stand-in for an HTTP API or a mail server.
//!
//! Each effect is appended to the stub's journal as a line of JSON before it is acknowledged. A pipeline's sink reads
//! the journal. It survives a kill of the stub, as a real charge or a delivered mail would.
//!
//! A stub records only the idempotency header and headers named `X-…-Id`. Other headers may hold tokens, or numbers
//! that look like ids.

mod api;
mod mail;

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::OwnedFd;
use std::path::PathBuf;

use mio::net::TcpListener;
use mio::{Events, Interest, Poll, Token};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sim_scenario::scenario::{Stub, StubKind};

use crate::http::Peer;
use crate::http::message::Connection;
use api::Api;
use mail::Session;

/// The name that selects this built-in program.
pub const KIND: &str = "stub";
/// The maximum size of a request or a mail, in bytes.
const MAX_MESSAGE: usize = 8 << 20;

/// The configuration that is passed to a stub's process.
#[derive(Serialize, Deserialize)]
pub struct Plan {
    /// The stub's program name in the scenario.
    pub name: String,
    pub stub: Stub,
}

pub(crate) fn run(input: &[u8]) -> io::Result<()> {
    let Plan { name, stub } = serde_json::from_slice(input)?;
    let state = std::env::var_os("TRIAL_STATE").ok_or_else(|| io::Error::other("TRIAL_STATE is not set"))?;
    let folder = PathBuf::from(state).join("stubs");
    fs::create_dir_all(&folder)?;
    let path = folder.join(format!("{name}.jsonl"));
    let mut journal = File::options().create(true).append(true).open(&path)?;
    let mut recorded = fs::read(&path)?;
    // A kill may have truncated the last line. Drop it, since its effect was not acknowledged.
    recorded.truncate(
        recorded
            .iter()
            .rposition(|byte| *byte == b'\n')
            .map_or(0, |end| end + 1),
    );
    journal.set_len(recorded.len() as u64)?;

    if stub.kind == StubKind::Smtp {
        return serve(&stub.ports, Session::new, |session| session.advance(&mut journal));
    }
    let mut api = Api::new(&stub, &recorded)?;
    let advance = |connection: &mut Connection| {
        while let Some(request) = connection.receive() {
            connection.respond(match request {
                Ok(request) => api.call(&request, &mut journal)?,
                Err((status, reason)) => api::refuse(status, &reason),
            });
        }
        Ok(connection.is_open())
    };
    serve(&stub.ports, |peer| Connection::new(peer, MAX_MESSAGE), advance)
}

/// Runs until the process is signalled. `advance` returns whether a connection is still open.
fn serve<C>(
    ports: &[u16],
    open: impl Fn(Peer) -> C,
    mut advance: impl FnMut(&mut C) -> io::Result<bool>,
) -> io::Result<()> {
    let mut poll = Poll::new()?;
    let mut listeners = Vec::new();
    for &port in ports {
        let mut listener = TcpListener::bind(SocketAddr::from((Ipv4Addr::LOCALHOST, port)))
            .map_err(|error| io::Error::other(format!("failed to listen on port {port}: {error}")))?;
        poll.registry()
            .register(&mut listener, Token(listeners.len()), Interest::READABLE)?;
        listeners.push(listener);
    }
    eprintln!("{} on the ports {ports:?}", Stub::READY_LINE);

    let mut connections = BTreeMap::new();
    let mut next_token = Token(listeners.len());
    let mut events = Events::with_capacity(64);
    loop {
        match poll.poll(&mut events, None) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            result => result?,
        }
        for token in events.iter().map(|event| event.token()) {
            while let Some(Ok((stream, _))) = listeners.get(token.0).map(TcpListener::accept) {
                let peer = Peer::new(OwnedFd::from(stream).into(), poll.registry(), next_token)?;
                connections.insert(next_token, open(peer));
                next_token.0 += 1;
            }
            if let Some(connection) = connections.get_mut(&token)
                && !advance(connection)?
            {
                connections.remove(&token);
            }
        }
    }
}

fn record(journal: &mut impl Write, effect: &Value) -> io::Result<()> {
    journal.write_all(format!("{effect}\n").as_bytes())
}

/// Whether a header is an id worth recording. Other headers hold tokens, or lengths and dates that would be mistaken
/// for ids.
fn is_id_header(lower_case_name: &str) -> bool {
    lower_case_name.starts_with("x-") && lower_case_name.ends_with("-id")
}
