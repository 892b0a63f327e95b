use broker_core::protocol::record_batch::BatchBuilder;
use broker_core::protocol::{Acks, ErrorCode, Header, RecordBatch};
use broker_core::sorted::SortedSet;
use broker_core::trace::{self, Event, GroupState, ReplicaRole, ResetCause, StartCause};
use broker_core::types::{
    GroupEpoch, GroupId, LeaderEpoch, Offset, PartitionEpoch, PartitionIndex, Timestamp, TopicId,
};
use sim_check::{Checks, Finish};
use sim_events::history::{
    At, Effect, Entry, Environment, Observer, PolledRecord, ProcessEnded, ProcessOutcome, Processing, SeekInvoked,
    SendFailed, SendUnknown, SendsOk, SentRecord, Uid, What,
};

use super::*;

mod commits;
mod exactness;
mod operations;
mod removals;
mod share;
mod transactions;

const PRODUCER: NodeId = NodeId(1000);
const READER: NodeId = NodeId(1001);
const OTHER_READER: NodeId = NodeId(1002);
const AUDITOR: NodeId = NodeId(1003);
const BROKER: NodeId = NodeId(1);

pub(super) fn sent_record(uid: u64, is_probe: bool) -> SentRecord {
    SentRecord {
        uid: Uid(uid),
        topic: "orders".into(),
        key: None,
        value: None,
        fingerprint: 0,
        payload: 0,
        hop: None,
        is_probe,
        transaction: None,
    }
}

fn batch_of(count: i64, headers: &[Header]) -> RecordBatch {
    let mut builder = BatchBuilder::new();
    for _ in 0..count {
        builder.push(Timestamp(0), None, Some(b"x"), headers);
    }
    builder.build()
}

/// Feeds the events of one trial to a [`Gatherer`] and its model. Times are in milliseconds.
struct Feed {
    gatherer: Gatherer,
    model: Checks,
}

impl Feed {
    fn new(bucket_ms: u64) -> Feed {
        let clients = [
            (PRODUCER, "writers"),
            (READER, "readers"),
            (OTHER_READER, "readers"),
            (AUDITOR, "audit"),
        ];
        let clients = clients.map(|(node, group)| (node, group.to_owned())).into();
        let names = [(BROKER, "broker 1".to_owned())].into();
        Feed {
            gatherer: Gatherer::new(Duration::from_millis(bucket_ms), clients).with_names(names),
            model: Checks::without_rules().with_records(|options| (options.delays, options.sends) = (true, true)),
        }
    }

    fn entry(&mut self, ms: u64, process: NodeId, what: What) {
        let entry = Entry {
            at: at(ms),
            process,
            incarnation: 0,
            what,
        };
        self.gatherer.entry(self.model.view(), &entry);
        self.model.entry(&entry);
    }

    fn event(&mut self, ms: u64, node: NodeId, event: Event) {
        self.gatherer.event(self.model.view(), at(ms), node, &event);
        self.model.event(at(ms), node, &event);
    }

    fn send(&mut self, ms: u64) {
        let sent = sent_record(0, false);
        self.entry(ms, PRODUCER, What::SendInvoked(sent));
    }

    fn create(&mut self, ms: u64, name: &str, topic: TopicId) {
        let event = trace::TopicCreated {
            offset: Offset(topic.0 as i64),
            name: name.into(),
            topic,
            config: Box::default(),
        };
        self.event(ms, BROKER, Event::TopicCreated(event));
    }

    /// Makes `node` the leader, with a log that ends at `end`. Broker *n* leads in epoch *n* - 1.
    fn lead(&mut self, ms: u64, node: NodeId, partition: TopicPartition, end: i64) {
        let event = trace::BecameLeader {
            partition,
            leader_epoch: LeaderEpoch(node.0 as i32 - 1),
            partition_epoch: PartitionEpoch(0),
            epoch_start_offset: Offset(end),
            high_watermark: Offset::ZERO,
            isr: vec![node],
            log: Box::default(),
        };
        self.event(ms, node, Event::BecameLeader(event));
    }

    /// `node` appends a batch that `leader` wrote.
    fn store(&mut self, ms: u64, (node, leader): (NodeId, NodeId), at: (TopicPartition, i64), batch: RecordBatch) {
        let appended = trace::Appended {
            partition: at.0,
            role: if node == leader {
                ReplicaRole::Leader
            } else {
                ReplicaRole::Follower
            },
            batch: batch.stamped(Offset(at.1), LeaderEpoch(leader.0 as i32 - 1)),
        };
        self.event(ms, node, Event::Appended(appended));
    }

