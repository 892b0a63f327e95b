//! What is known of the voters of the metadata quorum besides what they say.

use core::time::Duration;

use crate::contract::Contract;
use crate::history::SimTime;

/// What is known of the voters besides what they say.
#[derive(Default)]
pub(crate) struct Electorate {
    /// How many there are.
    pub voters: usize,
    /// After so long without a majority a leader resigns.
    pub check_quorum: Duration,
    /// After so long without a heartbeat a broker is fenced.
    pub session: Duration,
    pub next_look: SimTime,
    /// How many looks in a row found a leader that should have resigned, a broker that should be fenced, and one that
    /// should not.
    pub deposed: u32,
    pub silent: u32,
    pub shut_out: u32,
}

impl Electorate {
    /// That of a scenario's cluster.
    pub fn new(contract: &Contract) -> Electorate {
        Electorate {
            voters: contract.voters,
            check_quorum: Duration::from_millis(contract.config.controller_quorum_fetch_timeout_ms) * 3 / 2,
            session: Duration::from_millis(contract.config.broker_session_timeout_ms),
            ..Electorate::default()
        }
    }

    /// Whether so many of them decide.
    pub fn is_majority(&self, count: usize) -> bool {
        count > self.voters / 2
    }
}
