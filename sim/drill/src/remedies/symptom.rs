//! Expresses a trial's failure as the drill's harms, and checks whether a rerun still shows it.

use std::collections::{BTreeMap, BTreeSet};

use reports::record::Measured;
use reports::record_counts::Count;
use reports::requirements::{Kind, Requirement, Status};
use sim_events::checks::Check;
use sim_runner::trial::outcome::{Limit, Limited};
use sim_runner::trial::{Outcome, Verdict};
use sim_scenario::scenario::measures::{Quantity, SubjectKind};
use sim_scenario::scenario::{Measure, Scenario};

use super::Figure;
use crate::judge::cells::saturated;
use crate::judge::latencies;
use crate::results::{Cell, Harm, Subject};

/// A figure must grow by more than this factor to be reported as worse, since reruns differ by chance.
const NOTABLE_GROWTH: f64 = 1.25;
/// An outage must also grow by at least this many seconds to be reported as worse.
const NOTABLE_OUTAGE: f64 = 3.0;

/// The limit that a trial exceeded. Signatures cannot be compared instead: they name only a trial's first failure, so a
/// rerun with another signature may still exceed this limit.
pub(super) struct Symptom(pub Limit);

impl Symptom {
    /// The cells of the topics and groups that show the symptom, or whose harms may have caused it.
    pub fn cells(&self, scenario: &Scenario, outcome: &Outcome) -> Vec<Cell> {
        let mut harms: BTreeMap<Subject, BTreeSet<Harm>> = BTreeMap::new();
        let mut add = |subject, added: &[Harm]| harms.entry(subject).or_default().extend(added);
        for count in self.counts() {
            let amounts = outcome.details.account.amounts(*count);
            for (name, _) in amounts.filter(|(_, amount)| amount.records > 0) {
                let (topic, group) = (Subject::Topic(name.to_owned()), Subject::Group(name.to_owned()));
                match count {
                    Count::Lost => add(topic, &[Harm::Loss]),
                    Count::Skipped => add(group, &[Harm::Loss]),
                    Count::Duplicated | Count::Reordered => add(topic, &[Harm::Disorder]),
                    Count::Failed | Count::NotSent => add(topic, &[Harm::FailedSends]),
                    Count::Remaining => add(group, &[Harm::FallsBehind]),
                    Count::OutOfOrder => topics(scenario, Some(name)).for_each(|topic| add(topic, &[Harm::Disorder])),
                    _ => {}
                }
            }
        }
        match self.0.on {
            Limited::Measure(index) => {
                let measure = &scenario.measures[index];
                let harm = match measure.quantity {
                    Quantity::Failed | Quantity::Unknown | Quantity::ProduceErrors => Harm::FailedSends,
                    _ => Harm::FallsBehind,
                };
                for subject in measured_subjects(scenario, measure) {
                    add(subject, &[harm, Harm::MissedBound]);
                }
            }
            Limited::Check(Check::KeyMoved) => topics(scenario, None).for_each(|topic| add(topic, &[Harm::Disorder])),
            Limited::Check(Check::Overload | Check::SlowPoll) => {
                groups(scenario, None).for_each(|group| add(group, &[Harm::FallsBehind]));
            }
            Limited::Check(Check::UnavailablePartition | Check::IdleGroup | Check::FailedSends) => {
                for subject in topics(scenario, None).chain(groups(scenario, None)) {
                    add(subject, &[Harm::Outage]);
                }
            }
            _ => {}
        }
        let saturated = outcome.record.as_ref().and_then(|record| saturated(&record.usage));
        let mut cells = Vec::new();
        for (subject, mut harms) in harms {
            let members = scenario
                .workers
                .iter()
                .filter(|workers| workers.group == subject.name());
            let is_alone = members.map(|workers| workers.count).sum::<u32>() == 1;
            if is_alone && matches!(subject, Subject::Group(_)) && harms.contains(&Harm::MissedBound) {
                harms.insert(Harm::NoStandby);
            }
            let has_waited = harms.contains(&Harm::FallsBehind) || harms.contains(&Harm::FailedSends);
            cells.push(Cell {
                saturated: saturated.filter(|_| has_waited).map(str::to_owned),
                harms,
                counted_causes: outcome.details.account.causes_of(&subject),
                ..Cell::new(subject)
            });
        }
        cells
    }

