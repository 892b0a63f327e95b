//! Joins a scenario's record counts with the findings that explain them, so that each loss is reported in a single
//! line.

use super::{AllowedCount, SummaryRow};
use crate::record_counts::Count;
use crate::record_counts::SYMPTOMS_OF_LOSS;
use crate::verdict::titled;

/// The records that had one kind of anomaly.
pub(super) struct Anomaly<'a> {
    /// A sentence such as `lost: 37 of 900 records in orders (acks=1)`.
    pub text: String,
    /// The lowest seed that had such records, if that is known.
    pub first_seed: Option<u64>,
    /// The allowed findings about the same records.
    pub findings: Vec<&'a AllowedCount>,
}

impl SummaryRow {
    /// A line for each kind of anomaly with its causes, worst first.
    pub fn record_lines(&self) -> Vec<String> {
        self.anomalies().into_iter().map(|anomaly| anomaly.text).collect()
    }

    /// The headline figures, and the groups that cannot keep up.
    pub fn figures_line(&self) -> Option<String> {
        let headline = self.details.figures.headline()?;
        Some(match self.details.account.overload() {
            Some(overload) => format!("{headline} · {overload}"),
            None => headline,
        })
    }

    /// The allowed findings that [`SummaryRow::record_lines`] does not cover.
    pub fn other_findings(&self) -> Vec<&AllowedCount> {
        let mut others = Vec::from_iter(&self.allowed);
        for count in self.details.account.anomalies().into_keys() {
            others.retain(|finding| !count.checks().contains(&&*finding.check));
            if count == Count::Lost {
                others.retain(|finding| !SYMPTOMS_OF_LOSS.contains(&&*finding.check));
            }
        }
        others
    }

    pub(super) fn anomalies(&self) -> Vec<Anomaly<'_>> {
        let details = &self.details;
        let mut anomalies = Vec::new();
        for &count in Count::ANOMALIES {
            let Some(mut text) = details.account.sentence(count) else {
                continue;
            };
            let findings = self
                .allowed
                .iter()
                .filter(|finding| count.checks().contains(&&*finding.check));
            let findings = Vec::from_iter(findings);
            let mut causes = Vec::new();
            // The sentence already lists the counted causes. For counts without causes, and for older files, take them
            // from the findings.
            let counted = details.account.causes(count);
            if counted.is_empty() {
                for finding in &findings {
                    causes.push(format!("{}: {}", finding.title(), finding.reasons_text()));
                }
            }
            if count == Count::Failed {
                causes.extend(details.failed_sends.keys().chain(details.unknown_sends.keys()).cloned());
                causes.sort();
                causes.dedup();
                causes.retain(|error| counted.iter().all(|(cause, _)| cause.text() != error.as_str()));
            }
            if !causes.is_empty() && counted.is_empty() {
                text += &format!(" ({})", causes.join("; "));
            } else if !causes.is_empty() {
                text += &format!(" with {}", causes.join(", "));
            }
            let trials = details.figures.trials().iter();
            let seeds = trials
                .filter(|trial| trial.anomalies.contains_key(&count))
                .map(|trial| trial.seed);
            let first_seed = seeds
                .min()
                .or_else(|| findings.iter().filter_map(|finding| finding.first_seed).min());
            anomalies.push(Anomaly {
                text,
                first_seed,
                findings,
            });
        }
        anomalies
    }
}

impl AllowedCount {
    pub(super) fn title(&self) -> String {
        titled(&self.check, self.name.as_deref()).to_string()
    }

    /// As many reasons as fit on one line. Some clauses give a separate reason for each partition.
    pub(super) fn reasons_text(&self) -> String {
        const WIDTH: usize = 100;
        let mut reasons = self.reasons.iter().map(String::as_str);
        let mut text = reasons.next().unwrap_or(AllowedCount::reason(&self.clause)).to_owned();
        for reason in reasons {
            if text.len() + reason.len() > WIDTH {
                return text + " · and others";
            }
            text.extend([" · ", reason]);
        }
        text
    }
}
