//! The checks of requests, responses and progress need complete conversations. These tests take them from a full trial,
//! and alter them on their way to the checks.

use std::sync::Arc;

use broker_core::config::{AutoOffsetReset, ConsumerConfig, ProducerConfig};
use broker_core::protocol::{ErrorCode, Request, Response};
use broker_core::trace::{Event, GroupState};
use broker_core::types::{NodeId, Offset, TopicPartition};
use bytes::Bytes;
use sim_check::{Checks, Contract, Finish, Judged};
use sim_events::checks::{Check, Findings};
use sim_events::history::{At, Entry, Link, Observer, Traffic, What};
use sim_scenario::nemesis;
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::parse::parse;
use sim_world::world::{self, End, Report, Setup};

const SCENARIO: &str = r#"
duration = "25s"

[cluster.config]
"offsets.topic.num.partitions" = 1
"group.initial.rebalance.delay.ms" = 500

[[topics]]
name = "orders"
partitions = 4

[[producers]]
name = "checkout"
topics = ["orders"]
rate = 40
keys = { distribution = "uniform", count = 20 }
config = { "linger.ms" = 300, "partitioner.class" = "murmur2" }

[[workers]]
name = "billing"
count = 2
group = "billing"
topics = ["orders"]
consumer = { "group.protocol" = "classic" }
"#;

/// Like `SCENARIO`, with a fault, to cover the requests that are only sent after a failure.
const UNDER_FAULTS: &str = r#"
duration = "30s"

[cluster.config]
"offsets.topic.num.partitions" = 1
"group.initial.rebalance.delay.ms" = 500
"controller.quorum.fetch.timeout.ms" = 2001
"broker.heartbeat.interval.ms" = 2002
"connections.max.idle.ms" = 2003
"replica.lag.time.max.ms" = 2004

[[topics]]
name = "orders"
partitions = 3

[[producers]]
name = "checkout"
topics = ["orders"]
rate = 20
keys = { distribution = "uniform", count = 20 }

[[workers]]
name = "billing"
topics = ["orders"]
commit = "auto"
consumer = { "group.protocol" = "classic", "fetch.max.bytes" = 100000, "auto.offset.reset" = "earliest" }

[[faults]]
at = "8s"
for = "10s"
kill = "the controller"
"#;

/// A way in which the checks' view of a trial differs from what really happened.
#[derive(Clone, Copy)]
pub(super) enum Altered {
    Nothing,
    /// The checks see the scenario with the first string replaced by the second.
    Scenario(&'static str, &'static str),
    Producer(fn(&mut ProducerConfig)),
    Consumer(fn(&mut ConsumerConfig)),
    /// The matching entries are dropped after the first few seconds.
    Missing(fn(&What) -> bool),
    Requests(fn(&mut Request)),
    Events(fn(&mut Event)),
    Entries(fn(&mut What)),
    /// Alters responses as their clients receive them.
    Returned(fn(&mut Response)),
    Responses(fn(&mut Response)),
    /// Each matching response is repeated a thousand times.
    Repeated(fn(&Response) -> bool),
    /// The last byte of each segment is missing.
    Disks,
}

