//! Renders record counts as sentences and tables, worst first.

use core::cmp::Reverse;

use super::{Amount, Count, Group, RecordCounts, Topic};
use crate::numbers::{counted, thousands, wait};
use crate::table::{Cell, Table};

/// The maximum number of topics or groups that a sentence names.
const MAX_NAMED: usize = 3;

/// The columns that are omitted from a table when all their values are zero.
const RARE: [Count; 5] = [
    Count::NotSent,
    Count::Aborted,
    Count::DeadLettered,
    Count::Remaining,
    Count::OutOfOrder,
];

impl RecordCounts {
    /// The legend for tables that cover several trials.
    pub const LEGEND: &str = "Records are totals over all seeds. Lag and times are those of the worst seed.";

    /// A sentence such as `lost: 73 of 900 records in clicks, 5 of 100 records in audit (acks=1)`. `None` if the count
    /// has no known records.
    pub fn sentence(&self, count: Count) -> Option<String> {
        let mut amounts = Vec::from_iter(self.amounts(count).filter(|(_, amount)| amount.records > 0));
        amounts.sort_by_key(|(_, amount)| Reverse(amount.records));
        let mut parts = Vec::new();
        for &(name, amount) in amounts.iter().take(MAX_NAMED) {
            parts.push(match self.topics.get(name).filter(|topic| topic.get(count).is_some()) {
                Some(topic) => {
                    // Failed sends are part of the total except for `Lost`: only acknowledged records can be lost.
                    let failed = if count == Count::Lost { 0 } else { topic.failed.records };
                    let not_sent = if count == Count::NotSent { amount.records } else { 0 };
                    let all = (topic.acknowledged.records + failed + not_sent).max(amount.records);
                    format!("{amount} of {} in {name}", counted(all, "record"))
                }
                None => format!(
                    "{amount} of {} by {name}",
                    counted(self.groups[name].records(), "record")
                ),
            });
        }
        if amounts.len() > MAX_NAMED {
            let records = amounts[MAX_NAMED..].iter().map(|(_, amount)| amount.records).sum();
            parts.push(format!("{} in {} more", thousands(records), amounts.len() - MAX_NAMED));
        }
        if parts.is_empty() {
            return None;
        }
        let causes = self.causes_text(count).map(|causes| format!(" ({causes})"));
        Some(format!(
            "{}: {}{}",
            count.name(),
            parts.join(", "),
            causes.unwrap_or_default()
        ))
    }

    /// The causes of a count, as in `acks=1` or `acks=1: 70; unclean leader election: 8`.
    fn causes_text(&self, count: Count) -> Option<String> {
        let mut causes = Vec::new();
        let mut without_cause = self.sum(count).records;
        for (cause, records) in self.causes(count) {
            causes.push((cause.text(), records));
            without_cause = without_cause.saturating_sub(records);
        }
        if causes.is_empty() {
            return None;
        }
        if without_cause > 0 {
            causes.push(("cause not recorded", without_cause));
        }
        if let [(only, _)] = causes[..] {
            return Some(only.to_owned());
        }
        let numbered = causes
            .iter()
            .map(|(cause, records)| format!("{cause}: {}", thousands(*records)));
        Some(Vec::from_iter(numbered).join("; "))
    }

    /// A phrase such as `billing cannot keep up`, if any group is overloaded.
    pub fn overload(&self) -> Option<String> {
        let overloaded = self.groups.iter().filter(|(_, group)| group.overloaded_trials > 0);
        let names = Vec::from_iter(overloaded.map(|(name, _)| name.as_str()));
        (!names.is_empty()).then(|| format!("{} cannot keep up", names.join(", ")))
    }

    /// A sentence for each kind of anomaly.
    pub fn sentences(&self) -> Vec<String> {
        let anomalies = Count::ANOMALIES.iter().filter_map(|count| self.sentence(*count));
        anomalies.chain(self.overload()).collect()
    }

    /// A table of the topics and a table of the groups. Empty tables are omitted.
    pub fn tables(&self) -> Vec<Table> {
        RecordCounts::joint_tables(&[("", self)])
    }

    /// Like `tables` for several scenarios, with an extra column for the scenario's name.
    pub(crate) fn joint_tables(scenarios: &[(&str, &RecordCounts)]) -> Vec<Table> {
        let tables = [table::<Topic>(scenarios), table::<Group>(scenarios)];
        tables.into_iter().filter(|table| !table.rows.is_empty()).collect()
    }
}

