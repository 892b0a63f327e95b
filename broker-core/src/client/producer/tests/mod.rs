//! The producer's test bench: a manual clock, and fake brokers whose responses the test controls.

use alloc::format;
use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use super::*;
use crate::machine::{Channel, ConnectionId, Now, Peers, RequestId};
use crate::protocol::{
    InitProducerIdResponse, MetadataPartition, MetadataResponse, MetadataTopic, ProducePartitionResponse,
    ProduceRequest, ProduceResponse, Request, Response,
};
use crate::trace::{self, Event};
use crate::types::{LeaderEpoch, LeaderIdAndEpoch, ProducerEpoch, ProducerId, TopicId, TransactionVersion};

mod batching;
mod idempotence;
mod libraries;
mod network;
mod outcomes;
mod quirks;
mod random;
mod recreated;
mod transactions;

pub(super) const TOPIC: TopicId = TopicId(100);

/// A request as a broker sees it.
pub(super) struct Sent {
    pub to: NodeId,
    pub connection: ConnectionId,
    pub id: RequestId,
    pub body: Request,
}

impl Sent {
    pub fn produce(&self) -> &ProduceRequest {
        match &self.body {
            Request::Produce(request) => request,
            other => panic!("not a produce: {other:?}"),
        }
    }

    /// The base sequence and record count of each batch in the request.
    pub fn sequences(&self) -> Vec<(i32, i32)> {
        let batches = self.produce().partitions.iter();
        batches
            .map(|(_, batch)| (batch.base_sequence().0, batch.count()))
            .collect()
    }

    /// The values of the request's records.
    pub fn values(&self) -> Vec<Vec<u8>> {
        let batches = self.produce().partitions.iter();
        let records = batches.flat_map(|(_, batch)| batch.records());
        records.map(|record| record.unwrap().value.unwrap().to_vec()).collect()
    }
}

pub(super) struct Bench {
    pub producer: Producer,
    pub now: Instant,
    pub events: Vec<Event>,
    peers: Peers,
    /// The leader of each partition of the topic `t`.
    pub leaders: Vec<Option<u32>>,
    pub epoch: i32,
    /// The producer id and epoch that the producer last reported.
    pub identity: (ProducerId, ProducerEpoch),
    unseen: Vec<Sent>,
    /// Brokers that refuse connections.
    pub refusing: Vec<NodeId>,
    /// Brokers that neither accept nor refuse connections.
    pub silent: Vec<NodeId>,
    /// The `transaction.version` that brokers report.
    pub version: TransactionVersion,
}

pub(super) fn config() -> ProducerConfig {
    ProducerConfig {
        linger_ms: 0,
        ..ProducerConfig::default()
    }
}

fn lingering(linger_ms: u64) -> ProducerConfig {
    ProducerConfig { linger_ms, ..config() }
}

pub(super) fn record(value: &str) -> ProducerRecord {
    ProducerRecord {
        topic: "t".into(),
        partition: Some(PartitionIndex(0)),
        key: None,
        value: Some(Bytes::copy_from_slice(value.as_bytes())),
        headers: Vec::new(),
        timestamp: None,
    }
}

fn record_to(partition: i32, value: &str) -> ProducerRecord {
    ProducerRecord {
        partition: Some(PartitionIndex(partition)),
        ..record(value)
    }
}

impl Bench {
    pub fn now(&self) -> Now {
        Now::at(self.now)
    }

    /// A producer without metadata or a producer id.
    pub fn fresh(config: ProducerConfig, partitions: usize) -> Bench {
        Bench {
            producer: Producer::new(config, crate::client::two_brokers(), Random::new(1, "producer")),
            now: Instant(1_000_000_000),
            events: Vec::new(),
            peers: Peers::default(),
            leaders: vec![Some(1); partitions],
            epoch: 0,
            identity: (ProducerId(6), ProducerEpoch(0)),
            unseen: Vec::new(),
            refusing: Vec::new(),
            silent: Vec::new(),
            version: TransactionVersion::V2,
        }
    }

    /// A producer that has sent one record, and so has its metadata and producer id.
    pub fn warm(config: ProducerConfig, partitions: usize) -> Bench {
        let mut bench = Bench::fresh(config, partitions);
        bench.send("warm");
        bench.producer.flush(bench.now());
        bench.settle();
        for sent in bench.requests() {
            bench.reply(&sent, ErrorCode::None, Some(0));
        }
        assert!(bench.requests().is_empty());
        assert_eq!(bench.results(), [Ok(Some(0))]);
        bench.events.clear();
        bench
    }

    pub fn send(&mut self, value: &str) -> SendId {
        self.producer.send(self.now(), &record(value)).unwrap()
    }

    pub fn connect(&mut self, peer: u32) {
        let now = self.now;
        let producer = &mut self.producer;
        producer
            .network
            .ready(&mut context!(producer, now), (NodeId(peer), Channel::Client));
        self.drain();
    }

    /// Drops the connections to this broker, if there are any.
    pub fn lose(&mut self, peer: u32) {
        for lost in self.peers.lost(NodeId(peer)) {
            self.handle(lost);
        }
    }

    pub fn handle(&mut self, input: Input) {
        self.drain();
        self.producer.handle(self.now(), input);
        self.drain();
    }

    /// Advances the clock, waking the producer exactly at its deadlines. Asserts that no wake-up is wasted.
    pub fn pass(&mut self, time: Duration) {
        self.drain();
        let until = self.now + time;
        while let Some(at) = self.producer.deadline().filter(|at| *at <= until) {
            self.now = self.now.max(at);
            self.handle(Input::Wake);
            assert!(
                self.producer.deadline().is_none_or(|next| next > self.now),
                "a wake at {:?} changed nothing",
                self.now
            );
        }
        self.now = until;
    }

