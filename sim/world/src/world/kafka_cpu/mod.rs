//! The CPU time of Produce and Fetch on each kind of Kafka thread, as measured by `tests/kafka/costs`.
//!
//! Kafka reads every partition of a fetch session for each fetch, and once more if the fetch had to wait. `broker-core`
//! looks only at partitions that changed, so the size of each session is tracked here. All times are in nanoseconds.

use std::time::Duration;

use broker_core::protocol::{FetchRequest, FetchResponse, RecordBatch, Request, Response};
use broker_core::random::Random;
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::TopicPartition;
use sim_scenario::scaled::log_normal;
use sim_scenario::scenario::Hardware;

use super::network::Connection;

/// The nanoseconds per request, per partition in the fetch session, per partition with records, per record, and per
/// byte.
#[derive(Clone, Copy)]
struct Cost([f64; 5]);

const PRODUCE_NETWORK: Cost = Cost([78_663.0, 0.0, 910.0, 4.54, 0.47]);
const PRODUCE_HANDLER: Cost = Cost([53_154.0, 0.0, 9_801.0, 72.42, 0.93]);
const CONSUMER_FETCH_NETWORK: Cost = Cost([82_477.0, 139.0, 20_797.0, 8.29, 0.24]);
const CONSUMER_FETCH_HANDLER: Cost = Cost([63_301.0, 987.0, 24_177.0, 0.0, 0.0]);
const FOLLOWER_FETCH_NETWORK: Cost = Cost([84_385.0, 854.0, 23_187.0, 0.0, 0.22]);
const FOLLOWER_FETCH_HANDLER: Cost = Cost([55_817.0, 1_493.0, 29_155.0, 0.0, 0.0]);
const DELAYED_FETCH_HANDLER: Cost = Cost([13_355.0, 2_206.0, 0.0, 0.0, 0.0]);
const FOLLOWER_APPEND_FETCHER: Cost = Cost([73_223.0, 1_097.0, 22_180.0, 3.07, 1.02]);
/// The ratio of a request's 99th percentile time to its median.
const P99_OVER_MEDIAN: f64 = 1.9;
/// The ratio of the median to the mean of a request's log-normally distributed time.
const MEDIAN_OVER_MEAN: f64 = 0.963;

/// The quantities by which the parts of a [`Cost`] are multiplied.
#[derive(Clone, Copy, Default)]
struct Work {
    is_request: bool,
    session_partitions: usize,
    partitions: u64,
    records: u64,
    bytes: u64,
}

impl Work {
    fn request(session_partitions: usize) -> Work {
        Work {
            is_request: true,
            session_partitions,
            ..Work::default()
        }
    }

    /// Adds the batches of each partition.
    fn with<'a>(mut self, partitions: impl Iterator<Item = &'a [RecordBatch]>) -> Work {
        for batches in partitions.filter(|batches| !batches.is_empty()) {
            self.partitions += 1;
            for batch in batches {
                self.records += u64::try_from(batch.count()).unwrap_or(0);
                self.bytes += batch.size();
            }
        }
        self
    }

    fn with_fetched(mut self, response: &FetchResponse) -> Work {
        for partition in &response.partitions {
            self.bytes += partition.partial_batch.len() as u64;
        }
        self.with(response.partitions.iter().map(|partition| &partition.records[..]))
    }

    /// The work of a request that appends. Transactional requests were not measured, so each counts as a Produce of the
    /// records that it makes the broker write.
    fn of_append(request: &Request) -> Option<Work> {
        let (partitions, records) = match request {
            Request::Produce(produce) => {
                let batches = produce.partitions.iter().map(|(_, batch)| std::slice::from_ref(batch));
                return Some(Work::request(0).with(batches));
            }
            Request::InitProducerId(body) if body.transactional_id.is_some() => (1, 1),
            Request::AddOffsetsToTxn(_) => (1, 1),
            Request::AddPartitionsToTxn(body) => {
                let added = body.transactions.iter().filter(|of| !of.verify_only).count();
                (added, added)
            }
            Request::TxnOffsetCommit(body) => (1, body.partitions.len()),
            // One record for the decision, and one for its completion.
            Request::EndTxn(_) => (2, 2),
            Request::WriteTxnMarkers(body) | Request::VersionedTxnMarkers(body, _) => {
                let markers = body.markers.iter().map(|marker| marker.partitions.len()).sum();
                (markers, markers)
            }
            _ => return None,
        };
        Some(Work {
            partitions: partitions as u64,
            records: records as u64,
            ..Work::request(0)
        })
    }
}