/// Each row has an alteration, the check that must catch it, and text that the finding must contain.
pub(super) const BROKEN: &[(Altered, Check, &str)] = &[
    (
        Altered::Events(|seen| {
            if let Event::HighWatermarkChanged(event) = seen
                && event.partition == TopicPartition::CLUSTER_METADATA
            {
                event.to.0 -= 1;
            }
        }),
        Check::WrongResponse,
        "before its decision was committed",
    ),
    (
        Altered::Returned(|response| {
            if let Response::JoinGroup(body) = response {
                body.leader = None;
            }
        }),
        Check::WrongResponse,
        "list of members",
    ),
    (
        Altered::Scenario("murmur2", "crc32"),
        Check::WrongPartition,
        "the partition of its hash",
    ),
    (
        Altered::Producer(|config| config.batch_size = 70),
        Check::SettingNotKept,
        "batch.size",
    ),
    (
        Altered::Producer(|config| config.max_request_size = 70),
        Check::SettingNotKept,
        "max.request.size",
    ),
    (
        Altered::Producer(|config| config.enable_idempotence = false),
        Check::SettingNotKept,
        "enable.idempotence",
    ),
    (
        Altered::Consumer(|config| config.max_poll_records = 1),
        Check::SettingNotKept,
        "max.poll.records",
    ),
    (
        Altered::Consumer(|config| config.fetch_max_bytes = 100),
        Check::SettingNotKept,
        "fetch.max.bytes",
    ),
    (
        Altered::Consumer(|config| config.session_timeout_ms += 1),
        Check::SettingNotKept,
        "session.timeout.ms",
    ),
    (
        Altered::Missing(|what| matches!(what, What::SendsOk(_))),
        Check::StalledProducer,
        "a send waits",
    ),
    (
        Altered::Missing(|what| matches!(what, What::Polled(_))),
        Check::StalledConsumer,
        "makes no progress",
    ),
    (
        Altered::Repeated(|response| matches!(response, Response::Heartbeat(_))),
        Check::L11,
        "without a backoff",
    ),
    (
        Altered::Requests(|request| {
            if let Request::SyncGroup(sync) = request {
                sync.assignments.pop();
            }
        }),
        Check::G7,
        "partition",
    ),
    (
        Altered::Requests(|request| {
            if let Request::Fetch(fetch) = request {
                fetch.max_bytes = 1;
            }
        }),
        Check::SettingNotKept,
        "replica.fetch.response.max.bytes",
    ),
    (
        Altered::Responses(|response| {
            if let Response::Fetch(fetch) = response {
                fetch
                    .partitions
                    .iter_mut()
                    .for_each(|of| of.high_watermark = Offset::ZERO);
            }
        }),
        Check::StaleTail,
        "an older high watermark",
    ),
    (
        Altered::Responses(|response| {
            if let Response::Produce(produce) = response {
                produce.partitions[0].error = ErrorCode::NotLeaderOrFollower;
            }
        }),
        Check::WrongResponse,
        "NOT_LEADER_OR_FOLLOWER",
    ),
    (
        Altered::Responses(|response| {
            if let Response::Produce(produce) = response {
                produce.partitions[0].error = ErrorCode::NotEnoughReplicas;
            }
        }),
        Check::WrongResponse,
        "NOT_ENOUGH_REPLICAS",
    ),
];

/// Like `BROKEN`, for the trial `UNDER_FAULTS`.
const BROKEN_UNDER_FAULTS: &[(Altered, Check, &str)] = &[
    (Altered::Disks, Check::D2, "what its disk holds"),
    (
        Altered::Events(|seen| {
            if let Event::GroupChanged(event) = seen
                && event.state == GroupState::CompletingRebalance
            {
                event.epoch.0 += 1;
            }
        }),
        Check::G2,
        "did not change as",
    ),
    (
        Altered::Requests(|seen| {
            if let Request::SyncGroup(sync) = seen {
                sync.generation.0 -= 1;
            }
        }),
        Check::G3,
        "in another generation",
    ),
    (Altered::Scenario("2004", "9000"), Check::L4, "too early"),
    (
        Altered::Consumer(|config| config.auto_offset_reset = AutoOffsetReset::None),
        Check::UnexplainedReset,
        "asked for an offset",
    ),
    (
        Altered::Events(|seen| {
            if let Event::VoteRecovered(event) = seen {
                event.voted_for = None;
            }
        }),
        Check::Q1,
        "forgotten its vote",
    ),
    (
        Altered::Events(|seen| {
            if let Event::LogRecovered(event) = seen {
                event.log_start_offset = Offset(1);
            }
        }),
        Check::D2,
        "without its first records",
    ),
    (
        Altered::Entries(|seen| {
            if let What::Notified(_) = seen {
                *seen = What::BufferHeld(100);
            }
        }),
        Check::SettingNotKept,
        "buffer.memory",
    ),
    (
        Altered::Requests(|seen| {
            if let Request::OffsetCommit(commit) = seen {
                commit
                    .partitions
                    .iter_mut()
                    .for_each(|(_, stored)| stored.leader_epoch = None);
            }
        }),
        Check::UndetectedTruncation,
        "without the leader epoch",
    ),
    (
        Altered::Responses(|seen| {
            if let Response::JoinGroup(response) = seen {
                response.members.clear();
            }
        }),
        Check::G2,
        "without causing a rebalance",
    ),
    (
        Altered::Returned(|seen| {
            if let Response::OffsetForLeaderEpoch(response) = seen {
                response
                    .partitions
                    .iter_mut()
                    .for_each(|of| of.1 = ErrorCode::UnknownLeaderEpoch);
            }
        }),
        Check::UndetectedTruncation,
        "validated its position",
    ),
    (
        Altered::Returned(|seen| {
            if let Response::Fetch(response) = seen {
                response.partitions.iter_mut().for_each(|of| of.records.clear());
            }
        }),
        Check::StalledConsumer,
        "get its turn",
    ),
];

