//! The periods in which each program was sending each kind of request. Fetches and heartbeats are too numerous to keep
//! individually.

use core::time::Duration;

use broker_core::protocol::{ApiKey, ErrorCode};
use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;
use sim_events::history::SimTime;

/// The longest gap between two requests of the same period.
const MAX_GAP: Duration = Duration::from_secs(6);

/// A series of requests to one API without a long gap.
#[derive(Clone, Copy)]
pub struct RequestPeriod {
    pub first: SimTime,
    pub last: SimTime,
    pub count: u32,
    /// When a connection last closed with one of these requests in flight.
    pub lost: Option<SimTime>,
    /// For heartbeats: the error in the last response, and the start of the unbroken series of errors.
    pub refused: Option<(ErrorCode, SimTime)>,
}

#[derive(Default)]
pub struct RequestPeriods(SortedMap<(NodeId, ApiKey), Vec<RequestPeriod>>);

impl RequestPeriod {
    pub fn is_active_at(&self, time: SimTime) -> bool {
        time.since(self.last) <= MAX_GAP
    }
}

impl RequestPeriods {
    /// For each API, the client's last period that began before `time`.
    pub fn before(&self, client: NodeId, time: SimTime) -> impl Iterator<Item = (ApiKey, RequestPeriod)> {
        let of_client = self.0.iter().filter(move |((node, _), _)| *node == client);
        of_client
            .filter_map(move |((_, api), periods)| Some((*api, *periods.iter().rfind(|period| period.first < time)?)))
    }

    pub(super) fn on_request(&mut self, time: SimTime, client: NodeId, api: ApiKey) {
        let periods = self.0.entry((client, api)).or_default();
        match periods.last_mut() {
            Some(period) if period.is_active_at(time) => {
                period.last = time;
                period.count += 1;
            }
            _ => periods.push(RequestPeriod {
                first: time,
                last: time,
                count: 1,
                lost: None,
                refused: None,
            }),
        }
    }

    pub(super) fn on_response(&mut self, time: SimTime, client: NodeId, api: ApiKey, error: Option<ErrorCode>) {
        if let Some(period) = self.0.get_mut(&(client, api)).and_then(|periods| periods.last_mut()) {
            period.refused = error.map(|error| (error, period.refused.map_or(time, |(_, since)| since)));
        }
    }

    pub(super) fn lost(&mut self, time: SimTime, client: NodeId, api: ApiKey) {
        if let Some(period) = self.0.get_mut(&(client, api)).and_then(|periods| periods.last_mut()) {
            period.lost = Some(time);
        }
    }
}
