//! From a trial's outcome to a cell for each topic and group.

use std::collections::{BTreeMap, BTreeSet};

use reports::account::{Amount, Count, Group, Topic};
use reports::latency::{Distribution, Span};
use reports::record::{Indicator, RunRecord};
use reports::requirements::{self, Status};
use sim_engine::runner::{Outcome, Verdict};
use sim_history::verdict::{Check, Ruling};
use sim_scenario::faults::{PlannedFault, Target};
use sim_scenario::scenario::{CommitMode, Scenario, WorkerGroup};

use crate::case::Case;
use crate::faults::UNREPLICATED;
use crate::kind::Kind;
use crate::load::busy_readers;
use crate::results::{Cell, Harm, Miss, Row, Subject};
use crate::timing::{Timeouts, usual_delay};

/// Producers fall behind if a send takes this many seconds although nothing has failed.
const SLOW_SEND: f64 = 5.0;

/// The row of a case, without causes or cures.
pub(crate) fn judge(case: &Case, outcome: &Outcome) -> Row {
    let kind = case.failure.kind;
    let mut row = Row {
        number: 0,
        kind,
        target: case.failure.target(),
        load: case.load,
        folder: format!("{}/{}", case.scenario.name, outcome.seed),
        cured_folder: None,
        inconclusive: inconclusive(case, outcome),
        cells: Vec::new(),
    };
    let Some(record) = &outcome.record else { return row };
    let timeouts = Timeouts::of(&case.scenario);
    let trial = Trial {
        scenario: &case.scenario,
        kind,
        record,
        latencies: latencies(&case.scenario, record),
        busy: busy_readers(&case.scenario),
        slow_send: SLOW_SEND + timeouts.batching.as_secs_f64(),
        failover: timeouts.failover(kind).as_secs_f64(),
        default_failover: timeouts.defaults().failover(kind).as_secs_f64(),
    };
    let account = &outcome.details.account;
    for (name, topic) in &account.topics {
        row.cells.push(trial.topic_cell(name, topic));
    }
    let mut groups = account.groups.clone();
    groups.retain(|_, group| group.records() > 0);
    // A group that never formed has no counts.
    for workers in &case.scenario.workers {
        let mut inputs = workers.topics.iter().filter_map(|topic| account.topics.get(topic));
        if inputs.any(|topic| topic.acknowledged.records > topic.aborted.records) {
            groups.entry(workers.group.clone()).or_default();
        }
    }
    for (name, group) in &groups {
        row.cells.push(trial.group_cell(name, group));
    }
    // Without priming, a first batch can block a partition until it expires. The primed trial shows any real outage.
    if !case.is_primed && kind.hits_servers() && outcome.findings.allowed(Check::L5) > 0 {
        for cell in &mut row.cells {
            if cell.harms.remove(&Harm::Outage) {
                cell.harms.insert(Harm::SlowFailover);
            }
        }
    }
    add_misses(case, outcome, &mut row.cells);
    if kind.hits_consumers() {
        row.cells
            .retain(|cell| matches!(cell.subject, Subject::Group(_)) || cell.harm().is_some());
    }
    row
}

/// The latencies of each topic's sends, and from the sends to each group's polls.
pub(crate) fn latencies(scenario: &Scenario, record: &RunRecord) -> BTreeMap<Subject, Distribution> {
    let groups = BTreeMap::from_iter(scenario.workers.iter().map(|workers| (&workers.name, &workers.group)));
    let mut latencies: BTreeMap<Subject, Distribution> = BTreeMap::new();
    for series in &record.latencies {
        for part in &series.parts {
            let subject = match series.span {
                Span::Publish => Subject::Topic(part.topic.clone()),
                Span::EndToEnd => Subject::Group(groups.get(&part.program).copied().unwrap_or(&part.program).clone()),
                _ => continue,
            };
            latencies.entry(subject).or_default().add(&part.distribution);
        }
    }
    latencies
}

struct Trial<'a> {
    scenario: &'a Scenario,
    kind: Kind,
    record: &'a RunRecord,
    latencies: BTreeMap<Subject, Distribution>,
    busy: BTreeMap<String, f64>,
    slow_send: f64,
    /// The longest outage that the scenario's timeouts explain, in seconds.
    failover: f64,
    /// The same for Kafka's default timeouts.
    default_failover: f64,
}

