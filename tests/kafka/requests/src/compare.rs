//! Finding, counting and shrinking differences.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use kafka_protocol::messages::ApiKey;
use rayon::prelude::*;
use serde_json::Value;

use crate::cluster::is_kafka_3_9;
use crate::normalize::walk;
use crate::recording::{self, Observed};
use crate::run::first_with_record_batches;
use crate::{Exchange, Sequence, Versions};

/// The document whose table lists the accepted differences.
const DOCUMENTED: &str = include_str!("../../../../docs/kafka.md");

/// A field in which Trial's response differs from Kafka's.
#[derive(Debug)]
pub struct Difference {
    /// The index of the exchange.
    pub exchange: usize,
    /// The API and the path of the field, without indexes.
    pub field: String,
    /// Kafka's value and Trial's value, formatted for display.
    pub values: String,
    /// The row of `docs/kafka.md` that accepts the difference, if any.
    pub row: Option<&'static str>,
}

impl fmt::Display for Difference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.field, self.values)
    }
}

/// Compares responses for as long as both clusters got the same requests.
pub fn differences(kafka: &[Observed], trial: &[Exchange]) -> Vec<Difference> {
    let mut found = Vec::new();
    for index in 0..kafka.len().max(trial.len()) {
        let pair = kafka.get(index).zip(trial.get(index));
        let Some((expected, actual)) = pair.filter(|(one, other)| one.request == recording::digest(other)) else {
            found.push(Difference {
                exchange: index,
                field: "the requests".into(),
                values: "the clusters' states differ, or the generator has changed since the recording".into(),
                row: None,
            });
            break;
        };
        let mut fields = Vec::new();
        compare(
            &actual.api,
            Some(&expected.response),
            Some(&actual.response),
            &mut fields,
        );
        found.extend(fields.into_iter().map(|(field, values)| {
            let accepts = |(row, name): &&(&str, String)| {
                DOCUMENTED.contains(&format!("\n| `{row}` |")) && format!("{field}/").contains(&format!("{name}/"))
            };
            let row = actual.accepted.iter().find(accepts).map(|(row, _)| *row);
            Difference {
                exchange: index,
                field,
                values,
                row,
            }
        }));
        if actual.is_last {
            break;
        }
    }
    found
}

fn compare(path: &str, kafka: Option<&Value>, trial: Option<&Value>, found: &mut Vec<(String, String)>) {
    match (kafka, trial) {
        _ if kafka == trial => {}
        (Some(Value::Object(kafka)), Some(Value::Object(trial))) => {
            for name in kafka.keys().chain(trial.keys()).collect::<BTreeSet<_>>() {
                compare(&format!("{path}/{name}"), kafka.get(name), trial.get(name), found);
            }
        }
        (Some(Value::Array(kafka)), Some(Value::Array(trial))) if kafka.len() == trial.len() => {
            for (kafka, trial) in kafka.iter().zip(trial) {
                compare(path, Some(kafka), Some(trial), found);
            }
        }
        _ => {
            let [kafka, trial] = [kafka, trial].map(|value| value.map_or("zero or empty".into(), Value::to_string));
            found.push((path.to_owned(), format!("Kafka {kafka}, Trial {trial}")));
        }
    }
}

/// Removes ever smaller runs of steps while `differs` holds, until no single step can be removed.
pub fn shrink(mut sequence: Sequence, differs: impl Fn(&Sequence) -> bool + Sync) -> Sequence {
    let mut size = sequence.steps().div_ceil(2);
    while size > 0 {
        let starts: Vec<usize> = (0..sequence.steps()).step_by(size).collect();
        let candidates = in_parallel(&starts, |start| {
            Some(sequence.without(*start..start + size)).filter(&differs)
        });
        match candidates.into_iter().flatten().next() {
            Some(smaller) => sequence = smaller,
            None => size /= 2,
        }
    }
    sequence
}