    /// A leader's high watermark reaches `to`.
    fn replicate(&mut self, ms: u64, node: NodeId, partition: TopicPartition, to: i64) {
        let event = trace::HighWatermarkChanged {
            partition,
            role: ReplicaRole::Leader,
            leader_epoch: LeaderEpoch(node.0 as i32 - 1),
            from: Offset::ZERO,
            to: Offset(to),
        };
        self.event(ms, node, Event::HighWatermarkChanged(event));
    }

    /// The leader appends the records up to `to` that it lacks, and commits them.
    fn high_watermark(&mut self, ms: u64, partition: TopicPartition, from: i64, to: i64) {
        let end = self.model.view().committed_end(partition).0;
        if end < to {
            self.store(ms, (BROKER, BROKER), (partition, end), batch_of(to - end, &[]));
        }
        self.event(ms, BROKER, advanced(ReplicaRole::Leader, partition, from, to));
    }

    /// A consumer without a position starts at `to`.
    fn reset(&mut self, ms: u64, node: NodeId, partition: TopicPartition, to: i64) {
        let event = trace::PositionReset {
            partition,
            from: None,
            to: Offset(to),
            cause: ResetCause::NoPosition,
            leader_epoch: None,
        };
        self.event(ms, node, Event::PositionReset(event));
    }

    fn seek_as(&mut self, ms: u64, node: NodeId, partition: TopicPartition, to: i64) {
        let to = Offset(to);
        self.entry(ms, node, What::SeekInvoked(SeekInvoked { partition, to }));
    }

    fn poll(&mut self, ms: u64, process: NodeId, records: &[(TopicPartition, i64)]) {
        let record = |&(partition, offset): &(TopicPartition, i64)| PolledRecord {
            partition,
            offset: Offset(offset),
            leader_epoch: LeaderEpoch(0),
            uid: None,
            fingerprint: 0,
            is_probe: false,
        };
        self.entry(ms, process, What::Polled(records.iter().map(record).collect()));
    }

    fn environment(&mut self, ms: u64, node: NodeId, event: Environment) {
        self.entry(ms, node, What::Environment(event));
    }

    fn finish(self, ms: u64) -> Series {
        let (model, end) = (self.model, at(ms).time);
        let mut series = self
            .gatherer
            .finish(model.view(), Conditions::default(), end, Times::default());
        let mut judged = model.finish(Finish {
            settled: true,
            cut_off: None,
            logs: &SortedSet::new(),
        });
        series.add_records(&mut judged.records);
        series
    }
}

/// A replica's high watermark moves, in the first leader epoch.
fn advanced(role: ReplicaRole, partition: TopicPartition, from: i64, to: i64) -> Event {
    Event::HighWatermarkChanged(trace::HighWatermarkChanged {
        partition,
        role,
        leader_epoch: LeaderEpoch(0),
        from: Offset(from),
        to: Offset(to),
    })
}

/// The acknowledgement of a record at `offset` of `orders/0`.
fn acked(uid: u64, offset: i64) -> What {
    What::SendsOk(SendsOk {
        uids: vec![Uid(uid)],
        partition: orders(0),
        base_offset: Some(Offset(offset)),
        acks: Acks::All,
    })
}

fn at(ms: u64) -> At {
    At {
        step: ms,
        time: SimTime::after(Duration::from_millis(ms)),
    }
}

fn orders(partition: i32) -> TopicPartition {
    TopicPartition::new(TopicId(100), partition)
}

fn lags(series: &Series) -> Vec<(&str, &str, &[u64])> {
    series
        .lag
        .iter()
        .map(|lag| (&*lag.consumer, &*lag.partition, &*lag.records))
        .collect()
}

fn bands(series: &Series) -> Vec<(&str, f64, f64)> {
    series
        .faults
        .iter()
        .map(|band| (&*band.name, band.from, band.to))
        .collect()
}

