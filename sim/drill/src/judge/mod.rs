//! Turns a trial's outcome into a row of results, with one cell for each topic and group.

pub(crate) mod cells;

use std::collections::{BTreeMap, BTreeSet};

use reports::latency::{Distribution, Span};
use reports::record::{Measured, RunRecord};
use reports::record_counts::Group;
use reports::requirements::Requirements;
use sim_events::checks::{Check, Finding, Ruling};
use sim_runner::trial::outcome::{Limit, Limited};
use sim_runner::trial::{Outcome, Verdict};
use sim_scenario::faults::elect_leaders::ElectLeaders;
use sim_scenario::faults::slow_program::SlowProgram;
use sim_scenario::faults::{PlannedFault, Target};
use sim_scenario::scenario::Scenario;

use self::cells::Trial;
use crate::case::Case;
use crate::clients::can_split_keys;
use crate::faults::UNREPLICATED;
use crate::kind::Kind;
use crate::layout::{has_quorum, is_only_on_ephemeral};
use crate::results::{Cell, Harm, Load, Miss, Row, Subject};

/// Builds the result row for a case. Causes and cures are added later.
pub(crate) fn judge(case: &Case, outcome: &Outcome) -> Row {
    let kind = case.failure.kind;
    let folder = format!("{}/{}", case.scenario.name, outcome.seed);
    let mut row = Row::new(kind, case.failure.target(), case.load, folder);
    row.digest = Some(format!("{:016x}", outcome.digest));
    row.inconclusive = inconclusive(case, outcome);
    let Some(record) = &outcome.record else { return row };
    if let Some(model) = &case.disk_model {
        row.cells = model.cells(outcome);
        return row;
    }
    let trial = Trial::new(&case.scenario, kind, record);
    let counts = &outcome.details.account;
    for (name, topic) in &counts.topics {
        row.cells.push(trial.topic_cell(name, topic));
    }
    let mut groups = counts.groups.clone();
    groups.retain(|_, group| group.records() > 0);
    // A group that never formed has no counts, so add an empty entry if its input had records.
    for workers in &case.scenario.workers {
        let mut inputs = workers.topics.iter().filter_map(|topic| counts.topics.get(topic));
        if inputs.any(|topic| topic.acknowledged.records > topic.aborted.records) {
            groups.entry(workers.group.clone()).or_default();
        }
    }
    for (name, group) in &groups {
        row.cells.push(trial.group_cell(name, group, &row.cells));
    }
    if case.load == Load::Full {
        trial.blame_brokers(&mut row.cells);
    }
    // Without `load::prime`, a producer's first batch may be reordered, which blocks its partition until the batch
    // expires. Downgrade that outage: the primed trial of this failure shows any real one.
    if !case.is_primed && kind.hits_servers() && outcome.findings.allowed(Check::L5) > 0 {
        for cell in &mut row.cells {
            if cell.harms.remove(&Harm::Outage) {
                cell.harms.insert(Harm::SlowFailover);
            }
        }
    }
    // Report keys that are split across partitions only in the no-failure row. Otherwise they would appear under every
    // failure and hide its effects.
    if kind == Kind::NoFailure && outcome.findings.found(Check::KeyMoved) > 0 {
        add_split_keys(&case.scenario, &groups, &mut row.cells);
    }
    for cell in &mut row.cells {
        cell.counted_causes = counts.causes_of(&cell.subject);
    }
    add_misses(
        &case.limits,
        &outcome.details.requirements,
        &outcome.measures,
        &mut row.cells,
    );
    add_findings(&case.limits, outcome, &mut row.cells);
    add_ephemeral_storage(&case.scenario, kind, &mut row.cells);
    add_lost_quorum(&case.scenario, kind, &mut row.cells);
    if kind.hits_consumers() {
        row.cells
            .retain(|cell| matches!(cell.subject, Subject::Group(_)) || cell.harm().is_some());
    }
    row
}

/// The publish latency of each topic, and the end-to-end latency (send to poll) of each group.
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

/// Adds the harms of ephemeral storage. A trial cannot show them, since it never wipes the disks of a majority of the
/// voters.
fn add_ephemeral_storage(scenario: &Scenario, kind: Kind, cells: &mut Vec<Cell>) {
    if kind == Kind::EphemeralStorage && scenario.described.disks.iter().any(|disk| disk.ephemeral) {
        cell_of(cells, &Subject::Cluster).harms.insert(Harm::AtRisk);
    }
    if kind == Kind::PowerLoss {
        for cell in cells {
            if matches!(&cell.subject, Subject::Topic(topic) if is_only_on_ephemeral(scenario, topic)) {
                cell.harms.insert(Harm::Loss);
                cell.figures.lost.is_exact = false;
            }
        }
    }
}

/// Marks the cluster as harmed if the failure takes down the controller quorum. Leaders keep serving clients, but none
/// can be replaced and no topic can be created.
fn add_lost_quorum(scenario: &Scenario, kind: Kind, cells: &mut Vec<Cell>) {
    let cluster = &scenario.cluster;
    if kind.hits_controller() && !has_quorum(cluster, 1) && cluster.brokers + cluster.dedicated_controllers > 1 {
        let has_only_copy =
            kind == Kind::ControllerDiskLoss && cluster.dedicated_controllers + cluster.combined_controllers == 1;
        let harm = if has_only_copy { Harm::Loss } else { Harm::Outage };
        cell_of(cells, &Subject::Cluster).harms.insert(harm);
    }
}

