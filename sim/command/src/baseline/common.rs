//! Selects the figures that two runs of a scenario have in common, and says which it leaves out.

use reports::account::{Amount, Count};
use reports::figures::Figure;
use reports::latency::Span;
use reports::summary::SummaryRow;

use super::parts::{Part, Side};
use super::quantity::{Kind, Quantity};
use super::records::{self, Format};
use super::samples::Samples;

/// A figure that can be compared.
pub(super) struct Common {
    pub quantity: Quantity,
    pub samples: Samples,
    /// For a count of records: its sum over the seeds of the baseline, and of this run.
    pub totals: Option<(Amount, Amount)>,
}

/// The same scenario in both runs.
struct Rows<'a> {
    baseline: &'a SummaryRow,
    run: &'a SummaryRow,
    /// The older of their formats, and the side that has it.
    oldest: (Format, Side),
    is_same_format: bool,
}

/// What two runs of a scenario can be compared by.
#[derive(Default)]
pub(super) struct Selection {
    pub figures: Vec<Common>,
    /// What is left out.
    pub notes: Vec<String>,
    /// Whether something that is left out may have got worse.
    pub is_partial: bool,
}

pub(super) fn select(baseline: &SummaryRow, run: &SummaryRow, tolerance: f64) -> Selection {
    let rows = Rows::new(baseline, run);
    let mut notes = Vec::new();
    for (row, side) in rows.sides() {
        if row.details.figures.is_empty() {
            let side = side.name();
            notes.push(format!(
                "not compared: {side} has no figures; run it again with this version"
            ));
            return Selection {
                notes,
                ..Selection::default()
            };
        }
    }
    let (oldest, old_side) = rows.oldest;
    let mut figures = Vec::new();
    let mut lacks_parts = false;
    let has_counts = !baseline.details.account.is_empty() || !run.details.account.is_empty();
    let mut is_partial = has_counts && oldest < Format::V0_12;
    for quantity in Quantity::all(baseline, run) {
        match quantity.kind {
            Kind::Records(_) => {}
            Kind::FaultRecovery(_) | Kind::Delay(_) | Kind::Publish(_) if oldest < Format::V0_12 => continue,
            _ if quantity.part.is_some() && oldest < Format::V0_11 => {
                lacks_parts = true;
                continue;
            }
            Kind::Figure(Figure::Throughput) if oldest == Format::V0_9 => continue,
            Kind::Writes if oldest > Format::V0_9 => continue,
            _ => {}
        }
        match rows.common(&quantity, tolerance) {
            Ok(common) => figures.push(common),
            Err(why) => notes.push(format!("{} is not compared: {why}", quantity.name())),
        }
        is_partial |= quantity.has_become_unknown(baseline, run) || quantity.values(run, Side::Run).is_empty();
    }
    let gone = run.details.requirements.gone_since(&baseline.details.requirements);
    let vanished = Vec::from_iter(gone.chain(rows.vanished()));
    is_partial |= !vanished.is_empty();
    notes.extend(vanished);
    if lacks_parts {
        notes.push(format!(
            "outage, peak lag and recovery are not compared for each topic and group: {} is from before 0.11.0",
            old_side.name()
        ));
    }
    Selection {
        figures,
        notes,
        is_partial,
    }
}