#[test]
fn rates_count_each_record_in_the_bucket_of_its_event() {
    let mut feed = Feed::new(500);
    for ms in [0, 1, 500, 501, 1900, 2000] {
        feed.send(ms);
    }
    feed.high_watermark(100, orders(0), 0, 2);
    feed.high_watermark(100, orders(1), 0, 1);
    feed.high_watermark(700, orders(0), 2, 7);
    feed.poll(600, READER, &[(orders(0), 0), (orders(0), 1), (orders(1), 0)]);
    // A redelivery counts as consumed too.
    feed.poll(1400, READER, &[(orders(0), 1)]);
    let series = feed.finish(2000);
    assert_eq!(series.bucket_seconds, 0.5);
    assert_eq!(series.throughput.produced, [6.0, 2.0, 0.0, 4.0]);
    assert_eq!(series.throughput.committed, [6.0, 10.0, 0.0, 0.0]);
    assert_eq!(series.throughput.consumed, [0.0, 6.0, 2.0, 0.0]);
}

#[test]
fn only_a_data_partition_s_leader_commits_and_never_twice() {
    let mut feed = Feed::new(1000);
    feed.high_watermark(100, TopicPartition::CLUSTER_METADATA, 0, 50);
    let (next_leader, follower) = (NodeId(2), NodeId(3));
    for node in [BROKER, next_leader, follower] {
        for offset in 0..13 {
            feed.store(150, (node, BROKER), (orders(0), offset), batch_of(1, &[]));
        }
    }
    feed.event(200, follower, advanced(ReplicaRole::Follower, orders(0), 0, 13));
    feed.replicate(300, BROKER, orders(0), 10);
    // The next leader starts with a stale high watermark.
    feed.lead(1200, next_leader, orders(0), 13);
    feed.replicate(1300, next_leader, orders(0), 8);
    feed.replicate(1400, next_leader, orders(0), 13);
    assert_eq!(feed.finish(2000).throughput.committed, [10.0, 3.0]);
}

#[test]
fn lag_is_what_is_committed_and_not_yet_given_to_the_group() {
    let mut feed = Feed::new(1000);
    feed.create(0, "orders", TopicId(100));
    feed.high_watermark(500, orders(0), 0, 10);
    // Two members of one group are one series; the auditor is another.
    feed.poll(1500, READER, &[(orders(0), 0), (orders(0), 3)]);
    feed.poll(2500, OTHER_READER, &[(orders(0), 9)]);
    feed.poll(2500, AUDITOR, &[(orders(0), 0)]);
    // After a restart the group goes on from its committed offset, behind where it was.
    feed.poll(3500, READER, &[(orders(0), 4)]);
    feed.high_watermark(4500, orders(0), 10, 20);
    // A read by an unknown node affects nobody's lag.
    feed.poll(4600, BROKER, &[(orders(0), 19)]);
    let series = feed.finish(5000);
    assert_eq!(
        lags(&series),
        [
            ("audit", "orders/0", &[10, 10, 9, 9, 19][..]),
            ("readers", "orders/0", &[10, 6, 0, 5, 15][..])
        ]
    );
}

#[test]
fn a_consumer_that_never_gets_a_record_is_behind_from_where_it_began() {
    let mut feed = Feed::new(1000);
    feed.high_watermark(500, orders(0), 0, 4);
    feed.high_watermark(500, orders(1), 0, 4);
    feed.reset(1500, READER, orders(0), 0);
    // A reader that starts at the latest offset has no lag from earlier records.
    feed.reset(1500, AUDITOR, orders(0), 4);
    feed.high_watermark(2500, orders(0), 4, 9);
    // A partition that nothing was committed in, and a position beyond the end.
    feed.reset(1500, READER, orders(2), 3);
    feed.seek_as(2500, READER, orders(1), 3);
    let series = feed.finish(3000);
    assert_eq!(
        lags(&series),
        [
            ("audit", "AAAAAAAAAAAAAAAAAAAAZA/0", &[0, 0, 5][..]),
            ("readers", "AAAAAAAAAAAAAAAAAAAAZA/0", &[4, 4, 9][..]),
            ("readers", "AAAAAAAAAAAAAAAAAAAAZA/1", &[1, 1, 1][..]),
            ("readers", "AAAAAAAAAAAAAAAAAAAAZA/2", &[0, 0, 0][..]),
        ]
    );
}