/// The fetch session of a connection.
#[derive(Default)]
struct Session {
    partitions: SortedSet<TopicPartition>,
    is_follower: bool,
    /// The world's step in which the session's latest fetch was handled.
    fetched_in: u64,
}

impl Session {
    fn update(&mut self, fetch: &FetchRequest, step: u64) {
        if fetch.metadata.is_full() {
            self.partitions.clear();
        }
        for requested in &fetch.partitions {
            self.partitions.insert(requested.partition);
        }
        for forgotten in &fetch.forgotten {
            self.partitions.remove(forgotten);
        }
        (self.is_follower, self.fetched_in) = (fetch.replica.is_some(), step);
    }

    /// The costs of a fetch on the leader's handler thread, and on its network thread.
    fn costs(&self) -> [Cost; 2] {
        match self.is_follower {
            true => [FOLLOWER_FETCH_HANDLER, FOLLOWER_FETCH_NETWORK],
            false => [CONSUMER_FETCH_HANDLER, CONSUMER_FETCH_NETWORK],
        }
    }
}

/// Applies the measured costs to all brokers of a trial. Only Produce, Fetch and transactional requests cost anything
/// here.
pub(super) struct KafkaCpu {
    factor: f64,
    sessions: SortedMap<Connection, Session>,
    random: Random,
}

impl KafkaCpu {
    /// `None` if the hardware does not use the measured costs.
    pub(super) fn new(hardware: &Hardware, seed: u64) -> Option<KafkaCpu> {
        Some(KafkaCpu {
            factor: hardware.kafka_cpu_factor?,
            sessions: SortedMap::new(),
            random: Random::new(seed, "kafka cpu"),
        })
    }

    /// The time that a network thread takes to read a request, including the small response to a Produce.
    pub(super) fn read(&mut self, request: &Request) -> u64 {
        Work::of_append(request).map_or(0, |work| self.time(PRODUCE_NETWORK, work))
    }

    /// The time that a handler thread takes for a request that arrives in the world's step `step`.
    pub(super) fn handle(&mut self, connection: Connection, request: &Request, step: u64) -> u64 {
        let Request::Fetch(fetch) = request else {
            return Work::of_append(request).map_or(0, |work| self.time(PRODUCE_HANDLER, work));
        };
        let session = self.sessions.entry(connection).or_default();
        session.update(fetch, step);
        let ([handler, _], work) = (session.costs(), Work::request(session.partitions.len()));
        self.time(handler, work)
    }

    /// The time of a response sent in `step`: on the thread that completes the request, and on the network thread.
    pub(super) fn respond(&mut self, connection: Connection, response: &Response, step: u64) -> [u64; 2] {
        let (Response::Fetch(response), Some(session)) = (response, self.sessions.get(&connection)) else {
            return [0, 0];
        };
        let ([handler, network], request) = (session.costs(), Work::request(session.partitions.len()));
        let delayed = match session.fetched_in == step {
            true => 0,
            false => self.time(DELAYED_FETCH_HANDLER, request),
        };
        [
            delayed + self.time(handler, Work::default().with_fetched(response)),
            self.time(network, request.with_fetched(response)),
        ]
    }

    /// The time that a fetcher thread takes to append a response, and to build its next fetch.
    pub(super) fn append(&mut self, connection: Connection, response: &Response) -> u64 {
        let (Response::Fetch(response), Some(session)) = (response, self.sessions.get(&connection)) else {
            return 0;
        };
        let work = Work::request(session.partitions.len()).with_fetched(response);
        self.time(FOLLOWER_APPEND_FETCHER, work)
    }

    /// Draws the time for `work`. Only the per-request part is random.
    fn time(&mut self, cost: Cost, work: Work) -> u64 {
        let Cost([request, session_partition, partition, record, byte]) = cost;
        let median = Duration::from_nanos((request * MEDIAN_OVER_MEAN) as u64);
        let request = match work.is_request {
            true => log_normal(median, P99_OVER_MEDIAN, &mut self.random),
            false => 0,
        };
        let rest = session_partition * work.session_partitions as f64
            + partition * work.partitions as f64
            + record * work.records as f64
            + byte * work.bytes as f64;
        ((request as f64 + rest) * self.factor) as u64
    }
}

#[cfg(test)]
mod tests;