impl Trial<'_> {
    fn topic_cell(&self, name: &str, topic: &Topic) -> Cell {
        let mut cell = Cell::new(Subject::Topic(name.to_owned()));
        // An offline partition is unavailable even while nothing is sent to it.
        let offline = self
            .indicator(Indicator::Offline, name)
            .split(|partitions| *partitions == 0);
        let offline = offline.map(<[u64]>::len).max().unwrap_or(0) as f64 * self.record.bucket_seconds;
        let unavailable = topic.longest_outage.unwrap_or(0.0).max(offline);
        cell.figures.lost = topic.lost;
        cell.figures.duplicated = topic.duplicated;
        cell.figures.reordered = topic.reordered;
        cell.figures.failed = topic.failed;
        cell.figures.unavailable = Some(unavailable);
        cell.harms.extend(self.harm_of_waiting(unavailable));
        // A killed worker takes its open sends with it, and its successor repeats them.
        let has_failed_sends = topic.failed.records > 0 && !self.kind.hits_consumers();
        for (harm, is_present) in [
            (Harm::Loss, topic.lost.records > 0),
            (Harm::Disorder, topic.duplicated.records + topic.reordered.records > 0),
            (Harm::FailedSends, has_failed_sends),
            (
                Harm::FallsBehind,
                self.kind.tests_capacity() && self.longest_latency(&cell.subject) > self.slow_send,
            ),
        ] {
            if is_present {
                cell.harms.insert(harm);
            }
        }
        cell
    }

    fn group_cell(&self, name: &str, group: &Group) -> Cell {
        let mut cell = Cell::new(Subject::Group(name.to_owned()));
        let members = Vec::from_iter(self.scenario.workers.iter().filter(|workers| workers.group == name));
        cell.figures.lost = group.skipped;
        cell.figures.duplicated = group.repeated;
        cell.figures.reordered = group.out_of_order;
        cell.figures.failed = Amount::exact(0);
        cell.figures.peak_lag = group.peak_lag;
        cell.figures.recovery = group.recovery;
        cell.figures.is_unrecovered = group.unrecovered_trials > 0;
        if group.skipped.records > 0 {
            cell.harms.insert(Harm::Loss);
        }
        let wait = self.longest_wait(&cell.subject, &members);
        if self.kind.tests_capacity() && group.overloaded_trials > 0 {
            cell.harms.insert(Harm::FallsBehind);
            return cell;
        }
        cell.figures.unavailable = Some(wait);
        let is_alone = members.iter().map(|workers| workers.count).sum::<u32>() == 1;
        let harm = match self.harm_of_waiting(wait) {
            _ if group.processed.records + group.dead_lettered.records == 0 => Some(Harm::Outage),
            // Its wait includes the work on a backlog. The same failure under a probing load shows any outage.
            _ if self.busy.contains_key(name) => (group.remaining.records > 0).then_some(Harm::FallsBehind),
            Some(Harm::Outage) if is_alone && self.kind.hits_consumers() => Some(Harm::NoStandby),
            harm => harm,
        };
        cell.harms.extend(harm);
        cell
    }

    /// For how long a record waited to be polled or committed, beyond what is usual in its group.
    fn longest_wait(&self, group: &Subject, members: &[&WorkerGroup]) -> f64 {
        let mut wait = self.longest_latency(group);
        if members.iter().all(|workers| workers.commit != CommitMode::None) {
            let oldest_ms = self.indicator(Indicator::TimeLag, group.name()).iter().max();
            let uncommitted = oldest_ms.copied().unwrap_or(0) as f64 / 1e3;
            // A member that wakes up polls records that others have long finished.
            wait = if self.kind.hits_consumers() {
                uncommitted
            } else {
                wait.max(uncommitted)
            };
        }
        let usual = members
            .iter()
            .map(|workers| usual_delay(workers))
            .max()
            .unwrap_or_default();
        ((wait - usual.as_secs_f64()).max(0.0) * 1e3).round() / 1e3
    }

    fn harm_of_waiting(&self, seconds: f64) -> Option<Harm> {
        if seconds > self.failover {
            Some(Harm::Outage)
        } else {
            (seconds > self.default_failover).then_some(Harm::SlowFailover)
        }
    }

    fn longest_latency(&self, subject: &Subject) -> f64 {
        self.latencies
            .get(subject)
            .map_or(0.0, |latency| latency.quantile(1.0) / 1e3)
    }

    fn indicator(&self, indicator: Indicator, name: &str) -> &[u64] {
        let mut all = self.record.operations.indicators.iter();
        let series = all.find(|series| series.indicator == indicator && series.of == name);
        series.map_or(&[], |series| &series.values)
    }
}

