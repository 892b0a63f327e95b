//! Groups topics and consumer groups into classes that fail alike. Only a few of each class run in a trial, and the
//! results of the others are inferred.
//!
//! Topics are in the same class if they have the same settings and producers, and the failure takes the same replicas
//! from them. Groups are in the same class if their members and topics are alike, and the failure takes the same
//! replicas from their coordinators.

use std::collections::{BTreeMap, BTreeSet};

use sim_scenario::scenario::{CommitMode, ProducerGroup, Scenario, WorkerGroup};

use crate::failure::Failure;
use crate::kind::Kind;
use crate::layout::Replicated;
use crate::present;
use crate::results::{Cell, Harm, Load, Row, Subject};
use crate::scope::Flows;

/// How many members of each class run. A single one could miss a narrow timing window.
const REPRESENTATIVES: usize = 2;
/// A group with more input topics than this reads only one of each class, unless it must run under its real load.
const MAX_INPUTS: usize = 8;

/// The topics and groups that run in a trial.
#[derive(Default)]
pub(crate) struct Selection {
    running: BTreeSet<Subject>,
    /// Each subject that does not run, with the running representatives of its class.
    inferred: BTreeMap<Subject, Vec<Subject>>,
    /// Each running subject that is not pinned, with the running representatives of its class.
    peers: BTreeMap<Subject, Vec<Subject>>,
}

/// The class number of each topic and group in one scenario.
type Classes = BTreeMap<Subject, usize>;

impl Selection {
    /// Selects the subjects to run. `versions` holds the scenario, followed in a rerun by its cured version. `pinned`
    /// subjects always run. Others get a result only if `is_selected` accepts them.
    pub fn new(
        versions: &[&Scenario],
        failure: &Failure,
        load: Load,
        pinned: &BTreeSet<Subject>,
        is_selected: impl Fn(&Subject) -> bool,
    ) -> Selection {
        let scenario = versions[versions.len() - 1];
        let classes = Vec::from_iter(versions.iter().map(|version| classify(version, failure, load, true)));
        let class_of = |subject: &Subject| Vec::from_iter(classes.iter().map(|classes| classes.get(subject).copied()));
        let mut members: BTreeMap<_, Vec<Subject>> = BTreeMap::new();
        // Select groups first, since their topics must run anyway. Then prefer small topics, which are the cheapest.
        let mut topics = Vec::from_iter(&scenario.topics);
        topics.sort_by_key(|topic| topic.partitions);
        let topics = topics.into_iter().map(|topic| Subject::Topic(topic.name.clone()));
        for subject in groups(scenario).into_iter().chain(topics).filter(&is_selected) {
            let is_topic = matches!(subject, Subject::Topic(_));
            members.entry((is_topic, class_of(&subject))).or_default().push(subject);
        }

        let flows = Flows::of(scenario);
        let mut selection = Selection::default();
        let run = |selection: &mut Selection, subject: &Subject| {
            let mut next = vec![subject.clone()];
            while let Some(subject) = next.pop() {
                if !selection.running.contains(&subject) {
                    next.extend(needed_by(&subject, scenario, &flows, load, &class_of));
                    selection.running.insert(subject);
                }
            }
        };
        for subject in pinned {
            run(&mut selection, subject);
        }
        for members in members.values() {
            let mut count = members
                .iter()
                .filter(|member| selection.running.contains(member))
                .count();
            for member in members {
                if count < REPRESENTATIVES && !selection.running.contains(member) {
                    run(&mut selection, member);
                    count += 1;
                }
            }
        }
        for members in members.into_values() {
            let (mut running, others): (Vec<_>, _) = members
                .into_iter()
                .partition(|member| selection.running.contains(member));
            let sampled = Vec::from_iter(running.iter().filter(|member| !pinned.contains(member)).cloned());
            running.truncate(REPRESENTATIVES * 4);
            selection
                .peers
                .extend(sampled.into_iter().map(|member| (member, running.clone())));
            selection
                .inferred
                .extend(others.into_iter().map(|other| (other, running.clone())));
        }
        if failure.kind == Kind::PartialCut {
            selection.add_peers(&classify(scenario, failure, load, false));
        }
        selection
    }