#[test]
fn records_that_close_a_trial_count_nowhere() {
    let mut feed = Feed::new(1000);
    let uid = Uid(7);
    let sent = sent_record(uid.0, true);
    feed.reset(100, READER, orders(0), 0);
    feed.high_watermark(500, orders(0), 0, 3);
    feed.entry(600, PRODUCER, What::SendInvoked(sent));
    // The probe is at offset 3, followed by two more records.
    let probe = batch_of(1, &[sim_events::record_tags::probe_header(uid)]);
    feed.store(1500, (BROKER, BROKER), (orders(0), 3), probe);
    feed.replicate(1500, BROKER, orders(0), 4);
    feed.high_watermark(1500, orders(0), 4, 6);
    feed.entry(1600, PRODUCER, acked(uid.0, 3));
    feed.poll(2500, READER, &[(orders(0), 0), (orders(0), 1), (orders(0), 2)]);
    let series = feed.finish(3000);
    assert_eq!(series.throughput.produced, [0.0, 0.0, 0.0]);
    assert_eq!(series.throughput.committed, [3.0, 2.0, 0.0]);
    assert_eq!(lags(&series), [("readers", "AAAAAAAAAAAAAAAAAAAAZA/0", &[3, 5, 2][..])]);
}

#[test]
fn long_runs_get_wider_buckets_and_lose_nothing() {
    let mut feed = Feed::new(500);
    let seconds = 1000;
    for second in 0..seconds {
        let ms = second * 1000 + 1;
        let offset = second as i64;
        feed.send(ms);
        feed.high_watermark(ms, orders(0), offset, offset + 1);
        if second % 2 == 1 {
            feed.poll(ms, READER, &[(orders(0), offset - 1)]);
        }
    }
    let series = feed.finish(seconds * 1000);
    assert_eq!(series.bucket_seconds, 4.0);
    assert_eq!(series.throughput.produced, vec![1.0; 250]);
    assert_eq!(series.throughput.committed, vec![1.0; 250]);
    assert_eq!(series.throughput.consumed, vec![0.5; 250]);
    assert_eq!(series.lag[0].records, vec![1; 250]);
}

#[test]
fn the_buckets_never_outnumber_their_limit_and_always_cover_the_run() {
    for (end_ms, width, buckets) in [
        (0, 0.5, 0),
        (1, 0.5, 1),
        (500, 0.5, 1),
        (501, 0.5, 2),
        (200_000, 0.5, 400),
        (200_001, 1.0, 201),
        (3_600_000, 16.0, 225),
    ] {
        let mut feed = Feed::new(500);
        feed.send(0);
        let series = feed.finish(end_ms);
        assert_eq!(
            (series.bucket_seconds, series.throughput.produced.len()),
            (width, buckets),
            "{end_ms} ms"
        );
    }
}

#[test]
fn bands_open_and_close_with_the_environments_events() {
    use Environment::*;
    let fault = |name: &str| name.to_owned();
    let mut feed = Feed::new(500);
    feed.environment(0, BROKER, Started);
    feed.environment(1000, BROKER, Killed);
    feed.environment(
        1500,
        BROKER,
        FaultBegan(fault("slow disk broker 1, 10x"), Effect::Disturbance),
    );
    feed.environment(2000, BROKER, Started);
    feed.environment(2500, BROKER, FaultEnded(fault("slow disk broker 1, 10x")));
    // A paused process that is killed never gets `Resumed`: its restart ends both bands.
    feed.environment(3000, BROKER, Paused);
    feed.environment(3500, BROKER, PowerLost { lost_bytes: 7 });
    feed.environment(4000, BROKER, Started);
    feed.environment(5000, READER, Paused);
    feed.environment(5200, NodeId(77), Paused);
    feed.environment(5500, READER, Resumed);
    feed.environment(6000, BROKER, Halted);
    feed.environment(6000, NodeId(2), FaultEnded(fault("never began")));
    feed.environment(7000, BROKER, Healed);
    feed.environment(7500, BROKER, Halted);
    let series = feed.finish(8000);
    assert_eq!(
        bands(&series),
        [
            ("kill broker 1", 1.0, 2.0),
            ("slow disk broker 1, 10x", 1.5, 2.5),
            ("pause broker 1", 3.0, 4.0),
            ("power loss broker 1", 3.5, 4.0),
            ("pause readers", 5.0, 5.5),
            ("pause node 77", 5.2, 7.0),
            ("broker 1 halted", 6.0, 7.0),
            ("broker 1 halted", 7.5, 8.0),
        ]
    );
    assert_eq!(series.healed_at, Some(7.0));
}

