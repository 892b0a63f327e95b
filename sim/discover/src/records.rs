//! The records that a draft's producers send.
//!
//! The values in guessed records are numbers, but ids become UUIDs if a crash mentions UUIDs.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use reports::encoding::{NotText, decode};
use reports::escape::terminal;
use serde_json::Value;
use sim_check::programs::names;
use sim_programs::programs::path_text;
use sim_scenario::scenario::{Envelopes, Keys, ProducerGroup, Template, samples};
use sim_scenario::toml_file::writer::{self, Written};

use super::error::{Error, failed};
use super::fields;
use super::ids::{IdPattern, UUID};

/// The maximum number of fields of the user's records that are tried, one at a time, as the only id.
const MAX_CANDIDATES: usize = 3;
/// The maximum number of fields in a guessed record.
const MAX_FIELDS: usize = 16;

#[derive(Clone, PartialEq)]
pub(super) enum Records {
    /// JSON objects with these fields, each of which holds the record's number.
    Guessed { fields: Vec<String>, has_uuids: bool },
    File {
        path: String,
        has_envelopes: bool,
        /// The candidate sets of fields to make unique, as (path, value in the first record). The first set is in use.
        choices: Vec<Vec<(String, Value)>>,
    },
}

impl Default for Records {
    fn default() -> Records {
        Records::Guessed {
            fields: vec!["id".to_owned()],
            has_uuids: false,
        }
    }
}

impl Records {
    pub fn read(file: &Path) -> Result<Records, Error> {
        let path = file.canonicalize().map_err(failed("read", file))?;
        let unusable = |why: String| Error::Records(terminal(&file.to_string_lossy()), why);
        // Read enough for UTF-16, which may need twice the bytes. A file truncated at this limit is still rejected as
        // too large.
        let limit = 4 * samples::MAX_BYTES as u64;
        let mut bytes = Vec::new();
        let read = File::open(&path).and_then(|file| file.take(limit).read_to_end(&mut bytes));
        read.map_err(failed("read", file))?;
        let text = decode(&bytes).map_err(|error| unusable(format!("{error}; {}", NotText::HINT)))?;
        samples::templates(&text, None).map_err(unusable)?;
        let (has_envelopes, values) = samples::contents(&text).map_err(unusable)?;
        Ok(Records::File {
            path: path_text(&path)?,
            has_envelopes,
            choices: id_choices(&values, &text),
        })
    }

    /// The paths of the fields that are unique to each record.
    pub fn ids(&self) -> Vec<&str> {
        match self {
            Records::Guessed { fields, .. } => fields.iter().map(String::as_str).collect(),
            Records::File { choices, .. } => choices.iter().take(1).flatten().map(|(path, _)| &**path).collect(),
        }
    }

    /// A copy that uses the next set of unique fields, or `None` if all have been tried.
    pub fn with_other_ids(&self) -> Option<Records> {
        let mut records = self.clone();
        match &mut records {
            Records::File { choices, .. } if choices.len() > 1 => choices.remove(0),
            _ => return None,
        };
        Some(records)
    }

    /// Adapts guessed records to the programs' error messages, and adds the `printed` fields of outputs that match no
    /// input.
    pub fn learn(&mut self, failures: &[&String], printed: Vec<String>) {
        let Records::Guessed { fields, has_uuids } = self else {
            return;
        };
        if !*has_uuids && failures.iter().any(|failure| failure.to_lowercase().contains("uuid")) {
            *has_uuids = true;
            return;
        }
        for field in failures
            .iter()
            .filter_map(|failure| missing_field(failure))
            .chain(printed)
        {
            if is_identifier(&field) && !fields.contains(&field) && fields.len() < MAX_FIELDS {
                fields.push(field);
            }
        }
    }

    /// The scenario table for a producer that sends these records.
    pub fn table(&self, mut producer: ProducerGroup) -> Written {
        producer.keys = Keys::Uniform { count: 10 }.into();
        match self {
            Records::Guessed { fields, has_uuids } => {
                let fields = Vec::from_iter(fields.iter().map(|field| {
                    if *has_uuids && field.to_lowercase().ends_with("id") {
                        format!("\"{field}\": \"{UUID}\"")
                    } else {
                        format!("\"{field}\": ${{id}}")
                    }
                }));
                producer.value = Some(template(&format!("{{{}}}", fields.join(", "))));
            }
            Records::File {
                path,
                has_envelopes,
                choices,
            } => {
                if *has_envelopes {
                    producer.keys = Keys::None.into();
                    producer.envelopes = Some(Envelopes::InFile);
                }
                producer.values_file = Some(path.clone());
                set_ids(&mut producer, choices.first().map_or(&[], Vec::as_slice));
            }
        }
        let mut table = producer.write(&[], Default::default());
        table.omit("tombstones");
        // Rewrite `value` so that its quotes need no escaping, which makes the JSON easier to edit.
        table.omit("value");
        table.put_some("value", producer.value.map(|value| writer::text(&value.to_string())));
        table.annotate(
            "value",
            "a guess: make it look like your records, or use `values_file` and `id_field`",
        );
        table
    }
}