    /// Lets each sampled group take its result from any running group of its `wider` class, which ignores coordinators.
    ///
    /// This is sound because a member keeps using a deposed leader depending on which broker it happens to ask for
    /// metadata. Which broker is its coordinator only changes the odds.
    fn add_peers(&mut self, wider: &Classes) {
        for (subject, peers) in self.peers.iter_mut().chain(&mut self.inferred) {
            if matches!(subject, Subject::Group(_)) {
                let groups = self.running.iter().filter(|other| matches!(other, Subject::Group(_)));
                let alike = groups.filter(|other| wider.get(other) == wider.get(subject) && !peers.contains(other));
                peers.extend(Vec::from_iter(alike.cloned()));
            }
        }
    }

    /// Reduces the scenario to the subjects that run.
    pub fn apply(&self, scenario: &Scenario) -> Scenario {
        let has_topic = |name: &String| self.running.contains(&Subject::Topic(name.clone()));
        let has_group = |name: &String| self.running.contains(&Subject::Group(name.clone()));
        let mut reduced = scenario.clone();
        reduced.described.topics.clear();
        reduced.described.groups.clear();
        reduced.described.lags.clear();
        reduced.described.strimzi = None;
        reduced.described.imported = None;
        reduced.described.origins.clear();
        reduced.described.throttles.clear();
        reduced.topics.retain(|topic| has_topic(&topic.name));
        for producers in &mut reduced.producers {
            let topics = Vec::from_iter(producers.topics.iter().filter(|topic| has_topic(topic)).cloned());
            retarget(producers, topics);
        }
        reduced.producers.retain(|producers| !producers.topics.is_empty());
        reduced.consumers.retain(|consumers| has_group(&consumers.name));
        reduced.workers.retain(|workers| has_group(&workers.group));
        for workers in &mut reduced.workers {
            workers.topics.retain(has_topic);
        }
        reduced.groups.retain(|group| has_group(&group.name));
        reduced
    }

    /// Gives each subject that did not run the worst result of its class. A subject that did run gets that result too
    /// if it is a loss or an outage, since the subject only escaped it by chance.
    pub fn infer(&self, row: &mut Row) {
        let ran = BTreeMap::from_iter(row.cells.iter().map(|cell| (&cell.subject, cell)));
        let mut inferred = Vec::new();
        for (subject, representatives) in self.inferred.iter().chain(&self.peers) {
            let cells = representatives.iter().rev().filter_map(|other| ran.get(other));
            let Some(worst) = cells.max_by_key(|cell| (cell.harm(), cell.harms.len())) else {
                continue;
            };
            let is_severe = matches!(worst.harm(), Some(Harm::Loss | Harm::Outage));
            let has_escaped = ran
                .get(subject)
                .is_some_and(|existing| is_severe && existing.harm() < worst.harm());
            if has_escaped || !self.running.contains(subject) {
                inferred.push(Cell {
                    subject: subject.clone(),
                    inferred_from: Some(worst.subject.name().to_owned()),
                    ..(*worst).clone()
                });
            }
        }
        let replaced = BTreeSet::from_iter(inferred.iter().map(|cell| &cell.subject));
        row.cells.retain(|cell| !replaced.contains(&cell.subject));
        row.cells.extend(inferred);
        row.cells.sort_by(|one, other| one.subject.cmp(&other.subject));
    }

    /// The subject itself if it runs, or else a running one of its class.
    pub fn representative<'a>(&'a self, subject: &'a Subject) -> &'a Subject {
        self.inferred
            .get(subject)
            .and_then(|running| running.first())
            .unwrap_or(subject)
    }
}

/// The names of all producers, consumers and workers.
pub(crate) fn clients(scenario: &Scenario) -> BTreeSet<String> {
    let producers = scenario.producers.iter().map(|producers| &producers.name);
    let consumers = scenario.consumers.iter().map(|consumers| &consumers.name);
    let workers = scenario.workers.iter().map(|workers| &workers.name);
    producers.chain(consumers).chain(workers).cloned().collect()
}

/// All topics, groups and consumers.
pub(crate) fn subjects(scenario: &Scenario) -> BTreeSet<Subject> {
    let mut subjects = groups(scenario);
    subjects.extend(scenario.topics.iter().map(|topic| Subject::Topic(topic.name.clone())));
    subjects
}