#[test]
fn a_group_is_behind_its_committed_position_and_owns_its_partitions_for_a_time() {
    let mut feed = Feed::new(1_000);
    let member = NodeId(7);
    let names = [(member, "billing/1 client 2".to_owned())].into();
    feed.gatherer = Gatherer::new(Duration::from_secs(1), SortedMap::new()).with_names(names);
    let partition = orders(0);
    let group: GroupId = "billing".into();
    let stable = Event::GroupChanged(trace::GroupChanged {
        group: group.clone(),
        state: GroupState::Stable,
        epoch: GroupEpoch(1),
        members: 1,
    });
    let assigned = Event::PartitionsAssigned(trace::PartitionsAssigned {
        group: group.clone(),
        member: "m".into(),
        epoch: GroupEpoch(1),
        partitions: vec![partition],
    });
    feed.start_coordinator();
    feed.high_watermark(1_000, partition, 0, 10);
    feed.event(1_000, BROKER, stable.clone());
    feed.event(1_000, BROKER, stable);
    feed.event(2_000, member, assigned);
    feed.reset(2_000, member, partition, 0);
    feed.commit(3_000, BROKER, 0, 4);
    feed.replicate(3_000, BROKER, commits::OFFSETS, 1);
    for (ms, outcome) in [
        (3_000, ProcessOutcome::Processed),
        (3_000, ProcessOutcome::WillRetry),
        (4_000, ProcessOutcome::Retried(Uid(1))),
        (4_000, ProcessOutcome::DeadLettered(Uid(1))),
    ] {
        let processing = Processing {
            group: Some(group.clone()),
            partition,
            offset: Offset(0),
            uid: None,
            attempt: 1,
        };
        feed.entry(ms, member, What::ProcessEnded(ProcessEnded { processing, outcome }));
    }
    feed.environment(5_000, member, Environment::Killed);
    let series = feed.finish(6_000);
    let [group] = &series.groups[..] else {
        panic!("{:?}", series.groups)
    };
    assert_eq!(group.lag[0].records, [10, 10, 6, 6, 6, 6]);
    assert_eq!(group.processed, [0.0, 0.0, 1.0, 0.0, 0.0, 0.0]);
    assert_eq!((group.retried[3], group.dead_lettered[3]), (1.0, 1.0));
    assert_eq!((group.totals.processed, group.totals.rebalances), (1, 1));
    assert_eq!(group.rebalances, [1.0]);
    let [band] = &group.owners[..] else {
        panic!("{:?}", group.owners)
    };
    assert_eq!((&*band.owner, band.from, band.to), ("billing/1", 2.0, 5.0));
}

#[test]
fn sends_and_their_answers_count_for_their_programs_and_probes_for_nobody() {
    let mut feed = Feed::new(500);
    let sent = |uid: u64, is_probe: bool| What::SendInvoked(sent_record(uid, is_probe));
    let (partition, error) = (None, ErrorCode::RequestTimedOut);
    let failed = |uid| What::SendFailed(SendFailed { uid, partition, error });
    let unknown = |uid| What::SendUnknown(SendUnknown { uid, partition, error });
    for uid in 1..=6 {
        feed.entry(uid * 10, PRODUCER, sent(uid, uid > 4));
    }
    feed.entry(700, PRODUCER, acked(1, 1));
    feed.entry(710, PRODUCER, failed(Uid(2)));
    feed.entry(720, PRODUCER, unknown(Uid(3)));
    feed.entry(730, PRODUCER, acked(4, 4));
    feed.entry(740, PRODUCER, acked(5, 5));
    feed.entry(750, PRODUCER, failed(Uid(6)));
    feed.poll(800, READER, &[(orders(0), 0), (orders(0), 1)]);
    feed.high_watermark(900, orders(0), 0, 3);
    let counts = feed.finish(1_000).counts;
    let counts: Vec<(Quantity, &str, &[u64])> = counts
        .iter()
        .map(|((what, of), counts)| (*what, of.as_str(), counts.as_slice()))
        .collect();
    let expected: [(Quantity, &str, &[u64]); 6] = [
        (Quantity::Sent, "writers", &[4]),
        (Quantity::Acked, "writers", &[0, 2]),
        (Quantity::Committed, "", &[0, 3]),
        (Quantity::Consumed, "readers", &[0, 2]),
        (Quantity::Failed, "writers", &[0, 1]),
        (Quantity::Unknown, "writers", &[0, 1]),
    ];
    assert_eq!(counts, expected);
}