    /// The record counts that show the symptom or can cause it.
    fn counts(&self) -> &'static [Count] {
        let count = match &self.0.on {
            Limited::Count(count) => Some(count),
            Limited::Check(check) => Count::ANOMALIES
                .iter()
                .find(|count| count.checks().contains(&check.id())),
            _ => None,
        };
        match count {
            Some(Count::Lost) => &[Count::Lost],
            // A group also skips what its topic has lost.
            Some(Count::Skipped) => &[Count::Skipped, Count::Lost],
            Some(Count::Duplicated | Count::Repeated) => &[Count::Duplicated],
            Some(Count::Reordered) => &[Count::Reordered],
            Some(Count::OutOfOrder) => &[Count::OutOfOrder],
            Some(Count::Failed | Count::NotSent) => &[Count::Failed, Count::NotSent],
            Some(Count::Remaining) => &[Count::Remaining],
            _ => &[],
        }
    }

    /// The symptom's figure before and after a change, followed by the figures that the change made worse.
    pub fn figures(&self, scenario: &Scenario, before: &Outcome, after: &Outcome) -> Vec<Figure> {
        let figure = |what: &str, unit: &str, read: &dyn Fn(&Outcome) -> Option<f64>| Figure {
            what: what.to_owned(),
            unit: unit.to_owned(),
            before: read(before),
            after: read(after),
        };
        let of_count = |count: Count| {
            let total = |outcome: &Outcome| Some(outcome.details.account.total(count)? as f64);
            figure(count.name(), "records", &total)
        };
        let mut figures = vec![match self.0.on {
            Limited::Check(check) => {
                let found = |outcome: &Outcome| Some(outcome.findings.found(check) as f64);
                figure(check.name(), check.unit().name(), &found)
            }
            Limited::Count(count) => of_count(count),
            Limited::Measure(index) => {
                let Measured { what, unit, .. } = &before.measures[index];
                figure(what, unit, &|outcome| outcome.measures.get(index)?.value)
            }
        }];
        let has_grown = |figure: &Figure, min_growth: f64| {
            let (before, after) = (figure.before.unwrap_or(0.0), figure.after.unwrap_or(0.0));
            after > before * NOTABLE_GROWTH && after - before >= min_growth
        };
        for count in Count::ANOMALIES
            .iter()
            .filter(|count| self.0.on != Limited::Count(**count))
        {
            figures.extend(Some(of_count(*count)).filter(|figure| has_grown(figure, 1.0)));
        }
        let outage = figure("longest time without writes", "ms", &|outcome| {
            let topics = outcome.details.account.topics.values();
            Some(topics.filter_map(|topic| topic.longest_outage).reduce(f64::max)? * 1e3)
        });
        figures.extend(Some(outage).filter(|figure| has_grown(figure, NOTABLE_OUTAGE * 1e3)));
        let [usual, changed] =
            [before, after].map(|outcome| outcome.record.as_ref().map(|record| latencies(scenario, record)));
        for (subject, latency) in usual.iter().flatten() {
            if let Subject::Topic(topic) = subject {
                let changed = changed.as_ref().and_then(|latencies| latencies.get(subject));
                let median = Figure {
                    what: format!("p50 of publish_latency({topic})"),
                    unit: "ms".to_owned(),
                    before: Some(latency.quantile(0.5)),
                    after: changed.map(|latency| latency.quantile(0.5)),
                };
                figures.extend(Some(median).filter(|figure| has_grown(figure, 1.0)));
            }
        }
        figures
    }
}

