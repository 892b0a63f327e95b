//! Selects the figures that two runs of a scenario have in common, and explains why others are left out.

use reports::demands::TOO_OLD;
use reports::figures::Figure;
use reports::latency::Span;
use reports::record_counts::{Amount, Count};
use reports::summary::SummaryRow;

use super::parts::{Part, Side};
use super::quantity::{Kind, Quantity};
use super::records::{self, Format};
use super::samples::Samples;

/// A figure that can be compared.
pub(super) struct CommonFigure {
    pub quantity: Quantity,
    pub samples: Samples,
    /// If the figure is a record count: its total over all seeds, as (baseline, this run).
    pub totals: Option<(Amount, Amount)>,
}

/// A scenario's summary rows in the baseline and in this run.
struct Rows<'a> {
    baseline: &'a SummaryRow,
    run: &'a SummaryRow,
    /// The older of the two rows' formats, and the run that has that format.
    oldest: (Format, Side),
    is_same_format: bool,
}

/// The comparable figures of two runs of a scenario, and the caveats of comparing them.
#[derive(Default)]
pub(super) struct Selection {
    pub figures: Vec<CommonFigure>,
    /// One message for each figure or aspect that cannot be compared although it may have got worse.
    pub doubts: Vec<String>,
    /// The ways in which this run's test is weaker.
    pub weakenings: Vec<String>,
    /// Whether this run has more faults or load than the baseline.
    pub is_harder: bool,
}

pub(super) fn select(baseline: &SummaryRow, run: &SummaryRow, tolerance: f64) -> Selection {
    let rows = Rows::new(baseline, run);
    let mut selection = Selection::default();
    let Selection { figures, doubts, .. } = &mut selection;
    if let Some((_, side)) = rows.sides().iter().find(|(row, _)| row.details.figures.is_empty()) {
        doubts.push(format!(
            "{} has no figures; run it again with this version",
            side.name()
        ));
        return selection;
    }
    let (oldest, old_side) = rows.oldest;
    let mut lacks_parts = false;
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
            Ok(common) => figures.extend(common),
            Err(why) => doubts.push(format!("{} is not compared: {why}", quantity.name())),
        }
    }
    if lacks_parts {
        doubts.push(format!(
            "outage, peak lag and recovery are not compared for each topic and group: {} is from before 0.11.0",
            old_side.name()
        ));
    }
    let (topics, groups) = Part::all(baseline, run);
    for (kind, parts) in [("topics", &topics), ("groups", &groups)] {
        let ambiguous = parts.iter().filter(|part| part.is_ambiguous());
        doubts.extend(
            ambiguous.map(|part| format!("the {kind} {part} are compared only together; rename one at a time")),
        );
    }
    selection.weakenings = rows.vanished(&topics, &groups);
    match (&baseline.demands, &run.demands) {
        (Some(before), Some(after)) => {
            let producers = Part::producers(baseline, run);
            let parts = topics.iter().chain(&groups).chain(&producers);
            let before = before.renamed(&parts.filter_map(Part::renaming).collect());
            selection.weakenings.extend(after.weakenings(&before));
            selection.is_harder = after.is_harder_than(&before);
        }
        (None, _) => selection.doubts.push(TOO_OLD.to_owned()),
        (_, None) => selection
            .doubts
            .push("this run is from an earlier release; run it again".to_owned()),
    }
    selection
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

    /// Notes on the topics and groups whose records the baseline counted, and this run does not.
    fn vanished(&self, topics: &[Part], groups: &[Part]) -> Vec<String> {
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
                // An improved design may leave its retry and dead-letter topics empty, which does not weaken the test.
                let diverted = self.baseline.groups.retried + self.baseline.groups.dead_lettered;
                if before.records > diverted && after.records == 0 {
                    let count = count.name();
                    notes.push(format!(
                        "{kind} {part} had {before} {count} in the baseline, but {after} in this run"
                    ));
                }
            }
        }
        notes
    }

    /// Pairs up a figure's values in both runs. Returns `None` if the figure cannot have got worse, and an error with
    /// the reason if it may have but cannot be compared.
    fn common(&self, quantity: &Quantity, tolerance: f64) -> Result<Option<CommonFigure>, String> {
        let mut totals = None;
        if let (Kind::Records(count), Some(part)) = (&quantity.kind, &quantity.part) {
            let [before, after] = self
                .sides()
                .map(|(row, side)| records::total(row, *count, part.names(side)));
            self.check_totals(*count, [before, after])?;
            totals = Some((before, after));
        }
        let [before, after] = self.sides().map(|(row, side)| quantity.values(row, side));
        // Skip a figure that one run lacks. If that is because this run tests less, the separate comparison of the
        // runs' requirements and record counts reports it.
        if before.is_empty() || after.is_empty() {
            return Ok(None);
        }
        if !self.is_same_format && self.was_redefined(&quantity.kind) {
            let (format, side) = self.oldest;
            return Err(format!(
                "{} is from {}, which measured it differently",
                side.name(),
                format.version()
            ));
        }
        let scale = quantity.kind.scale(self.run.details.figures.trials(), tolerance);
        Ok(scale.map(|scale| CommonFigure {
            quantity: quantity.clone(),
            samples: Samples { before, after, scale },
            totals,
        }))
    }

    fn check_totals(&self, count: Count, totals: [Amount; 2]) -> Result<(), String> {
        let [before, after] = totals;
        let needed = Format::first_with(count);
        for ((row, side), total) in self.sides().into_iter().zip(totals) {
            // An old format has no per-seed counts, which is fine only if the total is zero: then every seed's count is
            // zero too.
            if Format::of(row) < needed && total != Amount::exact(0) {
                return Err(format!(
                    "{} is from before {}, and has no count for each seed; this run has {after} in all",
                    side.name(),
                    needed.version()
                ));
            }
        }
        // An inexact count is a lower bound. It proves a regression if it exceeds the baseline's count, and nothing
        // otherwise.
        if before.is_exact && !after.is_exact && after.records <= before.records {
            return Err(format!(
                "it is {after} in this run; let the trials run to their end, with the baseline's `evidence`"
            ));
        }
        Ok(())
    }

    /// Whether the figure's definition has changed since the older format, so that the same trial could give another
    /// value.
    fn was_redefined(&self, kind: &Kind) -> bool {
        let (oldest, _) = self.oldest;
        let has_retries = self.baseline.groups.retried + self.run.groups.retried > 0;
        let trials = || {
            self.sides()
                .into_iter()
                .flat_map(|(row, _)| row.details.figures.trials())
        };
        // A trial with a single topic cannot have a multi-stage pipeline.
        let may_have_stages = trials().any(|trial| trial.topics.len() > 1);
        let has = |count| {
            self.sides()
                .iter()
                .any(|(row, _)| row.details.account.sum(count).records > 0)
        };
        // The definition of lag changed in 0.10.0 and 0.11.0. Latency includes the time in retry topics since 0.11.0.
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