fn groups(scenario: &Scenario) -> BTreeSet<Subject> {
    let workers = scenario.workers.iter().map(|workers| &workers.group);
    let names = workers.chain(scenario.consumers.iter().map(|consumers| &consumers.name));
    names.cloned().map(Subject::Group).collect()
}

/// Makes producers write to other topics, keeping the rate per topic.
pub(crate) fn retarget(producers: &mut ProducerGroup, topics: Vec<String>) {
    if topics.len() != producers.topics.len() {
        producers.rate *= topics.len() as f64 / producers.topics.len() as f64;
    }
    producers.topics = topics;
}

/// The other subjects that must run for this one to get its load.
fn needed_by<C: Ord>(
    subject: &Subject,
    scenario: &Scenario,
    flows: &Flows<'_>,
    load: Load,
    class_of: &impl Fn(&Subject) -> C,
) -> Vec<Subject> {
    let topic = |name: &str| Subject::Topic(name.to_owned());
    let mut needed = Vec::new();
    match subject {
        Subject::Topic(name) => {
            let writers = flows.writing_workers(name).iter();
            needed.extend(writers.map(|workers| Subject::Group(workers.group.clone())));
            for producers in flows.producers(name) {
                needed.extend(producers.backpressure.iter().map(|on| Subject::Group(on.group.clone())));
                if producers.config.transactional_id.is_some() {
                    needed.extend(producers.topics.iter().map(|name| topic(name)));
                }
            }
        }
        Subject::Group(name) => {
            let consumers = scenario.consumers.iter().filter(|consumers| consumers.name == *name);
            needed.extend(consumers.map(|consumers| topic(&consumers.topic)));
            for workers in flows.members(name) {
                let mut inputs = Vec::from_iter(workers.topics.iter().map(|name| topic(name)));
                if inputs.len() > MAX_INPUTS && load == Load::Probe {
                    let mut seen = BTreeSet::new();
                    inputs.retain(|input| seen.insert(class_of(input)));
                }
                needed.extend(inputs.into_iter().chain(workers.outputs().map(topic)));
            }
        }
        _ => {}
    }
    needed
}

/// Interns values: equal values get the same number.
struct Interner<T>(Vec<T>);

impl<T: PartialEq> Interner<T> {
    fn of(&mut self, value: T) -> usize {
        self.0.iter().position(|known| *known == value).unwrap_or_else(|| {
            self.0.push(value);
            self.0.len() - 1
        })
    }
}

