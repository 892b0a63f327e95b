//! The single faults of a search. Each is something that a real cluster or a real deployment does.

use core::time::Duration;
use std::collections::BTreeSet;

use broker_core::protocol::ApiKey;

use super::seconds;
use super::subjects::{Subject, Subjects};
use crate::faults::alter_config::AlterConfig;
use crate::faults::create_partitions::CreatePartitions;
use crate::faults::drop::Drop;
use crate::faults::hold::Hold;
use crate::faults::kill::Kill;
use crate::faults::pause::Pause;
use crate::faults::restart::Restart;
use crate::faults::stop::Stop;
use crate::faults::stop_in_sync::StopInSync;
use crate::faults::trigger::Counted;
use crate::faults::{Ends, Fault, Messages, PlannedFault, Target, Trigger};
use crate::scenario::{Keys, OddRecords, ProducerGroup, Scenario};

const BRIEF: Duration = seconds(2);
/// For the timeouts that no request states. They are beyond a request's 30 s, a delivery's 120 s in Java and 300 s in
/// librdkafka, and `max.poll.interval.ms`.
const LONG: [Duration; 3] = [seconds(40), seconds(130), seconds(330)];
/// Long enough for the checks to call a standstill during a fault a stall.
const LEFT_DOWN: Duration = seconds(65);
/// Clients learn of new partitions within five minutes.
const DISCOVERY: Duration = seconds(330);
/// How long odd records are sent, and about how many.
const ODD_SPAN: Duration = seconds(10);
const ODD_RECORDS: f64 = 12.0;

/// One fault as people think of it. It may take several of the scenario's.
pub(super) struct Attempt {
    /// What it is aimed at.
    pub step: String,
    pub action: Action,
    /// Their times count from its start.
    pub faults: Vec<PlannedFault>,
    /// Until its faults are over.
    pub length: Duration,
    /// Until the programs have recovered.
    pub span: Duration,
    /// How likely it is to find something, relative to others.
    pub weight: u32,
    pub moment: Moment,
    pub odd: Option<Odd>,
    pub needs_two: bool,
    /// It adds a broker.
    pub needs_spare: bool,
    pub is_of_cluster: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Action {
    Kill,
    Stop,
    Pause,
    Lose,
    Delay,
    LoseAndKill,
    Change,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Moment {
    /// From the start of the trial on, before anything is committed.
    Start,
    AtWork,
}

/// A kind of unusual record.
#[derive(Clone, Copy, PartialEq, Eq, Debug, clap::ValueEnum)]
pub enum Odd {
    /// Records without a value
    Tombstones,
    /// Records without a key
    MissingKeys,
    /// Copies of a record
    Duplicates,
    /// Values that are cut in half, empty or not UTF-8
    Unparsable,
    /// Values of 990,000 bytes
    Large,
}

impl Odd {
    /// Every kind.
    pub const ALL: [Odd; 5] = [
        Odd::Tombstones,
        Odd::MissingKeys,
        Odd::Duplicates,
        Odd::Unparsable,
        Odd::Large,
    ];

    fn words(self) -> &'static str {
        match self {
            Odd::Tombstones => "tombstones",
            Odd::MissingKeys => "records without a key",
            Odd::Duplicates => "duplicate records",
            Odd::Unparsable => "unparsable values",
            Odd::Large => "very large values",
        }
    }

    fn suits(self, group: &ProducerGroup, scenario: &Scenario) -> bool {
        let mut topics = scenario
            .topics
            .iter()
            .filter(|topic| group.topics.contains(&topic.name));
        group.has_templates()
            && group.highest_rate() > 0.0
            && match self {
                Odd::Tombstones => group.keys.distribution != Keys::None,
                Odd::MissingKeys => !topics.any(|topic| topic.config.cleanup_policy.compacts()),
                Odd::Duplicates | Odd::Unparsable | Odd::Large => true,
            }
    }

    pub(super) fn apply(self, scenario: &mut Scenario) {
        for index in 0..scenario.producers.len() {
            if !self.suits(&scenario.producers[index], scenario) {
                continue;
            }
            let (group, duration) = (&mut scenario.producers[index], ODD_SPAN.as_secs_f64());
            let share = ((ODD_RECORDS / (group.highest_rate() * duration) * 1e3).ceil() / 1e3).min(0.5);
            let odd = || OddRecords {
                missing_keys: 0.0,
                duplicates: 0.0,
                unparsable: 0.0,
                large: 0.0,
            };
            *match self {
                Odd::Tombstones => &mut group.tombstones,
                Odd::MissingKeys => &mut group.odd.get_or_insert_with(odd).missing_keys,
                Odd::Duplicates => &mut group.odd.get_or_insert_with(odd).duplicates,
                Odd::Unparsable => &mut group.odd.get_or_insert_with(odd).unparsable,
                Odd::Large => &mut group.odd.get_or_insert_with(odd).large,
            } = share;
        }
    }
}

/// Every attempt, and what had to be left out.
pub(super) fn all(scenario: &Scenario, subjects: &Subjects, odd: &[Odd]) -> (Vec<Attempt>, Vec<String>) {
    let (mut attempts, mut left_out) = (Vec::new(), Vec::new());
    for subject in &subjects.all {
        attempts.extend(of_steps(subject));
        attempts.extend(of_instances(subject, subjects.may_have_two));
    }
    attempts.extend(of_brokers(scenario, subjects));
    attempts.extend(of_topics(scenario, subjects));
    for &kind in odd {
        if scenario.producers.iter().any(|group| kind.suits(group, scenario)) {
            attempts.push(Attempt {
                odd: Some(kind),
                length: ODD_SPAN,
                span: ODD_SPAN,
                ..Attempt::new(kind.words(), Action::Change, 200, Vec::new(), Duration::ZERO)
            });
        } else {
            left_out.push(format!(
                "{}, which none of the scenario's producers can send",
                kind.words()
            ));
        }
    }
    if odd.is_empty() && scenario.producers.iter().any(ProducerGroup::has_templates) {
        left_out.push("odd records, such as tombstones and unparsable values; `--odd-inputs` sends them".to_owned());
    }
    (attempts, left_out)
}

impl Attempt {
    fn new(step: &str, action: Action, weight: u32, faults: Vec<PlannedFault>, recovery: Duration) -> Attempt {
        let length = faults
            .iter()
            .map(|fault| fault.until.unwrap_or(fault.at) + fault.occasions.delay)
            .max()
            .unwrap_or_default();
        Attempt {
            step: step.to_owned(),
            action,
            faults,
            length,
            span: length + recovery + BRIEF,
            weight,
            moment: Moment::AtWork,
            odd: None,
            needs_two: false,
            needs_spare: false,
            is_of_cluster: false,
        }
    }

