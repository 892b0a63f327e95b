//! Describes a single trial: what happened to its records, its faults, its findings, and what explains them.

use reports::escape::terminal;
use reports::latency;
use reports::numbers::decimal;
use reports::requirements::{Kind, Listing, Status};
use reports::summary::MeasuredRange;
use reports::table::Table;
use sim_events::checks::{Check, Finding, Ruling};

use crate::sweep::capacity::busiest;
use crate::trial::outcome::{Outcome, Signature, Warning};

/// How many findings of one check [`listed_evidence`] shows.
const LISTED: usize = 5;

/// Describes everything about a trial except its verdict. Ends with a newline.
pub fn describe(outcome: &Outcome) -> String {
    results(outcome) + &notes(outcome)
}

/// The part of [`describe`] that says what happened, and which requirements were not checked.
pub fn results(outcome: &Outcome) -> String {
    let counts = &outcome.details.account;
    let mut lines = counts.sentences();
    // Keep only the anomalies, because the headline below covers the rest.
    lines.truncate(counts.anomalies().len());
    lines.extend(faults(outcome));
    lines.extend(findings(outcome));
    lines.extend(counts.tables().iter().flat_map(Table::lines));
    lines.extend(outcome.details.lines());
    lines.extend(latency::lines(&outcome.latencies, &outcome.details.steady_latencies));
    lines.extend(outcome.details.figures.headline());
    if let Some(record) = outcome.record.as_ref().filter(|record| !record.usage.is_empty()) {
        let (part, share) = busiest(&record.usage);
        let percent = decimal((share * 1e3).round() / 10.0);
        lines.push(format!("busiest: {part}, {percent} % of the time"));
    }
    for measured in &outcome.measures {
        let requirement = outcome
            .details
            .requirements
            .get(Kind::Measure, &MeasuredRange::of(measured).0);
        let verdict = match (measured.is_met, requirement.map(|one| one.status)) {
            (Some(false), _) => "missed",
            (_, Some(Status::NotChecked)) => continue,
            (Some(true), None | Some(Status::Met)) if !measured.bounds.is_empty() => "met",
            _ => "taken",
        };
        lines.push(format!("measure {verdict}: {}", measured.evidence));
    }
    lines.extend(Listing::of(outcome.details.requirements.clone()).not_checked_text());
    lines.iter().map(|line| terminal(line) + "\n").collect()
}

/// The rest of [`describe`]: what the trial could not observe, and how its scenario was interpreted.
pub fn notes(outcome: &Outcome) -> String {
    let warnings = outcome.warnings.iter().filter_map(|warning| match warning {
        Warning::IdleFault(_) | Warning::Unenforced(_) => None,
        Warning::Pipeline(_) => Some(format!("warning: {warning}")),
        Warning::NotChecked(_) => Some(warning.to_string()),
        _ => Some(format!("untested: {warning}")),
    });
    let notes = outcome.details.notes.iter().map(|note| format!("note: {note}"));
    warnings.chain(notes).map(|line| terminal(&line) + "\n").collect()
}

/// The message for a replay whose digest differs from `expected`.
pub fn digest_mismatch(outcome: &Outcome, expected: u64) -> Option<String> {
    (outcome.digest != expected).then(|| {
        format!(
            "another trial: its digest is {:016x}, not {expected:016x}, so the scenario, the programs, the flags or \
             Trial's version have changed",
            outcome.digest
        )
    })
}

fn faults(outcome: &Outcome) -> Vec<String> {
    let mut lines = vec![format!(
        "{} of {} faults took effect",
        outcome.faults_fired(),
        outcome.plan.len()
    )];
    for band in outcome.record.iter().flat_map(|record| &record.faults) {
        lines.push(format!("  {:>9.3} to {:>9.3} s  {}", band.from, band.to, band.name));
    }
    for fault in outcome.warnings.iter().filter_map(Warning::idle_fault) {
        let how = if fault.is_reached { "no effect" } else { "not reached" };
        lines.push(format!("  {how}: {}", fault.name));
    }
    lines
}

