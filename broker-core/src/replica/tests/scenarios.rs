//! Scripted scenarios with three replicas, without the simulator.

use alloc::vec;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;

use crate::config::{CleanupPolicy, Limit, NEVER};
use crate::disk::DiskOp;
use crate::fixtures;
use crate::machine::{Now, Outbox, Output, Peers};
use crate::protocol::record_batch::{CONTROL, HEADER_SIZE, TRANSACTIONAL};
use crate::protocol::{
    Acks, AlterPartitionRequest, AlterPartitionResponse, AlterPartitionResult, BatchBuilder, FetchPartitionResponse,
    FetchResponse, RecordBatch, Request,
};
use crate::random::Random;
use crate::replica::*;
use crate::sorted::{SortedMap, SortedSet};
use crate::types::{ProducerEpoch, ProducerId, Sequence, Timestamp};

pub(super) const TP: TopicPartition = TopicPartition::new(TopicId(100), 0);
pub(super) const CONTROLLER: NodeId = NodeId(0);
const CLIENT: NodeId = NodeId(9);

/// Brokers 1, 2 and 3 with one partition. Messages arrive instantly, and the test acts as the controller.
pub(super) struct Trio {
    now: Instant,
    brokers: SortedMap<NodeId, (Replicas, Outbox, Random)>,
    pub state: PartitionState,
    config: TopicConfig,
    /// Links that lose all messages, as (from, to).
    pub cut: SortedSet<(u32, u32)>,
    disks_respond: bool,
    pub proposals: Vec<(NodeId, RequestId, AlterPartitionRequest)>,
    /// The error and base offset of each response to the client, keyed by request number.
    results: SortedMap<u64, (ErrorCode, Option<i64>)>,
    requests: u64,
    peers: SortedMap<NodeId, Peers>,
}

impl Trio {
    pub fn new(config: TopicConfig, quirks: Quirks) -> Trio {
        let broker_config = BrokerConfig::default();
        let brokers = [1, 2, 3].map(|id| {
            let found = SortedMap::new();
            let mut rng = Random::new(u64::from(id), "story");
            let (now, id) = (Instant(0), NodeId(id));
            let mut replicas = Replicas::new(now, &mut rng, id, &broker_config, quirks, found, &Bytes::new());
            replicas.set_registration(BrokerEpoch(i64::from(id.0)));
            (id, (replicas, Outbox::default(), rng))
        });
        let mut trio = Trio {
            now: Instant(0),
            brokers: brokers.into(),
            state: fixtures::partition_state(
                Some(NodeId(1)),
                vec![NodeId(1), NodeId(2), NodeId(3)],
                vec![NodeId(1), NodeId(2), NodeId(3)],
            ),
            config,
            cut: SortedSet::new(),
            disks_respond: true,
            proposals: Vec::new(),
            results: SortedMap::new(),
            requests: 0,
            peers: SortedMap::new(),
        };
        for id in [1, 2, 3] {
            trio.with(id, |replicas, ctx| {
                replicas.set_unfenced(ctx, [1, 2, 3].map(|id| (NodeId(id), BrokerEpoch(i64::from(id)))).into());
                replicas.set_controller(ctx, Some(CONTROLLER));
            });
        }
        trio.notify(&[1, 2, 3]);
        trio
    }