fn classify(scenario: &Scenario, failure: &Failure, load: Load, by_coordinator: bool) -> Classes {
    let flows = Flows::of(scenario);
    let domains = domains(scenario, failure);
    let out_of_sync = present::shrunken(scenario);
    let role = |replicated: Replicated<'_>| {
        let mut roles = Vec::from_iter(domains.iter().map(|brokers| role(replicated.partitions, brokers)));
        if let Some(shrunken) = out_of_sync.get(replicated.topic) {
            let existing = shrunken
                .iter()
                .filter(|one| replicated.index.is_none_or(|index| index == one.index as usize));
            let in_sync = Vec::from_iter(existing.map(|partition| partition.isr.clone()));
            for size in BTreeSet::from_iter(in_sync.iter().map(Vec::len)) {
                let of_size = Vec::from_iter(in_sync.iter().filter(|isr| isr.len() == size).cloned());
                roles.push((size, 0));
                roles.extend(domains.iter().map(|brokers| role(&of_size, brokers)));
            }
        }
        (replicated.factor, roles)
    };
    let mut kinds_of_producer = Interner(Vec::new());
    let producers = scenario.producers.iter();
    let producers = BTreeMap::from_iter(producers.map(|producers| {
        (
            &producers.name,
            kinds_of_producer.of(anonymous_producers(producers, scenario)),
        )
    }));

    let mut classes = Classes::new();
    let mut configs = Interner(Vec::new());
    let mut topics = BTreeMap::new();
    for topic in &scenario.topics {
        let writers = BTreeSet::from_iter(
            flows
                .producers(&topic.name)
                .iter()
                .map(|writer| producers[&writer.name]),
        );
        let workers = Vec::from_iter(flows.writing_workers(&topic.name).iter().map(|workers| &workers.name));
        let key = (
            configs.of(&topic.config),
            topic.partitions > 1,
            role(Replicated::of(topic)),
            (flows.producers(&topic.name).len(), writers),
            // A topic that workers write to is a class of its own, since each output has different records.
            (!workers.is_empty()).then_some(&topic.name),
        );
        let next = topics.len();
        classes.insert(Subject::Topic(topic.name.clone()), *topics.entry(key).or_insert(next));
    }
    let partitions = BTreeMap::from_iter(scenario.topics.iter().map(|topic| (&topic.name, topic.partitions)));
    let mut kinds_of_member = Interner(Vec::new());
    let mut known_groups = BTreeMap::new();
    for group in groups(scenario) {
        let name = group.name();
        let mut members = Vec::new();
        for workers in flows.members(name) {
            let inputs = workers.topics.iter().map(|topic| {
                let class = classes.get(&Subject::Topic(topic.clone())).copied();
                (class, partitions.get(topic).copied().filter(|_| load == Load::Full))
            });
            let mut inputs = Vec::from_iter(inputs);
            inputs.sort_unstable();
            if load == Load::Probe && !failure.kind.hits_consumers() {
                inputs.dedup();
            }
            members.push((kinds_of_member.of(anonymous_workers(workers)), inputs));
        }
        let is_unique = members.is_empty() || scenario.groups.iter().any(|configured| configured.name == name);
        let key = (
            members,
            by_coordinator.then(|| role(Replicated::offsets(scenario, name))),
            is_unique.then(|| name.to_owned()),
        );
        let next = known_groups.len();
        let class = *known_groups.entry(key).or_insert(next);
        classes.insert(group, class);
    }
    classes
}

/// The sets of brokers that a failure may take away at once.
fn domains(scenario: &Scenario, failure: &Failure) -> Vec<Vec<u32>> {
    let singly = match failure.kind {
        Kind::RollingRestart | Kind::DegradedRestart | Kind::EphemeralStorage => failure.domain.brokers.clone(),
        // Include every voter, since the active controller is only known during the trial.
        kind if kind.hits_controller() && scenario.cluster.dedicated_controllers == 0 => scenario.cluster.voter_ids(),
        _ => Vec::new(),
    };
    let mut domains = vec![failure.domain.brokers.clone()];
    domains.extend(singly.into_iter().map(|broker| vec![broker]));
    domains
}

/// The maximum number of replicas that any partition has on these brokers, and the same maximum among the partitions
/// that they lead.
fn role(partitions: &[Vec<u32>], brokers: &[u32]) -> (usize, usize) {
    let (mut max, mut max_led) = (0, 0);
    for replicas in partitions {
        let count = replicas.iter().filter(|replica| brokers.contains(replica)).count();
        max = max.max(count);
        if replicas.first().is_some_and(|leader| brokers.contains(leader)) {
            max_led = max_led.max(count);
        }
    }
    (max, max_led)
}

/// A producer group without its name and topics, and with its rate per topic, for comparing classes. The transactional
/// id stays, since it determines the coordinator.
fn anonymous_producers(producers: &ProducerGroup, scenario: &Scenario) -> ProducerGroup {
    let mut anonymous = producers.clone();
    anonymous.name.clear();
    anonymous.topics.clear();
    anonymous.rate = f64::from((producers.rate / producers.topics.len() as f64) as f32);
    if scenario.quotas.is_empty() {
        anonymous.config.client_id = Default::default();
    }
    anonymous
}

