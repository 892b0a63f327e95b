//! Law 1: recounting the exported records with a naive program gives the same counts and figures that Trial reports.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::command::amount;
use super::counters::Checks;
use super::measures::{metric, subject};
use super::records::Record;
use super::scenario::seconds;
use super::{Case, Law};

pub(super) const LAW: Law = Law::new("1 recount", 1.0, check);

/// A count's JSON key, and a predicate for the records that it counts.
type Count = (&'static str, fn(&Record) -> bool);

const TOPIC_COUNTS: [Count; 7] = [
    ("acknowledged", |record| {
        matches!(record.send.as_str(), "acknowledged" | "aborted" | "lost")
    }),
    ("failed", |record| record.send == "failed"),
    ("not_sent", |record| record.send == "not-sent"),
    ("aborted", |record| record.send == "aborted"),
    ("lost", |record| record.send == "lost"),
    ("duplicated", |record| record.duplicated == 1),
    ("reordered", |record| record.reordered == 1),
];

const GROUP_COUNTS: [Count; 6] = [
    ("processed", |record| record.fate == "processed"),
    ("dead_lettered", |record| record.fate == "dead-lettered"),
    ("skipped", |record| record.fate == "skipped"),
    ("remaining", |record| record.fate == "remaining"),
    ("repeated", |record| record.repeated == 1),
    ("out_of_order", |record| record.out_of_order == 1),
];

/// The counts that are broken down by cause.
const COUNTS_WITH_CAUSES: [Count; 5] = [
    TOPIC_COUNTS[1],
    TOPIC_COUNTS[2],
    TOPIC_COUNTS[4],
    GROUP_COUNTS[2],
    GROUP_COUNTS[5],
];

fn check(case: &Case<'_>, checks: &mut Checks) {
    let records = &case.records;
    for topic in case.scenario.names("topics") {
        let (row, records) = (case.outcome.topic(topic), of_topic(records, topic));
        counts(case, topic, row, &TOPIC_COUNTS, &records, checks);
    }
    for group in case.scenario.readers() {
        let (row, records) = (case.outcome.group(group), of_group(records, group));
        counts(case, group, row, &GROUP_COUNTS, &records, checks);
    }
    for measure in case.outcome.scenario.list("measures") {
        // Figures are rounded to three decimals.
        let (part, recounted, error) = match metric(measure) {
            "on_time" => ("on_time", on_time(records, measure), 0.001_1),
            _ if measure.get("from").is_some() => continue,
            "publish_latency" => ("publish_latency", publish_latency(records, measure), 0.002),
            "processed_latency" => ("processed_latency", processed_latency(case, records, measure), 0.002),
            _ => continue,
        };
        if let Some(recounted) = recounted {
            let value = case.outcome.value(measure);
            let holds = value.is_some_and(|value| (value - recounted).abs() <= error);
            checks.assert(part, holds, &case.scenario.with_measures(vec![measure.clone()]), || {
                format!("{} is {value:?}, and the records give {recounted:.3}", measure["that"])
            });
        }
    }
    if let Some(value) = case.outcome.figures()["useful_throughput"].as_f64() {
        let [min, max] = [false, true].map(|counts_unsure| throughput(case, records, counts_unsure));
        let holds = (min - 0.001..=max + 0.001).contains(&value);
        checks.assert("throughput", holds, &case.scenario, || {
            format!("throughput is {value}, and the records give {min:.3} to {max:.3}")
        });
    }
}

/// The records of a topic, each listed once however many groups read it.
fn of_topic<'a>(records: &'a [Record], topic: &str) -> Vec<&'a Record> {
    let mut seen = BTreeSet::new();
    let rows = (records.iter()).filter(|record| record.topic == topic && record.fate != "upstream");
    rows.filter(|record| seen.insert(record.uid)).collect()
}

fn of_group<'a>(records: &'a [Record], group: &str) -> Vec<&'a Record> {
    let rows = records.iter().filter(|record| record.group == group);
    rows.filter(|record| record.fate != "upstream").collect()
}

fn counts(case: &Case<'_>, name: &str, row: &Value, counts: &[Count], records: &[&Record], checks: &mut Checks) {
    for (count, is_counted) in counts {
        let counted = || records.iter().filter(|record| is_counted(record));
        let recounted = counted().count() as u64;
        // A topic that got no record has no row.
        let reported = if row.is_null() { Some(0) } else { amount(&row[count]) };
        // With `acks=0`, the number of failed sends is unknown.
        let is_unknown = *count == "failed" && row[count].is_null();
        if reported != Some(0) && !is_unknown || recounted > 0 {
            checks.assert("counts", reported == Some(recounted), &case.scenario, || {
                format!("{count} of {name} is {}, and the records give {recounted}", row[count])
            });
        }
        if recounted > 0 && COUNTS_WITH_CAUSES.iter().any(|(caused, _)| caused == count) {
            let reported = &row["causes"][count];
            checks.assert(
                "causes",
                has_causes(reported, &Vec::from_iter(counted().copied())),
                &case.scenario,
                || {
                    let causes = BTreeSet::from_iter(counted().map(|record| &record.cause));
                    format!(
                        "the causes of {count} of {name} are {reported}, and its {recounted} records have {causes:?}"
                    )
                },
            );
        }
    }
}