    /// All requests since the last call. Trace events go to `events`.
    pub fn requests(&mut self) -> Vec<Sent> {
        self.drain();
        core::mem::take(&mut self.unseen)
    }

    /// Collects the producer's output. Its connections are established at once.
    fn drain(&mut self) {
        while let Some(output) = self.producer.poll() {
            let is_ignored = matches!(&output, Output::Open { to, .. } if self.silent.contains(to));
            let set_up = Peers::set_up_except(&output, &self.refusing).filter(|_| !is_ignored);
            match self.peers.follow(output) {
                None => {}
                Some(Output::Request { connection, id, body }) => self.unseen.push(Sent {
                    to: self.peers.of(connection),
                    connection,
                    id,
                    body,
                }),
                Some(Output::Trace(event)) => {
                    if let Event::ProducerIdAssigned(trace::ProducerIdAssigned {
                        producer_id,
                        producer_epoch,
                    }) = event
                    {
                        self.identity = (producer_id, producer_epoch);
                    }
                    self.events.push(event);
                }
                Some(other) => panic!("a producer asks for nothing else: {other:?}"),
            }
            if let Some(mut input) = set_up {
                if let Input::Response {
                    body: Response::ApiVersions(body),
                    ..
                } = &mut input
                {
                    body.transaction_version = self.version;
                }
                self.producer.handle(self.now(), input);
            }
        }
    }

    /// The only request since the last call.
    pub fn request(&mut self) -> Sent {
        let mut sent = self.requests();
        assert_eq!(sent.len(), 1, "{:?}", sent.iter().map(|s| &s.body).collect::<Vec<_>>());
        sent.remove(0)
    }

    /// Responds to Metadata and InitProducerId requests until there are none. Produce requests are left for
    /// [`Bench::requests`].
    pub fn settle(&mut self) {
        let mut produced = Vec::new();
        loop {
            let sent = self.requests();
            if sent.is_empty() {
                self.unseen = produced;
                return;
            }
            for sent in sent {
                match self.serve(&sent) {
                    Some(body) => self.respond(&sent, body),
                    None => produced.push(sent),
                }
            }
        }
    }

    fn pass_and_settle(&mut self, time: Duration) {
        self.pass(time);
        self.settle();
    }

    /// The response to a Metadata or InitProducerId request.
    pub fn serve(&mut self, sent: &Sent) -> Option<Response> {
        match &sent.body {
            Request::Metadata(_) => Some(self.metadata().into()),
            Request::InitProducerId(_) => Some(
                InitProducerIdResponse {
                    error: ErrorCode::None,
                    producer_id: ProducerId(self.identity.0.0 + 1),
                    producer_epoch: ProducerEpoch(0),
                }
                .into(),
            ),
            _ => None,
        }
    }

    pub fn respond(&mut self, sent: &Sent, body: Response) {
        self.handle(Input::Response {
            connection: sent.connection,
            id: sent.id,
            body,
        });
    }

    /// Reports that a request which expects no response has been written.
    pub fn sent(&mut self, sent: &Sent) {
        self.handle(Input::Sent {
            connection: sent.connection,
            id: sent.id,
        });
    }

    /// Responds to a Produce request, with the same result for every batch.
    pub fn reply(&mut self, sent: &Sent, error: ErrorCode, base_offset: Option<i64>) {
        self.reply_with(sent, error, base_offset, None);
    }

    pub fn reply_with(&mut self, sent: &Sent, error: ErrorCode, base_offset: Option<i64>, leader: Option<(u32, i32)>) {
        let of = |(partition, _): &(TopicPartition, _)| ProducePartitionResponse {
            partition: *partition,
            error,
            base_offset: base_offset.map(Offset),
            log_start_offset: Offset(0),
            current_leader: leader.map(|(leader, epoch)| LeaderIdAndEpoch {
                leader: Some(NodeId(leader)),
                leader_epoch: LeaderEpoch(epoch),
            }),
            log_append_time: None,
        };
        let partitions = sent.produce().partitions.iter().map(of).collect();
        self.respond(
            sent,
            ProduceResponse {
                throttle_time_ms: 0,
                partitions,
            }
            .into(),
        );
    }

    /// The results of the sends that completed since the last call.
    pub fn results(&mut self) -> Vec<Result<Option<i64>, (ErrorCode, bool)>> {
        let mut results = Vec::new();
        while let Some(completion) = self.producer.next_completion() {
            results.extend((0..completion.ids.len()).map(|nth| match completion.result {
                Ok(ok) => Ok(ok.offset(nth).map(|offset| offset.0)),
                Err(failed) => Err((failed.error, failed.maybe_appended)),
            }));
        }
        results
    }

    pub fn metadata(&self) -> MetadataResponse {
        let partition = |(index, leader): (usize, &Option<u32>)| MetadataPartition {
            index: PartitionIndex(index as i32),
            error: leader.map_or(ErrorCode::LeaderNotAvailable, |_| ErrorCode::None),
            leader: leader.map(NodeId),
            leader_epoch: LeaderEpoch(self.epoch),
            replicas: vec![NodeId(1), NodeId(2)],
            isr: vec![NodeId(1), NodeId(2)],
            elr: Vec::new(),
            last_known_leader: None,
        };
        MetadataResponse {
            brokers: crate::client::two_brokers(),
            topics: vec![MetadataTopic {
                name: "t".into(),
                id: Some(TOPIC),
                error: ErrorCode::None,
                partitions: self.leaders.iter().enumerate().map(partition).collect(),
            }],
        }
    }
}

pub(super) fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}