fn anonymous_workers(workers: &WorkerGroup) -> WorkerGroup {
    let mut anonymous = workers.clone();
    // Keep the names of transactional and share workers, so that they stay distinct: classes do not account for their
    // coordinators.
    if !workers.is_share() && workers.commit != CommitMode::Transaction {
        anonymous.name.clear();
        anonymous.group.clear();
    }
    anonymous.topics.clear();
    anonymous.consumer.client_id = Default::default();
    if let Some(id) = &mut anonymous.consumer.group_instance_id {
        id.clear();
    }
    anonymous
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::Domain;
    use crate::testing::{row, scenario};

    /// A scenario whose topics `t0`, `t1` and so on have these TOML keys. The producer `shop` writes to all of them.
    fn cluster(topics: &[&str], more: &str) -> Scenario {
        let names = Vec::from_iter((0..topics.len()).map(|index| format!("t{index}")));
        let tables = names
            .iter()
            .zip(topics)
            .map(|(name, keys)| format!("{{ name = '{name}', {keys} }}"));
        let tables = Vec::from_iter(tables).join(", ");
        scenario(&format!(
            "topics = [{tables}]\nproducers = [{{ name = 'shop', topics = {names:?}, rate = 12 }}]\n{more}"
        ))
    }

    fn select(scenario: &Scenario) -> Selection {
        let failure = Failure::on(Kind::BrokerCrash, Domain::of(&[1]));
        Selection::new(&[scenario], &failure, Load::Probe, &BTreeSet::new(), |_| true)
    }

    fn running(scenario: &Scenario) -> String {
        Vec::from_iter(select(scenario).running.iter().map(Subject::name)).join(" ")
    }

    const LED: &str = "replicas = [[1, 2, 3]]";

    #[test]
    fn two_of_a_class_run_at_their_own_rate() {
        let scenario = cluster(&[LED, LED, LED, "replicas = [[1, 3, 2]]"], "");
        assert_eq!(running(&scenario), "t0 t1");
        assert_eq!(select(&scenario).apply(&scenario).producers[0].rate, 6.0);
    }

    #[test]
    fn another_role_or_setting_is_another_class() {
        for other in [
            "replicas = [[2, 1, 3]]",
            "replicas = [[1, 2]]",
            "replicas = [[1, 2, 3]], config = { 'min.insync.replicas' = 3 }",
        ] {
            assert_eq!(running(&cluster(&[LED, LED, LED, other], "")), "t0 t1 t3", "{other}");
        }
    }

    /// A scenario with four groups: `a`, `c` and `e` map to partition 1 of the offsets topic, and `f` to partition 0.
    fn with_groups() -> Scenario {
        let workers = ["a", "c", "e", "f"].map(|name| format!("{{ name = '{name}', topics = ['t2'] }}"));
        let more = format!(
            "cluster.config = {{ 'offsets.topic.num.partitions' = 2 }}
            internal_topics = [{{ name = '__consumer_offsets', replicas = [[1, 2, 3], [2, 3, 1]] }}]
            workers = [{}]",
            workers.join(", ")
        );
        cluster(&[LED, LED, LED], &more)
    }

    #[test]
    fn a_group_runs_if_its_coordinator_has_another_role() {
        assert_eq!(running(&with_groups()), "t0 t2 a c f");
    }

    #[test]
    fn only_a_deposed_leader_harms_a_group_whatever_its_coordinator_is() {
        for (kind, expected) in [(Kind::PartialCut, Some(Harm::Outage)), (Kind::BrokerCrash, None)] {
            let mut row = row(kind, &[("a", &[Harm::Outage]), ("c", &[]), ("f", &[])]);
            for cell in &mut row.cells {
                cell.subject = Subject::Group(cell.subject.name().to_owned());
            }
            let domain = Domain::of(&[1]);
            let failure = Failure::on(kind, domain);
            Selection::new(&[&with_groups()], &failure, Load::Probe, &BTreeSet::new(), |_| true).infer(&mut row);
            let last = row.cells.last().unwrap();
            assert_eq!((last.subject.name(), last.harm()), ("f", expected), "{kind:?}");
        }
    }

    #[test]
    fn the_others_get_the_worst_cell_of_their_class() {
        let mut row = row(Kind::BrokerCrash, &[("t0", &[]), ("t1", &[Harm::Loss])]);
        select(&cluster(&[LED, LED, LED], "")).infer(&mut row);
        let inferred = &row.cells[2];
        assert_eq!((inferred.subject.name(), inferred.harm()), ("t2", Some(Harm::Loss)));
        let sources = Vec::from_iter(row.cells.iter().map(|cell| cell.inferred_from.as_deref()));
        assert_eq!(sources, [Some("t1"), None, Some("t1")]);
    }
}