pub(super) struct Between(pub Altered, pub Checks);

impl Observer for Between {
    fn event(&mut self, at: At, node: NodeId, event: &Event) {
        let mut event = event.clone();
        if let Altered::Events(alter) = self.0 {
            alter(&mut event);
        }
        self.1.event(at, node, &event);
    }

    fn entry(&mut self, entry: &Entry) {
        let mut entry = entry.clone();
        match (self.0, &mut entry.what) {
            (Altered::Producer(alter), What::ProducerOpened(config)) => alter(Arc::make_mut(config)),
            (Altered::Consumer(alter), What::ConsumerOpened(config)) => alter(Arc::make_mut(config)),
            (Altered::Entries(alter), what) => alter(what),
            (Altered::Missing(is_missing), what) if entry.at.time.seconds() > 8.0 && is_missing(what) => return,
            _ => {}
        }
        self.1.entry(&entry);
    }

    fn traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        match (self.0, traffic) {
            (Altered::Requests(alter), Traffic::Requested(id, request)) => {
                let mut request = request.clone();
                alter(&mut request);
                self.1.traffic(at, link, Traffic::Requested(id, &request));
            }
            (Altered::Responses(alter), Traffic::Responded(id, response)) => {
                let mut response = response.clone();
                alter(&mut response);
                self.1.traffic(at, link, Traffic::Responded(id, &response));
            }
            (Altered::Returned(alter), Traffic::Returned(id, response)) => {
                let mut response = response.clone();
                alter(&mut response);
                self.1.traffic(at, link, Traffic::Returned(id, &response));
            }
            (Altered::Repeated(is_repeated), Traffic::Responded(_, response)) if is_repeated(response) => {
                (0..1000).for_each(|_| self.1.traffic(at, link, traffic));
            }
            _ => self.1.traffic(at, link, traffic),
        }
    }

    fn segments(&mut self, node: NodeId, segments: &[(TopicPartition, Offset, Bytes)]) {
        let mut segments = segments.to_vec();
        if let Altered::Disks = self.0 {
            segments
                .iter_mut()
                .for_each(|(.., bytes)| bytes.truncate(bytes.len().saturating_sub(1)));
        }
        self.1.segments(node, &segments);
    }

    fn node_congested(&mut self, at: At, node: NodeId, until: sim_events::history::SimTime) {
        self.1.node_congested(at, node, until);
    }

    fn tick(&mut self, at: At, awaited: &[NodeId], hindered: &[NodeId]) {
        self.1.tick(at, awaited, hindered);
    }

    fn last_expiry(&self, now: At) -> Option<sim_events::history::SimTime> {
        self.1.last_expiry(now)
    }

    fn settled(&self, _now: At) -> Result<(), Vec<String>> {
        self.1.settled()
    }
}

pub(super) fn findings(text: &str, altered: Altered) -> Findings {
    findings_of_seed(text, 0, altered)
}

pub(super) fn findings_of_seed(text: &str, seed: u64, altered: Altered) -> Findings {
    let read = |text: &str| parse("altered", "altered.toml", text).expect("it is valid").scenario;
    let scenario = read(text);
    let judged = match altered {
        Altered::Scenario(original, other) => read(&text.replace(original, other)),
        _ => scenario.clone(),
    };
    let (report, Between(_, checks)) = run(
        &scenario,
        seed,
        Between(
            altered,
            Checks::of(&Contract::of(&judged, &world::names(&judged, &[])).with_self_test()),
        ),
    );
    finish(checks, &report)
}

pub(super) fn run<O: Observer>(scenario: &Scenario, seed: u64, observer: O) -> (Report, O) {
    let setup = Setup {
        scenario,
        plan: &nemesis::plan(scenario, seed),
        seed,
        trace: false,
        gauge: None,
    };
    world::run(setup, &[], observer)
}

pub(super) fn finish(checks: Checks, report: &Report) -> Findings {
    judge(checks, report).findings
}