/// Maps `work` over the items in parallel. Sequences mostly wait, so there are more threads than cores.
///
/// # Panics
/// If no threads can be started.
pub fn in_parallel<T: Sync, R: Send>(all: &[T], work: impl Fn(&T) -> R + Sync + Send) -> Vec<R> {
    let pool = rayon::ThreadPoolBuilder::new()
        .num_threads(all.len().clamp(1, 48))
        .build();
    let pool = pool.expect("threads can be started");
    pool.install(|| all.par_iter().with_max_len(1).map(work).collect())
}

/// Coverage statistics for a set of exchanges.
#[derive(Default, Debug)]
pub struct Counters {
    pub exchanges: usize,
    /// The pairs of API and version that were sent.
    pub versions: BTreeSet<(String, i16)>,
    /// The pairs of API and error that were seen. An error is a code, or a word such as `closed`.
    pub errors: BTreeSet<(String, String)>,
    /// The number of exchanges with an accepted difference, by row of `docs/kafka.md`.
    pub accepted: BTreeMap<&'static str, usize>,
}

impl Counters {
    /// Counts the exchanges of a sequence, and its accepted differences.
    pub fn add(&mut self, observed: &[Observed], differences: &[Difference]) {
        for exchange in observed {
            self.exchanges += 1;
            self.versions.insert((exchange.api.clone(), exchange.version));
            let errors = std::cell::RefCell::new(&mut self.errors);
            walk("", &mut exchange.response.clone(), &|field, value| {
                if field.ends_with("error_code") || field.is_empty() && value.is_string() {
                    errors.borrow_mut().insert((exchange.api.clone(), value.to_string()));
                }
            });
        }
        let rows = differences.iter().filter_map(|of| Some((of.row?, of.exchange)));
        for (row, _) in rows.collect::<BTreeSet<_>>() {
            *self.accepted.entry(row).or_default() += 1;
        }
    }

    /// The advertised API versions that were never sent. The SASL APIs are left to `tests/kafka/logins`.
    pub fn missing(&self, advertised: &Versions) -> Vec<(String, i16)> {
        let all = advertised.iter().flat_map(|(key, (min, max))| {
            let api = ApiKey::try_from(*key).map_or_else(|_| key.to_string(), |api| format!("{api:?}"));
            let first = match ApiKey::try_from(*key) {
                Ok(api) if is_kafka_3_9(advertised) => first_with_record_batches(api),
                _ => 0,
            };
            (first.max(*min)..=*max).map(move |version| (api.clone(), version))
        });
        all.filter(|version| !version.0.starts_with("Sasl") && !self.versions.contains(version))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn fetch(response: Value, accepted: &[(&'static str, &'static str)]) -> Exchange {
        Exchange {
            api: "Fetch".into(),
            version: 12,
            step: 0,
            request: Value::Null,
            response,
            accepted: accepted.iter().map(|&(row, field)| (row, field.into())).collect(),
            is_last: false,
        }
    }

    #[test]
    fn a_difference_is_accepted_only_in_the_named_field_and_by_a_row_that_exists() {
        let kafka = [Observed::of(&fetch(json!({"error_code": 70, "session_id": 1}), &[]))];
        for (row, expected) in [("fetch-sessions", Some("fetch-sessions")), ("no-such-row", None)] {
            let found = differences(&kafka, &[fetch(json!({}), &[(row, "session_id")])]);
            let found: Vec<_> = found.iter().map(|of| (of.field.as_str(), of.row)).collect();
            assert_eq!(found, [("Fetch/error_code", None), ("Fetch/session_id", expected)]);
        }
    }

    #[test]
    fn a_missing_exchange_is_a_difference() {
        assert_eq!(differences(&[], &[fetch(json!({}), &[])]).len(), 1);
    }

    #[test]
    fn shrinking_keeps_only_the_steps_that_matter() {
        let full = Sequence::new(1);
        let needed = [full.seeds()[2], full.seeds()[11]];
        let shrunk = shrink(full, |of| needed.iter().all(|seed| of.seeds().contains(seed)));
        assert_eq!(shrunk.seeds(), needed);
    }
}
