//! The world's part in authentication: its latency, session expiry, and revoked users.
//!
//! The gateway checks credentials and reports only the results, so a recording has no secret and replays without one.

use core::time::Duration;

use bytes::{BufMut, Bytes};
use sim_events::history::SimTime;

use super::{Emission, Login, World};
use crate::world::event::WorldEvent;

/// Kafka's default for `connection.failed.authentication.delay.ms`.
const FAILURE_DELAY: Duration = Duration::from_millis(100);

impl World<'_> {
    pub(super) fn log_in(&mut self, connection: u64, login: Login) {
        let Some(external) = self.external.as_deref_mut() else {
            return;
        };
        let Some(conn) = external.connections.get_mut(&connection) else {
            return;
        };
        let now = SimTime(self.now);
        match login {
            Login::Step { client_id } => {
                conn.is_logging_in = true;
                self.receive_frame(connection, round_trip(client_id.as_deref()));
            }
            Login::Succeeded { user, lifetime } => {
                // A token's lifetime may overflow the clock, and the session then never expires.
                let nanos = lifetime.and_then(|lifetime| u64::try_from(lifetime.as_nanos()).ok());
                conn.expires = nanos.and_then(|nanos| self.now.checked_add(nanos)).map(SimTime);
                let (node, number) = conn.link;
                let link = self.nodes[node].opened[number as usize - 1];
                self.network.connections[link as usize].login = Some(user.clone());
                conn.user = Some(user);
            }
            Login::Failed { revoked } => {
                if let Some(user) = revoked {
                    external.revocations.entry(user).or_default().refused += 1;
                }
                self.queue
                    .push((now + FAILURE_DELAY).0, WorldEvent::LoginFailed(connection));
            }
        }
    }

    /// Begins or ends a fault that revokes a user's credentials. Returns false if there are no real clients.
    pub(in crate::world) fn set_revoked(&mut self, user: &str, begins: bool) -> bool {
        let Some(external) = &mut self.external else {
            return false;
        };
        let faults = &mut external.revocations.entry(user.to_owned()).or_default().faults;
        *faults = if begins { *faults + 1 } else { *faults - 1 };
        let (user, is_revoked) = (user.to_owned(), *faults > 0);
        self.emit(Emission::Revoked { user, is_revoked });
        true
    }
}

/// An ApiVersions request of version 0. It crosses the network in place of a SASL request, so that faults apply.
fn round_trip(client_id: Option<&str>) -> Bytes {
    let mut frame = vec![0, 18, 0, 0, 0, 0, 0, 0];
    frame.put_i16(client_id.map_or(-1, |id| id.len() as i16));
    frame.put_slice(client_id.unwrap_or_default().as_bytes());
    frame.into()
}