/// A topic or a group, as a row of its table.
trait Row: 'static {
    const LABEL: &str;
    const COUNTS: &[Count];
    const FIGURES: &[&str];

    fn all(record_counts: &RecordCounts) -> impl Iterator<Item = (&String, &Self)>;
    fn amount(&self, count: Count) -> Amount;
    fn figures(&self) -> Vec<Cell>;
    /// The sort key that breaks ties between rows with the same anomalies.
    fn delay(&self) -> (u64, u64);
}

fn table<R: Row>(scenarios: &[(&str, &RecordCounts)]) -> Table {
    let mut rows = Vec::new();
    for (scenario, record_counts) in scenarios {
        rows.extend(R::all(record_counts).map(|(name, row)| (*scenario, name, row)));
    }
    rows.sort_by_cached_key(|(.., row)| {
        let anomalies = Count::ANOMALIES.iter().map(|count| row.amount(*count).records);
        Reverse((Vec::from_iter(anomalies), row.delay()))
    });
    let mut counts = R::COUNTS.to_vec();
    counts.retain(|count| !RARE.contains(count) || rows.iter().any(|(.., row)| row.amount(*count).records > 0));
    let first_label = usize::from(scenarios.len() == 1);
    let labels = &["scenario", R::LABEL][first_label..];
    let names = Vec::from_iter(counts.iter().map(|count| count.name()));
    let mut table = Table::new([labels, &names, R::FIGURES].concat(), labels.len());
    for (scenario, name, row) in rows {
        let mut cells = Vec::from_iter([scenario, name][first_label..].iter().map(Cell::new));
        for count in &counts {
            let amount = row.amount(*count);
            cells.push(Cell::new(amount).bad_if(amount.records > 0 && Count::ANOMALIES.contains(count)));
        }
        cells.extend(row.figures());
        table.rows.push(cells);
    }
    table
}

impl Row for Topic {
    const LABEL: &str = "topic";
    const COUNTS: &[Count] = &[
        Count::Acknowledged,
        Count::Failed,
        Count::NotSent,
        Count::Aborted,
        Count::Lost,
        Count::Duplicated,
        Count::Reordered,
    ];
    const FIGURES: &[&str] = &["longest outage"];

    fn all(record_counts: &RecordCounts) -> impl Iterator<Item = (&String, &Topic)> {
        record_counts.topics.iter()
    }

    fn amount(&self, count: Count) -> Amount {
        self.get(count).unwrap_or_default()
    }

    fn figures(&self) -> Vec<Cell> {
        let outage = self.longest_outage.map(wait);
        vec![Cell::new(outage.as_deref().unwrap_or("unknown"))]
    }

    fn delay(&self) -> (u64, u64) {
        (0, (self.longest_outage.unwrap_or(0.0) * 1e3) as u64)
    }
}

impl Row for Group {
    const LABEL: &str = "group";
    const COUNTS: &[Count] = &[
        Count::Processed,
        Count::DeadLettered,
        Count::Remaining,
        Count::Skipped,
        Count::Repeated,
        Count::OutOfOrder,
    ];
    const FIGURES: &[&str] = &["peak lag", "recovery"];

    fn all(record_counts: &RecordCounts) -> impl Iterator<Item = (&String, &Group)> {
        record_counts.groups.iter()
    }

    fn amount(&self, count: Count) -> Amount {
        self.get(count).unwrap_or_default()
    }

    fn figures(&self) -> Vec<Cell> {
        let recovery = match self.recovery.map(wait) {
            _ if self.overloaded_trials > 0 => Cell::new("cannot keep up").bad_if(true),
            Some(time) if self.unrecovered_trials > 0 => Cell::new(format!("at least {time}")).bad_if(true),
            Some(time) => Cell::new(time),
            None => Cell::new("-"),
        };
        vec![
            Cell::new(self.peak_lag.map_or(Amount::UNKNOWN, Amount::exact)),
            recovery,
        ]
    }

    fn delay(&self) -> (u64, u64) {
        (
            self.overloaded_trials + self.unrecovered_trials,
            self.peak_lag.unwrap_or(0),
        )
    }
}
