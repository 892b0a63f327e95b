use core::time::Duration;
use std::collections::BTreeMap;

use broker_core::protocol::{Acks, ErrorCode};
use broker_core::trace::TopicCreated;
use broker_core::types::{LeaderEpoch, Offset};
use sim_check::Checks;
use sim_events::history::{At, Observer, Processing};
use sim_scenario::nemesis;
use sim_scenario::scenario::parse::parse;
use sim_world::world::{self, Setup};

use super::*;
use crate::observers::metrics::tests::sent_record;

const TOPIC: TopicId = TopicId(100);
const CHECKOUT: NodeId = NodeId(1000);
const BILLING: NodeId = NodeId(1001);
const OTHER_BILLING: NodeId = NodeId(1002);

/// Feeds a stopwatch, and the model in which the stopwatch looks up sends.
struct Feed {
    stopwatch: Stopwatch,
    model: Checks,
    entries: Vec<Entry>,
}

impl Observer for Feed {
    fn event(&mut self, _: At, _: NodeId, event: &Event) {
        self.stopwatch.event(event);
    }

    fn entry(&mut self, entry: &Entry) {
        if matches!(entry.what, What::SendInvoked(_)) {
            self.model.entry(entry);
        }
        let model = self.model.view();
        self.stopwatch.entry(entry, &|uid| model.timing(uid));
        self.entries.push(entry.clone());
    }
}

impl Feed {
    fn of(stopwatch: Stopwatch) -> Feed {
        Feed {
            stopwatch,
            model: Checks::without_rules(),
            entries: Vec::new(),
        }
    }

    fn new(warm_up: u64) -> Feed {
        let programs = [(CHECKOUT, "checkout"), (BILLING, "billing"), (OTHER_BILLING, "billing")];
        let programs = programs.map(|(node, name)| (node, name.to_owned()));
        let mut stopwatch = Stopwatch::new(at(warm_up), programs.into(), true);
        stopwatch.event(&Event::TopicCreated(TopicCreated {
            name: "orders".into(),
            topic: TOPIC,
            offset: Offset(0),
            config: Box::default(),
        }));
        Feed::of(stopwatch)
    }

    fn write(&mut self, ms: u64, process: NodeId, what: What) {
        let at = At { step: 0, time: at(ms) };
        self.entry(&Entry {
            at,
            process,
            incarnation: 0,
            what,
        });
    }

    fn send(&mut self, ms: u64, uid: u64, is_probe: bool) {
        self.write(ms, CHECKOUT, What::SendInvoked(sent_record(uid, is_probe)));
    }

    fn ok(&mut self, ms: u64, uids: &[u64], partition: i32) {
        let ok = SendsOk {
            uids: uids.iter().copied().map(Uid).collect(),
            partition: TopicPartition::new(TOPIC, partition),
            base_offset: Some(Offset(0)),
            acks: Acks::All,
        };
        self.write(ms, CHECKOUT, What::SendsOk(ok));
    }

    fn fail(&mut self, ms: u64, uid: u64, partition: i32) {
        let failed = SendFailed {
            uid: Uid(uid),
            partition: Some(TopicPartition::new(TOPIC, partition)),
            error: ErrorCode::RequestTimedOut,
        };
        self.write(ms, CHECKOUT, What::SendFailed(failed));
    }

    fn poll(&mut self, ms: u64, uids: &[u64]) {
        let polled = uids.iter().map(|uid| PolledRecord {
            partition: TopicPartition::new(TOPIC, 0),
            offset: Offset(*uid as i64),
            leader_epoch: LeaderEpoch(0),
            uid: Some(Uid(*uid)),
            fingerprint: 0,
            is_probe: false,
        });
        self.write(ms, BILLING, What::Polled(polled.collect()));
    }

    fn millis(self, quantity: Quantity) -> Vec<f64> {
        let times = self.stopwatch.finish().of(quantity, None).unwrap_or_default();
        times.into_iter().map(Time::millis).collect()
    }
}

fn at(ms: u64) -> SimTime {
    SimTime::after(Duration::from_millis(ms))
}

/// The latencies of five records, the last of which is acknowledged a second after it is sent.
pub(in crate::observers::metrics) fn times() -> Times {
    let mut feed = Feed::new(0);
    for uid in 1..=4 {
        feed.send(100, uid, false);
    }
    feed.ok(110, &[1, 2, 3, 4], 0);
    feed.poll(140, &[1, 2]);
    feed.send(1_000, 5, false);
    feed.ok(2_010, &[5], 0);
    feed.stopwatch.finish()
}

#[test]
fn latencies_do_not_need_the_single_times() {
    let [with, without] = [true, false].map(|keeps_each| {
        let mut feed = Feed::of(Stopwatch::new(at(0), SortedMap::new(), keeps_each));
        feed.send(100, 1, false);
        feed.ok(110, &[1], 0);
        feed.poll(140, &[1]);
        feed.stopwatch.finish()
    });
    assert_eq!((with.latencies().len(), without.latencies()), (2, with.latencies()));
    let is_kept = |times: &Times| times.of(Quantity::PublishLatency, None).is_some();
    assert_eq!((is_kept(&with), is_kept(&without)), (true, false));
}