    pub fn with<T>(&mut self, id: u32, act: impl FnOnce(&mut Replicas, &mut Context<'_>) -> T) -> T {
        let (replicas, out, rng) = self.brokers.get_mut(&NodeId(id)).unwrap();
        let now = Now::at(self.now);
        act(replicas, &mut Context::new(now, rng, out))
    }

    /// Delivers the controller's partition state to these brokers.
    pub fn notify(&mut self, brokers: &[u32]) {
        let (state, config) = (self.state.clone(), self.config.clone());
        for id in brokers {
            self.with(*id, |replicas, ctx| replicas.apply(ctx, TP, &config, state.clone()));
        }
        self.run();
    }

    /// Elects a new leader, and tells only the `notified` brokers.
    pub fn elect(&mut self, leader: u32, isr: &[u32], notified: &[u32]) {
        self.state.leader = Some(NodeId(leader));
        self.state.leader_epoch.0 += 1;
        self.state.partition_epoch.0 += 1;
        self.state.isr = isr.iter().map(|id| NodeId(*id)).collect();
        self.notify(notified);
    }

    /// Commits the oldest ISR proposal and responds to it, as the controller would.
    fn accept_proposal(&mut self) {
        let (from, id, request) = self.proposals.remove(0);
        let proposal = &request.partitions[0];
        assert_eq!(proposal.partition_epoch, self.state.partition_epoch);
        self.state.isr = proposal.new_isr.iter().map(|(member, _)| *member).collect();
        self.state.partition_epoch.0 += 1;
        self.respond_to_proposal(from, id, ErrorCode::None);
    }

    pub fn respond_to_proposal(&mut self, from: NodeId, id: RequestId, error: ErrorCode) {
        let response = AlterPartitionResponse {
            error: ErrorCode::None,
            partitions: vec![AlterPartitionResult {
                partition: TP,
                error,
                leader: self.state.leader,
                leader_epoch: self.state.leader_epoch,
                isr: self.state.isr.clone(),
                partition_epoch: self.state.partition_epoch,
            }],
        };
        self.with(from.0, |replicas, ctx| {
            assert!(replicas.on_response(ctx, CONTROLLER, id, response.into()));
        });
        self.run();
    }

    /// Sends one record to a broker; returns the request's number.
    pub fn produce(&mut self, broker: u32, acks: Acks) -> u64 {
        self.produce_batch(broker, acks, batch())
    }

    pub fn produce_batch(&mut self, broker: u32, acks: Acks, batch: RecordBatch) -> u64 {
        self.requests += 1;
        let number = self.requests;
        let reply_to = fixtures::reply_to(CLIENT, 1, RequestId(number));
        let request = fixtures::produce(acks, Duration::from_secs(30), vec![(TP, batch)]);
        self.with(broker, |replicas, ctx| {
            replicas.on_produce(ctx, reply_to, request);
        });
        self.run();
        number
    }

    /// Advances time, waking each broker at its deadlines.
    pub fn pass(&mut self, time: Duration) {
        let end = self.now + time;
        loop {
            let due = self
                .brokers
                .iter()
                .filter_map(|(id, (replicas, ..))| Some((replicas.deadline()?, *id)));
            let Some((at, id)) = due.min().filter(|(at, _)| *at <= end) else {
                break;
            };
            self.now = self.now.max(at);
            self.with(id.0, |replicas, ctx| replicas.on_wake(ctx));
            self.run();
        }
        self.now = end;
    }

    /// Delivers messages until none are left.
    pub fn run(&mut self) {
        let ids: Vec<NodeId> = self.brokers.keys().copied().collect();
        loop {
            let mut is_idle = true;
            for from in &ids {
                while let Some(output) = self.brokers.get_mut(from).unwrap().1.poll() {
                    is_idle = false;
                    self.deliver(*from, output);
                }
            }
            if is_idle {
                return;
            }
        }
    }

    fn deliver(&mut self, from: NodeId, output: Output) {
        let Some(output) = self.peers.entry(from).or_default().follow(output) else {
            return;
        };
        match output {
            Output::Request { connection, id, body }
                if !self.cut.contains(&(from.0, self.peers[&from].of(connection).0)) =>
            {
                match body {
                    Request::Fetch(body) => {
                        let reply_to = fixtures::reply_to(from, u64::from(from.0), id);
                        let to = self.peers[&from].of(connection);
                        self.with(to.0, |replicas, ctx| replicas.on_fetch(ctx, reply_to, body));
                    }
                    Request::AlterPartition(body) => self.proposals.push((from, id, body)),
                    other => panic!("{other:?}"),
                }
            }
            Output::Response { to, body } if to.node == CLIENT => {
                let Response::Produce(body) = body else {
                    panic!("{body:?}");
                };
                let result = &body.partitions[0];
                self.results
                    .insert(to.id.0, (result.error, result.base_offset.map(|offset| offset.0)));
            }
            Output::Response { to, body } if !self.cut.contains(&(from.0, to.node.0)) => {
                self.with(to.node.0, |replicas, ctx| replicas.on_response(ctx, from, to.id, body));
            }
            Output::Disk {
                op,
                what: DiskOp::Sync { file },
            } if self.disks_respond => {
                self.with(from.0, |replicas, ctx| {
                    replicas.on_disk(ctx, op, file, &Ok(DiskReply::Done))
                });
            }
            other @ (Output::Halt { .. } | Output::Listen { .. }) => panic!("{other:?}"),
            _ => {}
        }
    }

    pub fn result(&self, number: u64) -> Option<ErrorCode> {
        self.results.get(&number).map(|(error, _)| *error)
    }

    /// The log end offset and high watermark of each broker.
    pub fn ends(&self) -> [(i64, i64); 3] {
        [1, 2, 3].map(|id| {
            let partition = &self.brokers[&NodeId(id)].0.partitions[&TP];
            (partition.log().log_end_offset().0, partition.high_watermark().0)
        })
    }

    fn epochs(&self, broker: u32) -> Vec<i32> {
        let log = &self.brokers[&NodeId(broker)].0.partitions[&TP].log();
        let offsets = log.log_start_offset().0..log.log_end_offset().0;
        offsets
            .map(|offset| log.epoch_for_offset(Offset(offset)).unwrap().0)
            .collect()
    }
}

fn batch() -> RecordBatch {
    let mut builder = BatchBuilder::new();
    builder.push(Timestamp(1), Some(b"key"), Some(b"value"), &[]);
    builder.build()
}

pub(super) fn min_isr(count: u32) -> TopicConfig {
    TopicConfig {
        min_insync_replicas: count,
        // The test's records have timestamps in 1970, so retention would delete them.
        retention_ms: Limit::NONE,
        ..TopicConfig::default()
    }
}

pub(super) const FETCH_WAIT: Duration = Duration::from_millis(500);

#[test]
fn acks_all_waits_for_every_member_of_the_isr() {
    let mut trio = Trio::new(min_isr(2), Quirks::default());
    let first = trio.produce(1, Acks::All);
    assert_eq!(trio.result(first), Some(ErrorCode::None));
    assert_eq!(trio.ends()[0], (1, 1));

    trio.cut.insert((3, 1));
    trio.pass(FETCH_WAIT);
    let second = trio.produce(1, Acks::All);
    let relaxed = trio.produce(1, Acks::Leader);
    assert_eq!(trio.result(second), None, "broker 3 has not fetched it");
    assert_eq!(trio.result(relaxed), Some(ErrorCode::None));
    assert_eq!(trio.ends()[0], (3, 1));
    trio.pass(Duration::from_secs(31));
    assert_eq!(trio.result(second), Some(ErrorCode::RequestTimedOut));
}

#[test]
fn a_lagging_follower_leaves_the_isr_and_comes_back() {
    let mut trio = Trio::new(min_isr(2), Quirks::default());
    trio.cut.insert((3, 1));
    trio.pass(FETCH_WAIT);
    trio.produce(1, Acks::Leader);
    trio.pass(Duration::from_secs(46));
    assert_eq!(
        trio.ends()[0],
        (1, 0),
        "the high watermark waits until the shrink is committed"
    );
    trio.accept_proposal();
    assert_eq!(trio.state.isr, [NodeId(1), NodeId(2)]);
    assert_eq!(trio.ends()[0], (1, 1));

    trio.cut.clear();
    trio.pass(Duration::from_secs(31));
    trio.accept_proposal();
    assert_eq!(trio.state.isr, [NodeId(1), NodeId(2), NodeId(3)]);
    assert_eq!(trio.ends(), [(1, 1); 3]);
}

#[test]
fn too_small_an_isr_refuses_acks_all_and_holds_the_high_watermark() {
    let mut trio = Trio::new(min_isr(2), Quirks::default());
    trio.cut.extend([(2, 1), (3, 1)]);
    trio.pass(FETCH_WAIT);
    let late = trio.produce(1, Acks::Leader);
    assert_eq!(trio.result(late), Some(ErrorCode::None));
    trio.pass(Duration::from_secs(46));
    trio.accept_proposal();
    assert_eq!(trio.state.isr, [NodeId(1)]);
    let refused = trio.produce(1, Acks::All);
    assert_eq!(trio.result(refused), Some(ErrorCode::NotEnoughReplicas));
    assert_eq!(trio.ends()[0], (1, 0), "nothing was appended and nothing is committed");
}

#[test]
fn what_waits_for_an_isr_below_the_minimum_times_out() {
    let mut trio = Trio::new(min_isr(3), Quirks::default());
    trio.cut.insert((3, 1));
    trio.pass(FETCH_WAIT);
    let waiting = trio.produce(1, Acks::All);
    trio.pass(Duration::from_secs(29));
    assert_eq!(trio.result(waiting), None);
    trio.pass(Duration::from_secs(20));
    trio.accept_proposal();
    assert_eq!(trio.result(waiting), Some(ErrorCode::RequestTimedOut));
    assert_eq!(trio.ends()[0], (1, 0));
}

#[test]
fn a_deposed_leader_answers_what_waits_and_cuts_its_own_suffix() {
    let mut trio = Trio::new(min_isr(1), Quirks::default());
    trio.produce(1, Acks::All);
    trio.pass(FETCH_WAIT);
    trio.cut.extend([(2, 1), (3, 1)]);
    trio.pass(FETCH_WAIT);
    let lost = trio.produce(1, Acks::All);
    trio.elect(2, &[1, 2, 3], &[2, 3]);
    let kept = trio.produce(2, Acks::All);
    assert_eq!(trio.result(kept), None, "broker 1 is still in the ISR");
    assert_eq!(trio.ends().map(|(end, _)| end), [2, 2, 2]);

    trio.cut.clear();
    trio.notify(&[1]);
    trio.pass(Duration::from_secs(32));
    assert_eq!(trio.result(lost), Some(ErrorCode::NotLeaderOrFollower));
    assert_eq!(trio.result(kept), Some(ErrorCode::None));
    for broker in [1, 2, 3] {
        assert_eq!(trio.epochs(broker), [0, 1], "broker {broker}");
    }
}

#[test]
fn cutting_at_the_high_watermark_loses_what_cutting_at_the_epoch_keeps() {
    for (quirk, left) in [(false, vec![0, 0]), (true, vec![0])] {
        let quirks = Quirks {
            truncate_to_high_watermark: quirk,
            ..Quirks::default()
        };
        let mut trio = Trio::new(min_isr(1), quirks);
        trio.produce(1, Acks::All);
        trio.pass(FETCH_WAIT);
        // Broker 2 gets the second record, but does not learn that it is committed.
        let acked = trio.produce(1, Acks::All);
        assert_eq!(trio.result(acked), Some(ErrorCode::None));
        assert_eq!(trio.ends(), [(2, 2), (2, 1), (2, 1)]);
        // Broker 2 learns of a new leader that it cannot reach, and is then elected itself.
        trio.cut.extend([(2, 3), (2, 1), (3, 1), (1, 2), (1, 3)]);
        trio.elect(3, &[2, 3], &[2]);
        trio.elect(2, &[2, 3], &[2]);
        assert_eq!(trio.epochs(2), left, "quirk {quirk}");
    }
}

#[test]
fn an_early_acknowledgement_is_given_without_the_isr() {
    let quirks = Quirks {
        ack_before_isr: true,
        ..Quirks::default()
    };
    let mut trio = Trio::new(min_isr(2), quirks);
    trio.cut.extend([(2, 1), (3, 1)]);
    trio.pass(FETCH_WAIT);
    let early = trio.produce(1, Acks::All);
    assert_eq!(trio.result(early), Some(ErrorCode::None));
    assert_eq!(trio.ends()[0], (1, 0));
}

#[test]
fn flushing_every_batch_acknowledges_only_what_is_durable() {
    let config = TopicConfig {
        flush_messages: 1,
        ..min_isr(1)
    };
    let mut trio = Trio::new(config, Quirks::default());
    trio.disks_respond = false;
    let all = trio.produce(1, Acks::All);
    let one = trio.produce(1, Acks::Leader);
    assert_eq!(
        trio.ends().map(|(end, _)| end),
        [2, 1, 1],
        "followers fetch on only after their flush"
    );
    assert_eq!((trio.result(all), trio.result(one)), (None, None));

    let mut lazy = Trio::new(min_isr(1), Quirks::default());
    assert_eq!(lazy.config.flush_messages, NEVER);
    lazy.disks_respond = false;
    let all = lazy.produce(1, Acks::All);
    assert_eq!(lazy.result(all), Some(ErrorCode::None));
}

#[test]
fn a_damaged_log_keeps_the_cleaner_from_no_other() {
    let config = TopicConfig {
        cleanup_policy: CleanupPolicy::Compact,
        // Each batch gets its own segment.
        segment_bytes: 120,
        ..min_isr(1)
    };
    let mut trio = Trio::new(config, Quirks::default());
    for _ in 0..3 {
        trio.produce(1, Acks::All);
    }
    trio.pass(FETCH_WAIT);
    let is_next = trio.with(1, |replicas, ctx| {
        replicas.cleaner_on_wake(ctx);
        let before = replicas.partitions[&TP].dirty_ratio(ctx.wall).is_some();
        // The disk returns less than the whole segment.
        replicas.clean(ctx, Vec::new());
        [before, replicas.partitions[&TP].dirty_ratio(ctx.wall).is_some()]
    });
    assert_eq!(is_next, [true, false]);
}

#[test]
fn a_proposal_that_may_have_been_committed_stays_in_the_maximal_isr() {
    for (error, released) in [
        (ErrorCode::InvalidUpdateVersion, false),
        (ErrorCode::FencedLeaderEpoch, false),
        (ErrorCode::IneligibleReplica, true),
    ] {
        let mut trio = Trio::new(min_isr(1), Quirks::default());
        trio.state.isr = vec![NodeId(1), NodeId(2)];
        trio.state.partition_epoch.0 += 1;
        trio.notify(&[1, 2, 3]);
        trio.pass(FETCH_WAIT);
        let (from, id, _) = trio.proposals.remove(0);
        trio.cut.insert((3, 1));
        trio.pass(FETCH_WAIT);
        trio.respond_to_proposal(from, id, error);
        trio.pass(Duration::from_secs(29));
        let leader = trio.brokers.get_mut(&NodeId(1)).unwrap();
        let proposes = leader.0.partitions.get_mut(&TP).unwrap().send_proposal_again();
        assert_eq!(!proposes, released, "{error:?}");
    }
}

#[test]
fn a_rejection_from_an_earlier_leader_epoch_does_not_end_the_current_proposal() {
    let mut trio = Trio::new(min_isr(1), Quirks::default());
    for _ in 0..2 {
        trio.elect(1, &[1, 2], &[1, 2, 3]);
        trio.pass(3 * FETCH_WAIT);
    }
    // Block broker 3's fetches, so that the leader cannot propose it again.
    trio.cut.insert((3, 1));
    let (from, id, stale) = trio.proposals.remove(0);
    assert!(stale.partitions[0].leader_epoch < trio.state.leader_epoch);
    trio.respond_to_proposal(from, id, ErrorCode::IneligibleReplica);
    let (_, _, current) = trio.proposals.pop().expect("the current proposal is sent");
    assert_eq!(current.partitions[0].leader_epoch, trio.state.leader_epoch);
}

#[test]
fn a_retry_of_an_idempotent_batch_is_answered_with_the_first_offset() {
    let mut trio = Trio::new(min_isr(1), Quirks::default());
    let batch = batch().with_producer(ProducerId(7), ProducerEpoch(0), Sequence(0));
    let first = trio.produce_batch(1, Acks::All, batch.clone());
    trio.produce(1, Acks::All);
    let again = trio.produce_batch(1, Acks::All, batch.clone());
    assert_eq!(trio.results[&first], (ErrorCode::None, Some(0)));
    assert_eq!(trio.results[&again], (ErrorCode::None, Some(0)));
    assert_eq!(trio.ends()[0].0, 2);
    // A new leader knows the producer from its own copy of the log.
    trio.elect(2, &[1, 2, 3], &[1, 2, 3]);
    let elsewhere = trio.produce_batch(2, Acks::All, batch);
    assert_eq!(trio.results[&elsewhere], (ErrorCode::None, Some(0)));
    assert_eq!(trio.ends()[1].0, 2);
}

#[test]
fn batches_that_a_leader_must_not_take_are_refused() {
    let mut trio = Trio::new(
        TopicConfig {
            max_message_bytes: 80,
            ..min_isr(1)
        },
        Quirks::default(),
    );
    let mut large = BatchBuilder::new();
    large.push(Timestamp(1), None, Some(&[0; 100]), &[]);
    let mut bytes = batch().bytes().to_vec();
    // Change the record's offset delta from 0 to 1, which is invalid, and fix the CRC to match.
    bytes[HEADER_SIZE + 3] = 2;
    let crc = crc32c::crc32c(&bytes[21..]);
    bytes[17..21].copy_from_slice(&crc.to_be_bytes());
    let gap = RecordBatch::parse(&bytes.into()).expect("its header is sound");
    let of_kind = |attributes| {
        let mut builder = BatchBuilder::with_attributes(attributes);
        builder.push(Timestamp(1), None, Some(b"value"), &[]);
        let idempotent = builder.build();
        idempotent.with_producer(ProducerId(7), ProducerEpoch(0), Sequence(0))
    };
    for (row, broker, batch, error) in [
        ("control", 1, of_kind(CONTROL), ErrorCode::InvalidRecord),
        (
            "no transactional id",
            1,
            of_kind(TRANSACTIONAL),
            ErrorCode::TransactionalIdAuthorizationFailed,
        ),
        ("too large", 1, large.build(), ErrorCode::MessageTooLarge),
        ("wrong inner offset", 1, gap, ErrorCode::InvalidRecord),
        ("not the leader", 2, batch(), ErrorCode::NotLeaderOrFollower),
    ] {
        let number = trio.produce_batch(broker, Acks::All, batch);
        assert_eq!(trio.result(number), Some(error), "{row}");
    }
    assert_eq!(trio.ends(), [(0, 0); 3], "nothing of them is in a log");
    let good = trio.produce_batch(1, Acks::All, of_kind(0));
    assert_eq!(
        trio.result(good),
        Some(ErrorCode::None),
        "the same records of an idempotent producer"
    );
}

const NEIGHBOUR: TopicPartition = TopicPartition::new(TP.topic, 1);

/// Broker 2 follows two partitions of broker 1, and the test acts as broker 1.
fn two_followed() -> Trio {
    let mut trio = Trio::new(min_isr(1), Quirks::default());
    let (config, state) = (trio.config.clone(), trio.state.clone());
    trio.with(2, |replicas, ctx| replicas.apply(ctx, NEIGHBOUR, &config, state));
    trio
}

/// Responds to broker 2's fetch in flight, with an error for `failed`. Returns the partitions that were fetched.
fn respond_to_fetch(trio: &mut Trio, failed: Option<TopicPartition>) -> Vec<i32> {
    let fetcher = &trio.brokers[&NodeId(2)].0.fetchers[&(NodeId(1), 0)];
    let (id, requested) = fetcher.in_flight().expect("it fetches");
    let results = requested.iter().map(|id| match failed == Some(*id) {
        true => FetchPartitionResponse::error(*id, ErrorCode::UnknownTopicOrPartition),
        false => FetchPartitionResponse {
            high_watermark: Offset(0),
            log_start_offset: Offset(0),
            ..FetchPartitionResponse::error(*id, ErrorCode::None)
        },
    });
    let response = FetchResponse::sessionless(results.collect());
    trio.with(2, |replicas, ctx| {
        replicas.on_response(ctx, NodeId(1), id, response.into())
    });
    requested.iter().map(|id| id.partition.0).collect()
}

/// After its backoff, a partition must rejoin the next fetch. No timer or failed fetch prompts that here, because a
/// fetch for the other partitions is always in flight.
#[test]
fn a_partition_that_failed_is_asked_for_again_beside_busy_ones() {
    let mut trio = two_followed();
    for (seconds, failed, requested) in [
        (0, None, vec![0]),
        (0, Some(TP), vec![0, 1]),
        (0, None, vec![1]),
        (1, None, vec![1]),
        (0, None, vec![0, 1]),
    ] {
        trio.now = trio.now + Duration::from_secs(seconds);
        assert_eq!(respond_to_fetch(&mut trio, failed), requested);
    }
}

/// With `num.replica.fetchers`, a leader's partitions are divided among the fetchers, and a lost connection stops only
/// its own fetcher.
#[test]
fn fetchers_share_the_partitions_of_a_leader() {
    let mut trio = Trio::new(min_isr(1), Quirks::default());
    let (config, state) = (trio.config.clone(), trio.state.clone());
    trio.with(2, |replicas, ctx| {
        replicas.config.num_replica_fetchers = 2;
        replicas.apply(ctx, NEIGHBOUR, &config, state);
    });
    let requested = |trio: &Trio| {
        let fetchers = &trio.brokers[&NodeId(2)].0.fetchers;
        let requested = fetchers.iter().map(|((leader, number), fetcher)| {
            let partitions = fetcher.in_flight().map(|(_, requested)| requested);
            let partitions = partitions.map(|requested| requested.iter().map(|id| id.partition.0).collect::<Vec<_>>());
            (leader.0, *number, partitions)
        });
        requested.collect::<Vec<_>>()
    };
    assert_eq!(requested(&trio), [(1, 0, Some(vec![0])), (1, 1, Some(vec![1]))]);
    trio.with(2, |replicas, ctx| replicas.on_fetcher_disconnected(ctx, (NodeId(1), 0)));
    assert_eq!(requested(&trio), [(1, 0, None), (1, 1, Some(vec![1]))]);
}

#[test]
fn a_pause_that_ends_while_the_leader_is_unreachable_wakes_nobody() {
    let mut trio = two_followed();
    respond_to_fetch(&mut trio, None);
    respond_to_fetch(&mut trio, Some(TP));
    trio.now = trio.now + Duration::from_millis(500);
    trio.with(2, |replicas, ctx| replicas.on_fetcher_disconnected(ctx, (NodeId(1), 0)));
    trio.now = trio.now + Duration::from_millis(700);
    trio.with(2, |replicas, ctx| replicas.on_wake(ctx));
    let retry = trio.now + Duration::from_millis(300);
    assert_eq!(trio.brokers[&NodeId(2)].0.fetchers_deadline(), Some(retry));
}

#[test]
fn brokers_look_at_their_followers_out_of_phase() {
    let interval = isr_check_interval(&BrokerConfig::default());
    let trio = Trio::new(TopicConfig::default(), Quirks::default());
    let checks = trio.brokers.values().map(|(replicas, ..)| replicas.next_isr_check);
    let distinct: SortedSet<Instant> = checks.clone().collect();
    assert_eq!(distinct.len(), 3, "{distinct:?}");
    assert!(checks.clone().all(|at| at <= Instant(0) + interval), "{distinct:?}");
}

#[test]
fn an_added_replica_backs_off_if_its_leader_has_not_heard_of_it() {
    let mut trio = Trio::new(min_isr(1), Quirks::default());
    trio.state.replicas.pop();
    trio.with(3, |replicas, ctx| replicas.remove(ctx, TP));
    trio.elect(1, &[1, 2], &[1, 2]);
    trio.produce(1, Acks::Leader);
    trio.pass(Duration::from_secs(2));

    trio.state.replicas.push(NodeId(3));
    trio.state.partition_epoch.0 += 1;
    trio.notify(&[3]);
    trio.notify(&[1, 2]);
    trio.pass(Duration::from_millis(999));
    assert_eq!(trio.ends()[2], (0, 0));
    trio.pass(Duration::from_millis(1));
    assert_eq!(trio.ends()[2], (1, 1));
}

#[test]
fn a_leader_keeps_its_followers_offsets_when_a_move_bumps_the_epoch() {
    // If the leader missed an epoch, the follower may have truncated its log under that epoch's leader.
    for (missed_epochs, high_watermark) in [(0, 1), (1, 0)] {
        let mut trio = Trio::new(min_isr(2), Quirks::default());
        trio.cut.insert((3, 1));
        trio.produce(1, Acks::All);
        assert_eq!(trio.ends()[0], (1, 0));

        trio.cut.insert((2, 1));
        trio.state.replicas.pop();
        trio.state.leader_epoch.0 += missed_epochs;
        trio.elect(1, &[1, 2], &[1]);
        assert_eq!(trio.ends()[0], (1, high_watermark));
    }
}