fn set_ids(producer: &mut ProducerGroup, ids: &[(String, Value)]) {
    for (index, (field, value)) in ids.iter().enumerate() {
        let pattern = IdPattern::of(value.as_str().unwrap_or_default());
        if index == 0 {
            producer.id_field = Some(field.clone());
            producer.id_template = (pattern.template() != "${id}").then(|| template(&pattern.template()));
        } else {
            producer
                .other_ids
                .push((field.clone(), template(&pattern.distinctive(index).template())));
        }
    }
}

fn template(text: &str) -> Template {
    text.parse()
        .expect("shapes escape their text, and guessed fields are identifiers")
}

/// The candidate sets of id fields. The first has every id that differs between the samples. Each is then tried alone,
/// since one of them may have to refer to an existing row.
fn id_choices(records: &[Value], text: &str) -> Vec<Vec<(String, Value)>> {
    let column = |path: &str| {
        let values = records.iter();
        Vec::from_iter(values.filter_map(|record| path.split('.').try_fold(record, |value, step| value.get(step))))
    };
    let leaves = records.iter().take(1).flat_map(fields::leaves);
    let mut candidates = Vec::from_iter(leaves.map(|(path, value)| (path, value.clone())));
    candidates.retain(|(path, value)| {
        let distinct = BTreeSet::from_iter(column(path).into_iter().map(Value::to_string));
        (value.is_string() || value.is_number()) && distinct.len() == records.len()
    });
    // Prefer fields that are named like ids, then those that increase from record to record, then those that come
    // first.
    candidates.sort_by_key(|(path, _)| {
        let name = names::leaf(path);
        let numbers: Option<Vec<_>> = column(path).into_iter().map(Value::as_u64).collect();
        let is_counter = numbers.is_some_and(|numbers| numbers.is_sorted());
        let position = text.find(&format!("\"{name}\""));
        let name = name.to_lowercase();
        (
            name != "id",
            !name.ends_with("id"),
            !is_counter,
            path.split('.').count(),
            position,
        )
    });
    let ids = Vec::from_iter(candidates.iter().filter(|(path, _)| names::is_id(path)).cloned());
    let alone = candidates
        .into_iter()
        .take(MAX_CANDIDATES)
        .map(|candidate| vec![candidate]);
    (ids.len() > 1).then_some(ids).into_iter().chain(alone).collect()
}

fn is_identifier(name: &str) -> bool {
    !name.is_empty()
        && name
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || "_-".contains(letter))
}

/// Extracts the field name from an error such as `KeyError: 'order'` or `no value for binding parameter :order.`
fn missing_field(failure: &str) -> Option<String> {
    let last = failure.lines().skip(1).last()?;
    let quoted = last
        .split(['\'', '"', '`'])
        .skip(1)
        .step_by(2)
        .find(|name| is_identifier(name));
    let parameter = || {
        last.split(' ')
            .find_map(|word| word.trim_end_matches('.').strip_prefix(':'))
    };
    quoted.or_else(parameter).map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_field_is_read_from_the_last_line() {
        for (last, field) in [
            ("KeyError: 'order'", Some("order")),
            (
                "ProgrammingError: You did not supply a value for binding parameter :amount.",
                Some("amount"),
            ),
            ("Cannot invoke \"Node.asLong()\" because it is null", None),
        ] {
            assert_eq!(missing_field(&format!("exited with code 1\n{last}")).as_deref(), field);
        }
    }

    #[test]
    fn an_id_differs_in_every_sample() {
        for (text, expected) in [
            (
                r#"{"amount": 9, "order": 1, "user": {"id": 5}} {"amount": 3, "order": 2, "user": {"id": 5}}"#,
                "order, amount",
            ),
            (
                r#"[{"order": 1, "amount": 2}, {"order": 2, "amount": 3}]"#,
                "order, amount",
            ),
            (
                r#"{"eventId": "a", "order_id": "b"} {"eventId": "c", "order_id": "d"}"#,
                "eventId+order_id, eventId, order_id",
            ),
        ] {
            let choices = id_choices(&samples::contents(text).unwrap().1, text).into_iter();
            let choices = choices.map(|ids| Vec::from_iter(ids.into_iter().map(|(path, _)| path)).join("+"));
            assert_eq!(Vec::from_iter(choices).join(", "), expected);
        }
    }
}