#[test]
fn a_record_is_timed_from_its_send() {
    let times = times();
    let latencies = times.latencies();
    let publish = latencies[&Span::Publish].percentiles();
    assert_eq!(
        (publish.count, publish.p50_ms.round(), publish.max_ms.round()),
        (5, 10.0, 1_012.0)
    );
    assert_eq!(latencies[&Span::EndToEnd].count(), 2);
    assert_eq!(latencies.len(), 2, "nothing was processed");
    let buckets = Buckets::covering(SimTime(2_500_000_000), 500_000_000, 5);
    let [publish, polled] = &times.series(buckets)[..] else {
        panic!("{times:?}")
    };
    assert_eq!(publish.p50, [Some(10.0), None, None, None, Some(1_010.0)]);
    assert_eq!(polled.max, [Some(40.0), None, None, None, None]);
    assert_eq!(
        (&*publish.parts[0].program, &*polled.parts[0].program),
        ("checkout", "billing")
    );
}

#[test]
fn neither_probes_nor_what_is_sent_before_the_warm_up_ends_are_timed() {
    let mut feed = Feed::new(50);
    feed.send(10, 1, false);
    feed.send(60, 2, false);
    feed.send(70, 3, true);
    feed.ok(100, &[1, 2, 3], 0);
    // A foreign record may look as if it had a uid.
    feed.poll(110, &[u64::MAX]);
    assert_eq!(feed.millis(Quantity::PublishLatency), [40.0]);
}

#[test]
fn a_partition_takes_nothing_while_records_wait() {
    let mut feed = Feed::new(0);
    for (uid, ms) in [(1, 0), (2, 100), (3, 5_000), (4, 9_000), (5, 20_000)] {
        feed.send(ms, uid, false);
    }
    feed.ok(10, &[1], 0);
    // Record 2 fails while 3 waits, and 3 fails while 4 waits, which makes one gap.
    feed.fail(6_000, 2, 0);
    feed.fail(9_500, 3, 0);
    feed.ok(10_000, &[4], 0);
    // Nothing waited for ten seconds.
    feed.ok(20_005, &[5], 0);
    assert_eq!(feed.millis(Quantity::Gap), [10.0, 9_900.0, 5.0]);
}

#[test]
fn workers_process_nothing_while_records_wait() {
    let mut feed = Feed::new(0);
    let ended = |uid: u64, outcome| {
        What::ProcessEnded(ProcessEnded {
            processing: Processing {
                group: Some("billing".into()),
                partition: TopicPartition::new(TOPIC, 0),
                offset: Offset(uid as i64),
                uid: Some(Uid(uid)),
                attempt: 1,
            },
            outcome,
        })
    };
    for (uid, ms) in [(1, 0), (2, 100), (3, 5_000)] {
        feed.send(ms, uid, false);
    }
    feed.write(10, BILLING, ended(1, ProcessOutcome::Processed));
    // The failed first attempt at record 2 does not end the wait, and a switch to another member does not restart it.
    feed.write(2_000, BILLING, ended(2, ProcessOutcome::WillRetry));
    feed.write(6_000, OTHER_BILLING, ended(2, ProcessOutcome::Processed));
    feed.write(6_010, BILLING, ended(3, ProcessOutcome::Skipped));
    assert_eq!(feed.millis(Quantity::Pause), [10.0, 5_900.0, 10.0]);
}

/// Recomputes the latencies from the history, entry by entry.
#[test]
fn the_history_has_the_same_latencies() {
    let text = "duration = \"10s\"\n\
                topics = [{ name = \"orders\", partitions = 2, replication_factor = 3 }]\n\
                producers = [{ name = \"checkout\", topic = \"orders\", rate = 200 }]\n\
                workers = [{ name = \"billing\", topics = [\"orders\"], processing = \"1ms\" }]\n\
                faults = [{ at = \"4s\", for = \"3s\", kill = \"leader of orders/0\" }]";
    let scenario = parse("s", "s.toml", text).expect("a scenario").scenario;
    let plan = nemesis::plan(&scenario, 1);
    let feed = Feed::of(Stopwatch::new(SimTime(0), SortedMap::new(), true));
    let setup = Setup {
        scenario: &scenario,
        plan: &plan,
        seed: 1,
        trace: false,
        gauge: None,
    };
    let (_, feed) = world::run(setup, &[], feed);
    let (times, entries) = (feed.stopwatch.finish(), feed.entries);
    let sent: BTreeMap<Uid, u64> = entries
        .iter()
        .filter_map(|entry| match &entry.what {
            What::SendInvoked(record) if !record.is_probe => Some((record.uid, entry.at.time.0)),
            _ => None,
        })
        .collect();
    let nanos = |done: &dyn Fn(&What) -> Vec<Uid>| {
        let each = |entry: &Entry| {
            let done = done(&entry.what).into_iter().filter_map(|uid| sent.get(&uid));
            done.map(|sent| entry.at.time.0 - sent).collect::<Vec<_>>()
        };
        let mut nanos: Vec<u64> = entries.iter().flat_map(each).collect();
        nanos.sort_unstable();
        nanos
    };
    let timed = |quantity| {
        let times = times.of(quantity, None).expect("some");
        let mut nanos = Vec::from_iter(times.iter().map(|time| time.nanos));
        nanos.sort_unstable();
        nanos
    };
    let published = nanos(&|what| match what {
        What::SendsOk(ok) => ok.uids.clone(),
        _ => Vec::new(),
    });
    let polled = nanos(&|what| match what {
        What::Polled(records) => records.iter().filter_map(|record| record.uid).collect(),
        _ => Vec::new(),
    });
    let processed = nanos(&|what| match what {
        What::ProcessEnded(ended) => ended.processing.uid.into_iter().collect(),
        _ => Vec::new(),
    });
    assert!(
        published.len() > 1_500 && *published.last().expect("some") > 1_000_000_000,
        "the leader was away"
    );
    assert_eq!(timed(Quantity::PublishLatency), published);
    assert_eq!(timed(Quantity::EndToEndLatency), polled);
    assert_eq!(timed(Quantity::ProcessedLatency), processed);
}