impl<'a> Rows<'a> {
    fn new(baseline: &'a SummaryRow, run: &'a SummaryRow) -> Rows<'a> {
        let (before, after) = (Format::of(baseline), Format::of(run));
        Rows {
            baseline,
            run,
            oldest: if after < before {
                (after, Side::Run)
            } else {
                (before, Side::Baseline)
            },
            is_same_format: before == after,
        }
    }

    fn sides(&self) -> [(&'a SummaryRow, Side); 2] {
        [(self.baseline, Side::Baseline), (self.run, Side::Run)]
    }

    /// Notes on the topics and groups whose records the baseline counted, and this run does not count by themselves.
    fn vanished(&self) -> Vec<String> {
        let (topics, groups) = Part::all(self.baseline, self.run);
        let mut notes = Vec::new();
        let inputs = |row: &'a SummaryRow, group: &String| row.details.figures.trials().first()?.inputs.get(group);
        for group in self.run.details.account.groups.keys() {
            if let Some((before, after)) = inputs(self.baseline, group).zip(inputs(self.run, group)) {
                let unread = before
                    .difference(after)
                    .filter(|topic| self.run.details.account.topics.contains_key(*topic));
                notes.extend(unread.map(|topic| format!("group {group} no longer reads {topic}")));
            }
        }
        for (kind, count, parts) in [
            ("topic", Count::Acknowledged, topics),
            ("group", Count::Processed, groups),
        ] {
            for part in parts {
                let [before, after] = self
                    .sides()
                    .map(|(row, side)| records::total(row, count, part.names(side)));
                if before.records > 0 && after.records == 0 {
                    let count = count.name();
                    notes.push(format!(
                        "{kind} {part} had {before} {count} in the baseline, but {after} in this run"
                    ));
                } else if part.is_ambiguous() {
                    notes.push(format!(
                        "the {kind}s {part} are compared only together; rename one at a time"
                    ));
                }
            }
        }
        notes
    }

    /// The error says why the figure cannot be compared.
    fn common(&self, quantity: &Quantity, tolerance: f64) -> Result<Common, String> {
        let mut totals = None;
        if let (Kind::Records(count), Some(part)) = (&quantity.kind, &quantity.part) {
            let [before, after] = self
                .sides()
                .map(|(row, side)| records::total(row, *count, part.names(side)));
            self.check_totals(*count, [before, after])?;
            totals = Some((before, after));
        }
        let [before, after] = self.sides().map(|(row, side)| quantity.values(row, side));
        if before.is_empty() || after.is_empty() {
            let side = if after.is_empty() { Side::Baseline } else { Side::Run };
            return Err(format!("only {} has it", side.name()));
        }
        if !self.is_same_format && self.was_corrected(&quantity.kind) {
            let (format, side) = self.oldest;
            return Err(format!(
                "{} is from {}, which measured it differently",
                side.name(),
                format.version()
            ));
        }
        let scale = quantity.kind.scale(self.run.details.figures.trials(), tolerance);
        let scale = scale.ok_or("neither direction is better")?;
        Ok(Common {
            quantity: quantity.clone(),
            samples: Samples { before, after, scale },
            totals,
        })
    }

    fn check_totals(&self, count: Count, totals: [Amount; 2]) -> Result<(), String> {
        let [_, after] = totals;
        let needed = Format::first_with(count);
        for ((row, side), total) in self.sides().into_iter().zip(totals) {
            // A total of zero gives the count of every seed.
            if Format::of(row) < needed && total != Amount::exact(0) {
                return Err(format!(
                    "{} is from before {}, and has no count for each seed; this run has {after} in all",
                    side.name(),
                    needed.version()
                ));
            }
        }
        if after == Amount::UNKNOWN {
            return Err("it is unknown in this run".to_owned());
        }
        Ok(())
    }

    /// Whether the same trial can have another value in the older format.
    fn was_corrected(&self, kind: &Kind) -> bool {
        let (oldest, _) = self.oldest;
        let has_retries = self.baseline.groups.retried + self.run.groups.retried > 0;
        let trials = || {
            self.sides()
                .into_iter()
                .flat_map(|(row, _)| row.details.figures.trials())
        };
        // The figures of a single topic cannot involve a pipeline.
        let may_have_stages = trials().any(|trial| trial.topics.len() > 1);
        let has = |count| {
            self.sides()
                .iter()
                .any(|(row, _)| row.details.account.sum(count).records > 0)
        };
        // Lag was corrected in 0.10.0 and 0.11.0, and latency runs across retry topics since 0.11.0.
        let is_before_0_11 = oldest < Format::V0_11;
        let is_other_latency = may_have_stages || is_before_0_11 && has_retries;
        match kind {
            Kind::Figure(Figure::Recovery) | Kind::NotRecovered | Kind::Outage => true,
            Kind::Figure(Figure::Throughput) => may_have_stages || has(Count::Aborted),
            Kind::Records(Count::Repeated) => trials().any(|trial| trial.has_ambiguous_calls),
            Kind::Figure(Figure::PeakLag) => is_before_0_11,
            Kind::Latency(span) => is_other_latency && !matches!(span, Span::Publish | Span::RequestToAck),
            Kind::Measure { name, is_time } => {
                let is_lag = trials().any(|trial| trial.measures.get(name).is_some_and(|measure| measure.is_lag));
                let is_redefined =
                    trials().any(|trial| trial.measures.get(name).is_some_and(|measure| measure.definition > 0));
                is_redefined || is_lag && is_before_0_11 || *is_time && is_other_latency
            }
            _ => false,
        }
    }
}