/// Whether the reported causes of a count match its records. A record that is in two counts, such as lost and out of
/// order, lists the causes of both in one CSV cell, so its causes may or may not appear in this count. The causes of
/// the other records must appear.
fn has_causes(reported: &Value, records: &[&Record]) -> bool {
    let mut ranges = BTreeMap::<&str, (u64, u64)>::new();
    for record in records {
        let is_in_one = COUNTS_WITH_CAUSES
            .iter()
            .filter(|(_, is_counted)| is_counted(record))
            .count()
            == 1;
        for cause in record.cause.split('+') {
            let (min, max) = ranges.entry(cause).or_default();
            *min += u64::from(is_in_one);
            *max += 1;
        }
    }
    let of = |cause: &str| reported[cause].as_u64().unwrap_or(0);
    let total: u64 = reported
        .as_object()
        .into_iter()
        .flatten()
        .map(|(cause, _)| of(cause))
        .sum();
    ranges
        .iter()
        .all(|(cause, (min, max))| (*min..=*max).contains(&of(cause)))
        && ranges.keys().map(|cause| of(cause)).sum::<u64>() == total
        && total >= records.len() as u64
}

fn on_time(records: &[Record], measure: &Value) -> Option<f64> {
    let time = |key, default| measure.get(key).map_or(default, |time| seconds(time) as f64);
    let (period, within) = (time("from", 0.0)..time("until", f64::INFINITY), time("within", 0.0));
    let offered: Vec<&Record> = (records.iter())
        .filter(|record| record.group == subject(measure) && record.fate != "withdrawn" && period.contains(&record.due))
        .collect();
    let is_on_time =
        |record: &&&Record| record.fate == "processed" && record.done.is_some_and(|done| done - record.due <= within);
    (!offered.is_empty()).then(|| 100.0 * offered.iter().filter(is_on_time).count() as f64 / offered.len() as f64)
}

fn publish_latency(records: &[Record], measure: &Value) -> Option<f64> {
    let records = of_topic(records, subject(measure)).into_iter();
    let latencies = records.filter_map(|record| Some((record.acknowledged? - record.sent?) * 1e3));
    latencies.reduce(f64::max)
}

/// The maximum processed latency in ms. `None` if a record may have been processed more than once, because the measure
/// covers every processing and the CSV has only the first that was kept.
fn processed_latency(case: &Case<'_>, records: &[Record], measure: &Value) -> Option<f64> {
    let records = of_group(records, subject(measure));
    let is_transactional = case.scenario.reader(subject(measure))["commit"] == "transaction";
    if is_transactional
        || records
            .iter()
            .any(|record| record.repeated == 1 || record.send == "aborted")
    {
        return None;
    }
    let processed = records.into_iter().filter(|record| record.fate == "processed");
    processed
        .filter_map(|record| Some((record.done? - record.due) * 1e3))
        .reduce(f64::max)
}

/// Records of the load that were done per second before the load ended, averaged over the consumer groups of each
/// topic. The period starts at the first send, rounded down to half a second.
///
/// The CSV does not show whether three kinds of record count, so they are included only if `counts_unsure`: work whose
/// transaction commits only after the period; a failed or lost send that was read, perhaps in an aborted transaction;
/// and a lost record of a topic that nobody reads.
fn throughput(case: &Case<'_>, records: &[Record], counts_unsure: bool) -> f64 {
    let scenario = &case.scenario;
    let first_send = records
        .iter()
        .filter_map(|record| record.sent)
        .fold(f64::INFINITY, f64::min);
    let (start, end) = ((2.0 * first_send).floor() / 2.0, scenario.duration() as f64);
    let (producers, readers) = (scenario.names("producers"), scenario.readers());
    let has_transactions = (scenario.list("producers").iter()).any(|producers| producers.get("transactions").is_some());
    let mut useful = 0.0;
    for record in records {
        let done = match record.fate.as_str() {
            "written" => record.committed,
            "lost" if counts_unsure && record.group.is_empty() => record.acknowledged,
            "processed" if counts_unsure && scenario.reader(&record.group)["commit"] == "transaction" => {
                record.attempted
            }
            "processed" => record.done,
            _ => None,
        };
        let is_unsure = record.send == "failed" || record.send == "lost" && has_transactions;
        let is_kept = record.send != "aborted" && (counts_unsure || !is_unsure);
        let is_load = producers
            .iter()
            .any(|name| record.producer.split('/').next() == Some(name));
        if is_load && is_kept && done.is_some_and(|done| done <= end) {
            let reads = |reader: &&&str| scenario.topics_of(reader).contains(&record.topic.as_str());
            useful += 1.0 / readers.iter().filter(reads).count().max(1) as f64;
        }
    }
    useful / (end - start)
}