/// The reason to reject a rerun as a cure even though the symptom is gone, if any.
pub(super) fn rejection_reason(before: &Outcome, after: &Outcome) -> Option<String> {
    if after.verdict != Verdict::Pass && after.verdict != before.verdict {
        return Some(after.judgement.headline());
    }
    // Ignore the scenario's expectations of failure, since those failures are what the cure should remove.
    let is_missed = |requirement: &&Requirement| {
        requirement.status == Status::Missed && matches!(requirement.kind, Kind::Forbid | Kind::AtMost | Kind::Measure)
    };
    for missed in after.details.requirements.iter().filter(is_missed) {
        let earlier = before.details.requirements.get(missed.kind, &missed.name);
        if earlier.filter(is_missed).is_none() {
            return Some(format!("it misses {}", missed.title()));
        }
    }
    for count in [Count::Lost, Count::Skipped] {
        let [before, after] = [before, after].map(|outcome| outcome.details.account.sum(count).records);
        if before == 0 && after > 0 {
            return Some(format!("records are {} with it", count.name()));
        }
    }
    for ((planned, was_fired), is_fired) in before.plan.iter().zip(&before.fired).zip(&after.fired) {
        if planned.timing.when.is_some() && *was_fired && !is_fired {
            return Some("the trigger of a fault no longer fires".to_owned());
        }
    }
    None
}

/// The topics and groups whose settings affect a measure.
fn measured_subjects(scenario: &Scenario, measure: &Measure) -> Vec<Subject> {
    let name = measure.of.as_deref();
    match measure.quantity.subject_kind() {
        SubjectKind::Broker => Vec::new(),
        SubjectKind::Readers | SubjectKind::Group => groups(scenario, name).collect(),
        _ if matches!(measure.quantity, Quantity::EndToEndLatency | Quantity::ProcessedLatency) => {
            let topics = Vec::from_iter(topics(scenario, name));
            let mut readers = Vec::from_iter(groups(scenario, name));
            for topic in &topics {
                let workers = scenario.workers.iter();
                let workers = workers.filter(|workers| workers.subscription().any(|read| read == topic.name()));
                readers.extend(workers.map(|workers| Subject::Group(workers.group.clone())));
            }
            [topics, readers].concat()
        }
        _ => topics(scenario, name).chain(groups(scenario, name)).collect(),
    }
}

/// The topic called `name`, or the topics used by the clients or group called `name`. All topics if `name` is `None`.
fn topics<'a>(scenario: &'a Scenario, name: Option<&'a str>) -> impl Iterator<Item = Subject> + 'a {
    let is_match = move |other: &str| name.is_none_or(|name| name == other);
    let mut used = BTreeSet::new();
    for producers in scenario.producers.iter().filter(|producers| is_match(&producers.name)) {
        used.extend(producers.topics.iter().map(String::as_str));
    }
    for consumers in scenario.consumers.iter().filter(|consumers| is_match(&consumers.name)) {
        used.insert(consumers.topic.as_str());
    }
    for workers in &scenario.workers {
        if is_match(&workers.name) || is_match(&workers.group) {
            used.extend(workers.subscription().chain(workers.outputs()));
        }
    }
    let topics = scenario.topics.iter();
    let topics = topics.filter(move |topic| is_match(&topic.name) || used.contains(topic.name.as_str()));
    topics.map(|topic| Subject::Topic(topic.name.clone()))
}

/// The group called `name`, or the group of the clients called `name`. All groups if `name` is `None`.
fn groups<'a>(scenario: &'a Scenario, name: Option<&'a str>) -> impl Iterator<Item = Subject> + 'a {
    let workers = scenario.workers.iter().map(|workers| (&workers.name, &workers.group));
    let consumers = scenario
        .consumers
        .iter()
        .map(|consumers| (&consumers.name, &consumers.name));
    let readers = workers.chain(consumers);
    let readers = readers.filter(move |(clients, group)| name.is_none_or(|name| name == *clients || name == *group));
    readers.map(|(_, group)| Subject::Group(group.clone()))
}
