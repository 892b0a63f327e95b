//! Checks of requests, answers and progress need whole conversations. These are those of a real trial, altered on their way to the
//! checks.

use std::sync::Arc;

use broker_core::config::{ConsumerConfig, ProducerConfig};
use broker_core::protocol::{ErrorCode, Request, Response};
use broker_core::trace::Event;
use broker_core::types::{NodeId, Offset};

use crate::check::{Checks, Finish};
use crate::history::{At, Entry, Link, Observer, Traffic, What};
use crate::nemesis;
use crate::scenario::parse::parse;
use crate::verdict::{Check, Findings};
use crate::world::{self, End, Setup};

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

/// What the checks see in another way than it was.
#[derive(Clone, Copy)]
pub(super) enum Altered {
    Nothing,
    /// One word of the scenario is another.
    Scenario(&'static str, &'static str),
    Producer(fn(&mut ProducerConfig)),
    Consumer(fn(&mut ConsumerConfig)),
    /// Such entries are missing after the first seconds.
    Missing(fn(&What) -> bool),
    Requests(fn(&mut Request)),
    Responses(fn(&mut Response)),
    /// Each such answer is given a thousand times.
    Repeated(fn(&Response) -> bool),
}

/// What is altered, the check that finds it, and words of its finding.
pub(super) const BROKEN: &[(Altered, Check, &str)] = &[
    (
        Altered::Scenario("murmur2", "crc32"),
        Check::WrongPartition,
        "than its hash says",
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
        "does not get on",
    ),
    (
        Altered::Repeated(|response| matches!(response, Response::Heartbeat(_))),
        Check::L11,
        "without a pause",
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
        Check::WrongAnswer,
        "NotLeaderOrFollower",
    ),
    (
        Altered::Responses(|response| {
            if let Response::Produce(produce) = response {
                produce.partitions[0].error = ErrorCode::NotEnoughReplicas;
            }
        }),
        Check::WrongAnswer,
        "NotEnoughReplicas",
    ),
];

struct Between(Altered, Checks);

impl Observer for Between {
    fn fact(&mut self, at: At, node: NodeId, event: &Event) {
        self.1.fact(at, node, event);
    }

    fn entry(&mut self, entry: &Entry) {
        let mut entry = entry.clone();
        match (self.0, &mut entry.what) {
            (Altered::Producer(alter), What::ProducerOpened(config)) => alter(Arc::make_mut(config)),
            (Altered::Consumer(alter), What::ConsumerOpened(config)) => alter(Arc::make_mut(config)),
            (Altered::Missing(is_missing), what) if entry.at.time.seconds() > 8.0 && is_missing(what) => return,
            _ => {}
        }
        self.1.entry(&entry);
    }

    fn traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        match (self.0, traffic) {
            (Altered::Requests(alter), Traffic::Asked(id, request)) => {
                let mut request = request.clone();
                alter(&mut request);
                self.1.traffic(at, link, Traffic::Asked(id, &request));
            }
            (Altered::Responses(alter), Traffic::Answered(id, response)) => {
                let mut response = response.clone();
                alter(&mut response);
                self.1.traffic(at, link, Traffic::Answered(id, &response));
            }
            (Altered::Repeated(is_repeated), Traffic::Answered(_, response)) if is_repeated(response) => {
                (0..1000).for_each(|_| self.1.traffic(at, link, traffic));
            }
            _ => self.1.traffic(at, link, traffic),
        }
    }

    fn look(&mut self, at: At, awaited: &[NodeId]) {
        self.1.look(at, awaited);
    }

    fn settled(&self, _now: At) -> Result<(), Vec<String>> {
        self.1.settled()
    }
}

fn findings(altered: Altered) -> Findings {
    let read = |text: &str| parse("altered", "altered.toml", text).expect("it is valid").scenario;
    let scenario = read(SCENARIO);
    let judged = match altered {
        Altered::Scenario(word, other) => read(&SCENARIO.replace(word, other)),
        _ => scenario.clone(),
    };
    let setup = Setup {
        scenario: &scenario,
        plan: &nemesis::plan(&scenario, 0),
        seed: 0,
        trace: false,
        gauge: None,
    };
    let (report, Between(_, checks)) =
        world::run(setup, Between(altered, Checks::new(&judged, &world::names(&judged))));
    checks
        .finish(Finish {
            settled: report.end == End::Settled,
            cut_off: None,
            logs: &report.logs,
        })
        .findings
}

#[test]
fn the_trial_as_it_was_is_clean() {
    let findings = findings(Altered::Nothing);
    assert!(findings.is_clean(), "{findings:#?}");
}

#[test]
fn each_alteration_is_found_by_its_check() {
    let missed = BROKEN.iter().filter_map(|(altered, check, words)| {
        let findings = findings(*altered);
        let mut of_check = findings.kept().iter().filter(|finding| finding.check == *check);
        let is_found =
            findings.violations(*check) > 0 && of_check.any(|finding| format!("{finding:?}").contains(words));
        let instead: Vec<String> = findings.kept().iter().map(|finding| finding.signature()).collect();
        (!is_found).then(|| format!("{words}: {instead:?}"))
    });
    assert_eq!(missed.collect::<Vec<_>>(), [""; 0]);
}