/// Adds the user's missed bounds, and violations of Kafka's guarantees.
fn add_misses(case: &Case, outcome: &Outcome, cells: &mut Vec<Cell>) {
    let mut cluster = Cell::new(Subject::Cluster);
    for (measure, measured) in case.scenario.measures[..case.own_measures]
        .iter()
        .zip(&outcome.measures)
    {
        if measured.is_met == Some(false) {
            let named = cells
                .iter_mut()
                .find(|cell| measure.of.as_deref() == Some(cell.subject.name()));
            add_miss(named.unwrap_or(&mut cluster), &measured.what, &measured.evidence);
        }
    }
    for requirement in outcome.details.requirements.iter() {
        let is_of_count = matches!(
            requirement.kind,
            requirements::Kind::Forbid | requirements::Kind::AtMost
        ) && Count::from_name(&requirement.name).is_some();
        if is_of_count && requirement.status == Status::Missed && !case.failure.kind.is_severe() {
            add_miss(&mut cluster, &requirement.name, &requirement.reason);
        }
    }
    let mut failed = BTreeSet::new();
    for finding in outcome.findings.kept() {
        let check = finding.check;
        let is_forbidden = case.own_forbid.iter().any(|id| id == check.id());
        let most = if is_forbidden {
            Some(&0)
        } else {
            case.scenario.at_most.get(&check)
        };
        let found = outcome.findings.found(check);
        if (finding.ruling == Ruling::Violation || most.is_some_and(|most| found > *most)) && failed.insert(check) {
            let evidence = format!("{} ({}): {}", check.name(), check.unit().show(found), finding.evidence);
            add_miss(&mut cluster, check.name(), &evidence);
        }
    }
    if cluster.harm().is_some() {
        cells.push(cluster);
    }
}

fn add_miss(cell: &mut Cell, name: &str, evidence: &str) {
    cell.harms.insert(Harm::MissedBound);
    cell.missed.push(Miss {
        name: name.to_owned(),
        evidence: evidence.to_owned(),
    });
}

fn inconclusive(case: &Case, outcome: &Outcome) -> Option<String> {
    if let Verdict::Inconclusive { reason } = &outcome.verdict {
        return Some(reason.clone());
    }
    if !case.failure.kind.hits_consumers() {
        // The window before a crash may have had no traffic to cut.
        let is_window = |planned: &PlannedFault| planned.until == Some(planned.at + UNREPLICATED * 2);
        let mut faults = outcome.plan.iter().zip(&outcome.fired);
        let (idle, _) = faults.find(|(planned, fired)| !**fired && !is_window(planned))?;
        return Some(format!("`{}` had no effect", idle.fault.text(&Target::to_string)));
    }
    let mut hit = BTreeSet::new();
    for (planned, fired) in outcome.plan.iter().zip(&outcome.fired) {
        if let (true, Some(Target::Client(member))) = (fired, planned.fault.target()) {
            hit.insert((member.as_str(), planned.at.as_secs_f64() as u64));
        }
    }
    for group in &outcome.record.as_ref()?.groups {
        let was_owner = |(member, at): &(&str, u64)| {
            let mut bands = group.owners.iter().filter(|band| band.owner == *member);
            bands.any(|band| (band.from..=band.to).contains(&(*at as f64 - 1.0)))
        };
        if group.totals.processed > 0 && !group.owners.is_empty() && !hit.iter().any(was_owner) {
            return Some(format!("no member of {} failed while it had work", group.group));
        }
    }
    None
}