pub(super) fn judge(checks: Checks, report: &Report) -> Judged {
    let end = Finish {
        settled: report.end == End::Settled,
        cut_off: None,
        logs: &report.logs,
    };
    checks.finish(end)
}

#[test]
fn the_trial_as_it_was_is_clean() {
    for text in [SCENARIO, UNDER_FAULTS] {
        let findings = findings(text, Altered::Nothing);
        assert!(findings.is_clean(), "{findings:#?}");
    }
}

#[test]
#[ignore = "long"]
fn each_alteration_is_found_by_its_check() {
    let all = BROKEN
        .iter()
        .map(|row| (SCENARIO, row))
        .chain(BROKEN_UNDER_FAULTS.iter().map(|row| (UNDER_FAULTS, row)));
    let missed = all.filter_map(|(text, (altered, check, expected))| {
        let findings = findings(text, *altered);
        let mut of_check = findings.kept().iter().filter(|finding| finding.check == *check);
        let is_found =
            findings.violations(*check) > 0 && of_check.any(|finding| format!("{finding:?}").contains(expected));
        let instead: Vec<String> = findings.kept().iter().map(|finding| finding.signature()).collect();
        (!is_found).then(|| format!("{expected}: {instead:?}"))
    });
    assert_eq!(missed.collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn a_fault_excuses_only_the_nodes_that_it_is_about() {
    for (target, is_found) in [
        ("client checkout/1", true),
        ("client billing/1 and client billing/2", false),
    ] {
        let text = format!(
            "settle = \"1s\"\n{SCENARIO}[[faults]]\nat = \"1s\"\nclock = {{ target = \"{target}\", jump = \"1s\" }}"
        );
        let findings = findings(&text, Altered::Missing(|what| matches!(what, What::Polled(_))));
        assert_eq!(findings.violations(Check::StalledConsumer) > 0, is_found, "{target}");
    }
}

#[test]
fn a_wrong_wall_clock_excuses_early_deletion_only_on_its_node_while_it_lasts() {
    // The checks expect records to be kept for a minute, and brokers delete them after 2 s.
    let text = r#"duration = "20s"
        cluster = { brokers = 2, config = { "log.retention.check.interval.ms" = 1000, "log.initial.task.delay.ms" = 0 } }
        topics = [{ name = "orders", replication_factor = 2, config = { "retention.ms" = 2001, "segment.ms" = 1000 } }]
        producers = [{ name = "checkout", topic = "orders", rate = 10 }]
        faults = [{ at = "1s", for = "9s", clock = { target = "TARGET", jump = "90s" } }]"#;
    let first_found = |target: &str| {
        let findings = findings(&text.replace("TARGET", target), Altered::Scenario("2001", "60000"));
        let early = findings.kept().iter().find(|finding| finding.check == Check::C1);
        early.expect("it is found").at.time.seconds()
    };
    assert!(first_found("a follower of orders/0") < 10.0);
    assert!(first_found("broker 1 and broker 2") > 10.0);
}

#[test]
fn a_duplicate_needs_a_retry() {
    let text = SCENARIO.replace(
        "\"linger.ms\" = 300",
        "\"enable.idempotence\" = false, \"request.timeout.ms\" = 1000",
    ) + "[[faults]]\nat = \"5s\"\nfor = \"3s\"\nhold = { from = \"all\", to = \"client checkout/1\", api = \"Produce\", response = true }";
    let without_retries = Altered::Events(|seen| {
        if let Event::BatchSent(event) = seen {
            event.attempt = 1;
        }
    });
    assert!(findings(&text, Altered::Nothing).is_clean());
    assert!(findings(&text, without_retries).violations(Check::Duplicate) > 0);
}

#[test]
fn wakes_without_an_output_need_a_short_period() {
    for (period, spins) in [(1, 0), (100, 1)] {
        let text = SCENARIO.replace(
            "[cluster.config]",
            &format!("[cluster.config]\n\"log.flush.scheduler.interval.ms\" = {period}"),
        );
        let scenario = parse("altered", "altered.toml", &text).expect("it is valid").scenario;
        let mut checks = Checks::new(&scenario, &world::names(&scenario, &[]));
        checks.spins(At::default(), NodeId(1), 300);
        assert_eq!(checks.findings().violations(Check::L11), spins);
    }
}