/// The first finding of each check and ruling, with its witness. Forbidden anomalies come first, and user-visible
/// findings come before the cluster's internals.
fn findings(outcome: &Outcome) -> Vec<String> {
    let mut lines = Vec::new();
    let mut firsts = outcome.first_findings();
    firsts.sort_by_key(|(finding, _)| finding.check.words().is_some() && outcome.limit_missed_by(finding).is_none());
    for (finding, count) in firsts {
        let classification = match &finding.ruling {
            Ruling::Violation => "violation".to_owned(),
            Ruling::Allowed(clause) => match outcome.limit_missed_by(finding) {
                Some(limit) if limit.kind == Kind::Forbid => format!("forbidden: {clause}"),
                Some(_) => format!("more than `at_most` permits: {clause}"),
                None => format!("allowed: {clause}"),
            },
            Ruling::Unknown(reason) => format!("cannot be decided: {reason}"),
        };
        let (at, count) = (finding.at, finding.check.unit().show(count));
        let title = Signature::Finding(finding.check, finding.shape.clone()).readable();
        lines.push(format!("{title}, {count} ({classification})"));
        lines.push(format!(
            "  first at {}, step {}: {}",
            at.time, at.step, finding.evidence
        ));
        lines.extend(finding.witness.iter().map(|event| format!("    {event}")));
    }
    lines
}

/// The evidence of a failed trial in a sentence, what its real programs did, and the other checks that it violated.
pub fn evidence(outcome: &Outcome) -> String {
    let mut lines = vec![outcome.judgement.evidence.clone()];
    if outcome.observation.is_some() {
        let mut first = outcome.first_findings().into_iter();
        let deciding = first.find(|(finding, _)| Some(finding.check) == headline(outcome));
        lines.extend(
            deciding
                .iter()
                .flat_map(|(finding, _)| &finding.witness)
                .map(|event| format!("  {event}")),
        );
    }
    lines.extend(other_violations(outcome));
    one_per_line(&lines)
}

/// Like [`evidence`], with several findings of the check that the signature names.
pub fn listed_evidence(outcome: &Outcome) -> String {
    let Some(check) = headline(outcome).filter(|check| outcome.findings.violations(*check) > 0) else {
        return evidence(outcome);
    };
    let kept = outcome.findings.kept().iter();
    let listed = kept.filter(|finding| finding.check == check && finding.ruling == Ruling::Violation);
    let line = |finding: &Finding| format!("at {}: {}", finding.at.time, finding.evidence);
    let mut lines: Vec<String> = listed.take(LISTED).map(line).collect();
    let count = outcome.findings.violations(check);
    if count > lines.len() as u64 {
        lines.push(format!("{} in all", check.unit().show(count)));
    }
    lines.extend(other_violations(outcome));
    one_per_line(&lines)
}

/// The check that the signature of a violation names.
fn headline(outcome: &Outcome) -> Option<Check> {
    outcome.judgement.failure()?.check()
}

/// Lists the other violated checks. The headline is the earliest finding, but the damage often shows later, so the most
/// severe finding is included too.
fn other_violations(outcome: &Outcome) -> Vec<String> {
    let Some(headline) = headline(outcome) else {
        return Vec::new();
    };
    let first = outcome.first_findings().into_iter();
    let others = first.filter(|(finding, _)| finding.ruling == Ruling::Violation && finding.check != headline);
    let others: Vec<String> = others
        .map(|(Finding { check, .. }, count)| format!("{} ({})", check.title(), check.unit().show(count)))
        .collect();
    let others = (!others.is_empty()).then(|| format!("also violated: {}", others.join(", ")));
    let worst = outcome.findings.worst().filter(|worst| worst.check < headline);
    let worst = worst.map(|worst| format!("{} at {}: {}", worst.check.title(), worst.at.time, worst.evidence));
    others.into_iter().chain(worst).collect()
}

/// Joins lines, escaping any line breaks within them, which can only come from a user.
fn one_per_line(lines: &[String]) -> String {
    lines.iter().map(|line| terminal(line)).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use sim_events::checks::Findings;
    use sim_events::history::{At, SimTime};
    use sim_scenario::scenario::parse::parse;

    use super::*;

    #[test]
    fn the_earliest_check_is_listed_and_the_most_severe_one_follows() {
        let finding = |check, second: u64| Finding {
            check,
            ruling: Ruling::Violation,
            clause: None,
            shape: String::new(),
            evidence: format!("number {second}"),
            at: At {
                step: second,
                time: SimTime(second * 1_000_000_000),
            },
            witness: Vec::new(),
        };
        let mut findings = Findings::default();
        findings.add(finding(Check::LostWrite, 30));
        (1..=20).for_each(|second| findings.add(finding(Check::Own, second)));
        let scenario = parse("s", "s.toml", "topics = [{ name = \"orders\" }]").expect("a scenario");
        let listed = listed_evidence(&Outcome::of_findings(&scenario.scenario, 0, findings));
        let lines: Vec<&str> = listed.lines().collect();
        assert_eq!(lines[0], "at 1.000 s: number 1");
        assert_eq!(
            lines[4..],
            [
                "at 5.000 s: number 5",
                "20 times in all",
                "also violated: lost-write (1 record)",
                "lost-write at 30.000 s: number 30"
            ]
        );
    }
}