    /// Its faults wait for a trigger, which may take this long.
    pub(super) fn waiting(mut self, wait: Duration) -> Attempt {
        (self.length, self.span) = (self.length + wait, self.span + wait);
        self
    }

    pub(super) fn of_cluster(step: &str, action: Action, weight: u32, faults: Vec<PlannedFault>) -> Attempt {
        Attempt {
            is_of_cluster: true,
            ..Attempt::new(step, action, weight, faults, seconds(3))
        }
    }
}

fn lasting(at: Duration, length: Duration, fault: impl Into<Fault>) -> PlannedFault {
    PlannedFault::once(at, Some(at + length), fault.into())
}

fn once(at: Duration, fault: impl Into<Fault>) -> PlannedFault {
    PlannedFault::once(at, None, fault.into())
}

fn after(counted: &Counted, delay: Duration, mut fault: PlannedFault) -> PlannedFault {
    fault.occasions.when = Some(Trigger {
        counted: counted.clone(),
        bound: 1,
    });
    fault.occasions.delay = delay;
    fault
}

/// Most bugs are next to the steps that move records and offsets.
fn importance(api: ApiKey) -> u32 {
    match api {
        ApiKey::Produce | ApiKey::OffsetCommit | ApiKey::EndTxn => 8,
        ApiKey::Fetch | ApiKey::TxnOffsetCommit => 6,
        ApiKey::ApiVersions | ApiKey::Metadata | ApiKey::FindCoordinator | ApiKey::ListOffsets => 1,
        _ => 2,
    }
}

/// Brief, and then beyond each timeout. A length that is close to a longer one is left to that.
fn lengths(subject: &Subject) -> Vec<Duration> {
    let stated = subject
        .client
        .timeouts
        .iter()
        .chain([&subject.session])
        .filter(|timeout| **timeout < LONG[2]);
    let beyond: BTreeSet<Duration> = stated
        .map(|timeout| seconds(timeout.as_secs() + 3))
        .chain(LONG)
        .collect();
    let mut lengths: Vec<Duration> = beyond.into_iter().rev().collect();
    lengths.dedup_by(|shorter, longer| *shorter * 3 > *longer * 2);
    lengths.retain(|length| *length > BRIEF * 2);
    lengths.push(BRIEF);
    lengths
}

/// What can happen at each request and each response of a program.
fn of_steps(subject: &Subject) -> Vec<Attempt> {
    let (program, zero, second) = (Target::Client(subject.instance.clone()), Duration::ZERO, seconds(1));
    let (is_stoppable, mut attempts) = (subject.count > 0, Vec::new());
    let restart = subject.session + subject.startup;
    for (&api, step) in &subject.client.steps {
        // A step of the start, a rebalance or the shutdown comes again when the program is restarted.
        let (prelude, wait) = match subject.period(step) {
            Some(period) => (None, seconds(period.as_secs() + 1)),
            None if is_stoppable => (
                Some(lasting(zero, second, Stop(program.clone()))),
                seconds(subject.startup.as_secs() + 4),
            ),
            None => continue,
        };
        for response in [false, true] {
            let (from, to, counted, kind) = match response {
                false => (
                    program.clone(),
                    Target::All,
                    Counted::RequestsOf(api, subject.instance.clone()),
                    "request",
                ),
                true => (
                    Target::All,
                    program.clone(),
                    Counted::ResponsesTo(api, subject.instance.clone()),
                    "response",
                ),
            };
            let (name, messages) = (
                format!("{}: {api:?} {kind}", subject.name),
                Messages {
                    ends: Ends { from, to },
                    api,
                    response,
                },
            );
            let attempt = |action, factor: u32, faults: &[PlannedFault], recovery| {
                let faults = prelude.iter().chain(faults).cloned().collect();
                Attempt::new(&name, action, importance(api) * factor, faults, recovery)
            };
            for length in lengths(subject) {
                let recovery = if length > subject.session {
                    subject.startup
                } else {
                    zero
                };
                // Few programs expect a send to fail for good.
                let factor = if api == ApiKey::Produce && !response { 6 } else { 2 };
                attempts.push(attempt(
                    Action::Lose,
                    factor,
                    &[lasting(zero, wait + length, Drop(messages.clone()))],
                    recovery,
                ));
                attempts.push(attempt(
                    Action::Delay,
                    1,
                    &[lasting(zero, wait + length, Hold(messages.clone()))],
                    recovery,
                ));
            }
            if !is_stoppable {
                continue;
            }
            let at_step = |delay, length, fault: Fault| after(&counted, delay, lasting(zero, length, fault));
            let kill = |delay| at_step(delay, second, Kill(program.clone()).into());
            attempts.push(attempt(Action::Kill, 4, &[kill(zero)], restart).waiting(wait));
            let stop = at_step(zero, second, Stop(program.clone()).into());
            attempts.push(attempt(Action::Stop, 3, &[stop], subject.startup).waiting(wait));
            // Another instance takes over, and this one wakes up as a zombie.
            let pause = at_step(zero, subject.session + seconds(4), Pause(program.clone()).into());
            attempts.push(Attempt {
                needs_two: true,
                ..attempt(Action::Pause, 3, &[pause], subject.startup).waiting(wait)
            });
            if !response {
                // The program goes on for longer than a commit interval without the request having arrived.
                let delay = if api == ApiKey::Produce {
                    commit_period(subject) + second
                } else {
                    second
                };
                let lose = lasting(zero, wait + delay + second, Drop(messages.clone()));
                attempts.push(attempt(Action::LoseAndKill, 5, &[lose, kill(delay)], restart));
            }
            if (api, response) == (ApiKey::Fetch, true) || (api, response) == (ApiKey::Produce, false) {
                let first = Attempt::new(
                    &format!("{}: first {api:?} {kind}", subject.name),
                    Action::Kill,
                    10,
                    vec![kill(zero)],
                    restart,
                );
                attempts.push(Attempt {
                    moment: Moment::Start,
                    ..first
                });
            }
        }
    }
    attempts
}

fn commit_period(subject: &Subject) -> Duration {
    let period = subject
        .client
        .steps
        .get(&ApiKey::OffsetCommit)
        .and_then(|step| subject.period(step));
    seconds(period.unwrap_or_default().as_secs_f64().round() as u64)
}

/// A deployment scales in and out, and replaces its instances.
fn of_instances(subject: &Subject, may_have_two: bool) -> Vec<Attempt> {
    let count = match subject.count {
        1 if may_have_two && !subject.session.is_zero() => 2,
        0 | 1 => return Vec::new(),
        count => count,
    };
    let instance = |number: u32| Target::Client(format!("{}/{number}", subject.name));
    let away = seconds(subject.startup.as_secs() + 5);
    let scaled = vec![lasting(Duration::ZERO, away, Stop(instance(count)))];
    let lost = vec![lasting(Duration::ZERO, subject.session + away, Kill(instance(count)))];
    let rolled = (1..=count.min(4)).map(|number| lasting(away * (number - 1), seconds(1), Stop(instance(number))));
    let attempts = [
        ("an instance leaves and joins", Action::Stop, scaled),
        ("an instance leaves and joins", Action::Kill, lost),
        ("rolling restart", Action::Stop, rolled.collect()),
    ];
    Vec::from_iter(attempts.map(|(what, action, faults)| Attempt {
        needs_two: true,
        ..Attempt::new(&format!("{}: {what}", subject.name), action, 24, faults, away)
    }))
}

/// The topics that the subjects use, each with its first such partition.
fn topics(subjects: &Subjects) -> Vec<&(String, i32)> {
    let partitions: BTreeSet<_> = subjects.all.iter().flat_map(|subject| &subject.partitions).collect();
    let mut topics = Vec::from_iter(partitions.into_iter().filter(|(topic, _)| !topic.starts_with("__")));
    topics.dedup_by_key(|(topic, _)| topic);
    topics
}

/// Leaders and coordinators move.
fn of_brokers(scenario: &Scenario, subjects: &Subjects) -> Vec<Attempt> {
    let clients = || subjects.all.iter().map(|subject| &subject.client);
    let groups: BTreeSet<_> = clients().flat_map(|client| &client.groups).collect();
    let leaders = topics(subjects)
        .into_iter()
        .map(|(topic, partition)| (Target::LeaderOf(topic.clone(), *partition), 16));
    let coordinators = groups
        .into_iter()
        .map(|group| (Target::CoordinatorOf(group.clone()), 20));
    let ids = clients().filter_map(|client| client.transactional_ids.first());
    let roles = leaders
        .chain(coordinators)
        .chain(ids.map(|id| (Target::TransactionCoordinatorOf(id.clone()), 40)));
    let failover = seconds(scenario.cluster.config.broker_session_timeout_ms / 1_000 + 2);
    let (zero, mut attempts) = (Duration::ZERO, Vec::new());
    for (role, weight) in roles {
        let kill = |at, length| lasting(at, length, Kill(role.clone()));
        let stop = |at| lasting(at, seconds(1), Stop(role.clone()));
        attempts.extend([
            Attempt::of_cluster(
                &format!("{role} moves"),
                Action::Kill,
                weight,
                vec![kill(zero, failover)],
            ),
            Attempt::of_cluster(&format!("{role} moves"), Action::Stop, weight, vec![stop(zero)]),
            Attempt::of_cluster(
                &format!("{role} moves"),
                Action::Pause,
                weight / 2,
                vec![lasting(zero, failover, Pause(role.clone()))],
            ),
            Attempt::of_cluster(
                &format!("{role} moves twice"),
                Action::Stop,
                weight,
                vec![stop(zero), stop(seconds(2))],
            ),
            Attempt::of_cluster(
                &format!("{role} stays down"),
                Action::Kill,
                weight,
                vec![kill(zero, failover + LEFT_DOWN)],
            ),
            Attempt::of_cluster(
                &format!("{role} stays down"),
                Action::Kill,
                weight / 4,
                vec![kill(zero, LONG[2])],
            ),
        ]);
    }
    let brokers = (1..=scenario.cluster.brokers)
        .map(|id| lasting(seconds(4) * (id - 1), seconds(1), StopInSync(Target::Broker(id))));
    attempts.push(Attempt::of_cluster(
        "rolling restart of the brokers",
        Action::Stop,
        20,
        brokers.collect(),
    ));
    attempts
}

/// A topic takes no writes for a while, or grows.
fn of_topics(scenario: &Scenario, subjects: &Subjects) -> Vec<Attempt> {
    let (zero, mut attempts) = (Duration::ZERO, Vec::new());
    for (name, partition) in topics(subjects) {
        let Some(topic) = scenario.topics.iter().find(|topic| topic.name == *name) else {
            continue;
        };
        let is_written = |subject: &Subject| subject.client.writes.iter().any(|(written, _)| written == name);
        if topic.replication_factor > 1 && subjects.all.iter().any(is_written) {
            // With one more broker down, a small cluster would lose its controller, and the ISR could not shrink.
            let (all, usual) = (topic.replication_factor, topic.config.min_insync_replicas as u16);
            for length in [seconds(5), LONG[0], LONG[1], LONG[2]] {
                let faults = vec![
                    once(zero, AlterConfig::min_insync_replicas(name, all)),
                    lasting(zero, length, Stop(Target::FollowerOf(name.clone(), *partition))),
                    once(length, AlterConfig::min_insync_replicas(name, usual)),
                ];
                attempts.push(Attempt::of_cluster(
                    &format!("{name} is below min.insync.replicas"),
                    Action::Stop,
                    20,
                    faults,
                ));
            }
        }
        // Restarted producers use the new partition at once.
        let producers = scenario.producers.iter().filter(|group| group.topics.contains(name));
        let restarts = producers.map(|group| once(seconds(1), Restart(Target::Client(format!("{}/1", group.name)))));
        let grow = once(
            zero,
            CreatePartitions {
                topic: name.clone(),
                partitions: topic.partitions + 1,
            },
        );
        let faults = [grow].into_iter().chain(restarts).collect();
        attempts.push(
            Attempt::of_cluster(&format!("{name} gets a partition"), Action::Change, 16, faults).waiting(DISCOVERY),
        );
    }
    attempts
}