/// Marks topics whose keys are split across partitions. Each partition is still in order, so the out-of-order count
/// comes from the topic's consumers.
fn add_split_keys(scenario: &Scenario, groups: &BTreeMap<String, Group>, cells: &mut [Cell]) {
    for cell in cells {
        if let Subject::Topic(topic) = &cell.subject
            && can_split_keys(scenario, topic)
        {
            let readers = scenario.workers.iter().filter(|workers| workers.topics.contains(topic));
            let counts = readers.filter_map(|workers| Some(groups.get(&workers.group)?.out_of_order));
            cell.figures.reordered = counts
                .max_by_key(|amount| amount.records)
                .unwrap_or(cell.figures.reordered);
            cell.harms.insert(Harm::Disorder);
        }
    }
}

/// Adds each missed limit on a count or a measure to the cells of the subjects that missed it.
fn add_misses(limits: &[Limit], results: &Requirements, measured: &[Measured], cells: &mut Vec<Cell>) {
    for (limit, result) in limits.iter().filter_map(|limit| Some((limit, limit.result(results)?))) {
        let (name, bound) = match limit.on {
            Limited::Count(_) => (&result.name, None),
            Limited::Measure(index) => (&measured[index].what, Some(&result.name)),
            _ => continue,
        };
        for part in result.subjects.iter().filter(|part| part.is_missed) {
            let miss = add_miss(cell_of(cells, &part.subject), name, result.reason.clone());
            (miss.bound, miss.amount) = (bound.cloned(), part.amount);
        }
    }
}

/// Adds missed limits on checks, and violations of Kafka's guarantees, to the cluster's cell.
fn add_findings(limits: &[Limit], outcome: &Outcome, cells: &mut Vec<Cell>) {
    let mut named = BTreeSet::new();
    for Finding {
        check,
        ruling,
        evidence,
        ..
    } in outcome.findings.kept()
    {
        let is_missed = |limit: &Limit| limit.on == Limited::Check(*check) && limit.is_missed_in(outcome);
        if (*ruling == Ruling::Violation || limits.iter().any(is_missed)) && named.insert(check) {
            let found = check.unit().show(outcome.findings.found(*check));
            let evidence = format!("{} ({found}): {evidence}", check.name());
            add_miss(cell_of(cells, &Subject::Cluster), check.name(), evidence);
        }
    }
}

fn add_miss<'a>(cell: &'a mut Cell, name: &str, evidence: String) -> &'a mut Miss {
    cell.harms.insert(Harm::MissedBound);
    cell.missed.push(Miss {
        name: name.to_owned(),
        evidence,
        bound: None,
        amount: None,
    });
    cell.missed.last_mut().expect("it was just added")
}

fn cell_of<'a>(cells: &'a mut Vec<Cell>, subject: &Subject) -> &'a mut Cell {
    let index = cells
        .iter()
        .position(|cell| cell.subject == *subject)
        .unwrap_or(cells.len());
    if index == cells.len() {
        cells.push(Cell::new(subject.clone()));
    }
    &mut cells[index]
}

fn inconclusive(case: &Case, outcome: &Outcome) -> Option<String> {
    if let Verdict::Inconclusive { reason } = &outcome.verdict {
        return Some(reason.clone());
    }
    if !case.failure.kind.hits_consumers() {
        // The fault that cuts off replication just before a crash has no effect if there was no traffic in that window.
        let is_window = |planned: &PlannedFault| planned.until == Some(planned.at + UNREPLICATED * 2);
        // After a cure's restarts, the preferred replicas may lead already.
        let may_be_idle =
            |planned: &PlannedFault| is_window(planned) || planned.fault.of_kind::<ElectLeaders>().is_some();
        let mut faults = outcome.plan.iter().zip(&outcome.fired);
        let (idle, _) = faults.find(|(planned, fired)| !**fired && !may_be_idle(planned))?;
        return Some(format!(
            "`{}` had no effect; leave it out with `--skip`",
            idle.fault.text(&Target::to_string)
        ));
    }
    let mut hit = BTreeSet::new();
    for (planned, fired) in outcome.plan.iter().zip(&outcome.fired) {
        // Slowing a program only prepares for a kill, so it does not count as a failure.
        let is_failure = *fired && planned.fault.of_kind::<SlowProgram>().is_none();
        if is_failure && let Some(Target::Client(member)) = planned.fault.target() {
            hit.insert((member.as_str(), planned.at.as_secs_f64() as u64));
        }
    }
    for group in &outcome.record.as_ref()?.groups {
        let was_owner = |(member, at): &(&str, u64)| {
            let mut bands = group.owners.iter().filter(|band| band.owner == *member);
            bands.any(|band| (band.from..=band.to).contains(&(*at as f64 - 1.0)))
        };
        if group.totals.processed > 0 && !group.owners.is_empty() && !hit.iter().any(was_owner) {
            return Some(format!(
                "no member of {} failed while it had work; leave it out with `--skip`",
                group.group
            ));
        }
    }
    None
}

#[cfg(test)]
mod tests;
