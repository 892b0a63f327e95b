//! When each program was sending each kind of request. Fetches and heartbeats are too many to keep one by one.

use core::time::Duration;

use broker_core::protocol::{ApiKey, ErrorCode};
use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;
use sim_events::history::SimTime;

/// A longer pause ends a spell.
const PAUSE: Duration = Duration::from_secs(6);

/// A run of requests of one API.
#[derive(Clone, Copy)]
pub struct Spell {
    pub first: SimTime,
    pub last: SimTime,
    pub count: u32,
    /// When a connection last closed while one of them was in flight.
    pub lost: Option<SimTime>,
    /// For heartbeats: the error of the last response, and since when every response has had one.
    pub refused: Option<(ErrorCode, SimTime)>,
}

#[derive(Default)]
pub struct Spells(SortedMap<(NodeId, ApiKey), Vec<Spell>>);

impl Spell {
    pub fn lasts_at(&self, time: SimTime) -> bool {
        time.since(self.last) <= PAUSE
    }
}

impl Spells {
    /// For each API, a client's last spell that began before `time`.
    pub fn before(&self, client: NodeId, time: SimTime) -> impl Iterator<Item = (ApiKey, Spell)> {
        let own = self.0.iter().filter(move |((node, _), _)| *node == client);
        own.filter_map(move |((_, api), spells)| Some((*api, *spells.iter().rfind(|spell| spell.first < time)?)))
    }

    pub(super) fn asked(&mut self, time: SimTime, client: NodeId, api: ApiKey) {
        let spells = self.0.entry((client, api)).or_default();
        match spells.last_mut() {
            Some(spell) if spell.lasts_at(time) => {
                spell.last = time;
                spell.count += 1;
            }
            _ => spells.push(Spell {
                first: time,
                last: time,
                count: 1,
                lost: None,
                refused: None,
            }),
        }
    }

    pub(super) fn answered(&mut self, time: SimTime, client: NodeId, api: ApiKey, error: Option<ErrorCode>) {
        if let Some(spell) = self.0.get_mut(&(client, api)).and_then(|spells| spells.last_mut()) {
            spell.refused = error.map(|error| (error, spell.refused.map_or(time, |(_, since)| since)));
        }
    }

    pub(super) fn lost(&mut self, time: SimTime, client: NodeId, api: ApiKey) {
        if let Some(spell) = self.0.get_mut(&(client, api)).and_then(|spells| spells.last_mut()) {
            spell.lost = Some(time);
        }
    }
}
