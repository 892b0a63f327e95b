//! What a run of a service says about its scenario.

use std::collections::BTreeSet;

use broker_core::protocol::Record;
use serde_json::Value;
use sim_check::id_of;
use sim_scenario::faults::valid_topic_name;
use sim_scenario::scenario::{Match, samples};

use super::draft::{Draft, Values, is_for_dead_letters};
use super::ids;
use super::runs::Run;

/// The most fields of a guessed record.
const MOST_FIELDS: usize = 16;

/// The draft with what a run of it has shown.
pub(super) fn refined(draft: &Draft, run: &Run) -> Draft {
    let Run {
        observation, client, ..
    } = run;
    let mut next = draft.clone();
    for refused in &observation.refused {
        next.hosts.serve(&refused.program, &refused.host, refused.port);
    }
    next.hosts.admit_clients(|program| run.output(program));
    next.lists_topics |= client.lists_topics;
    let topics =
        |partitions: &BTreeSet<(String, i32)>| BTreeSet::from_iter(partitions.iter().map(|(topic, _)| topic.clone()));
    let (reads, writes) = (topics(&client.reads), topics(&client.writes));
    let is_users = |topic: &&String| valid_topic_name(topic).is_ok();
    next.topics.extend(
        client
            .named
            .iter()
            .chain(&reads)
            .chain(&writes)
            .filter(is_users)
            .cloned(),
    );
    // What it both writes and reads is a retry topic or its own state.
    next.inputs.extend(
        reads
            .difference(&writes)
            .filter(|topic| is_users(topic) && !topic.contains("retry") && !is_internal(topic))
            .cloned(),
    );
    next.inputs.retain(|topic| !writes.contains(topic));
    // The service may need other settings for the topics that it creates, but a producer's topic has to be declared.
    next.topics
        .retain(|topic| !client.created.contains(topic) || next.inputs.contains(topic));
    next.outputs.extend(
        writes
            .difference(&reads)
            .filter(is_users)
            .filter(|topic| !is_internal(topic))
            .cloned(),
    );
    next.share_groups.extend(client.share_groups.iter().cloned());
    next.is_transactional |= !client.transactional_ids.is_empty();

    let records = |topic: &String| observation.records.get(topic).into_iter().flatten();
    let inputs = run.records(&draft.inputs);
    let outputs: Vec<&Record> = next
        .outputs
        .iter()
        .filter(|topic| !is_for_dead_letters(topic))
        .flat_map(records)
        .collect();
    next.matches = matching(&draft.values.id_fields(), &inputs, &outputs);
    if let Values::Guessed(fields) = &mut next.values
&& !inputs.is_empty()
// A missing dependency explains a failure better than a missing field does.
&& next.hosts == draft.hosts
    {
        let mut failures = client.early_exit.iter().flatten();
        if next.id_template.is_none() && failures.any(|failure| failure.to_lowercase().contains("uuid")) {
            next.id_template = Some(ids::UUID.to_owned());
            return next;
        }
        let failure = client
            .early_exit
            .iter()
            .flatten()
            .filter_map(|failure| missing_field(failure));
        // A field that it found missing may show in its output as null or 0.
        let printed = outputs
            .first()
            .filter(|_| next.matches.is_none())
            .and_then(|record| json(record));
        let printed = printed
            .iter()
            .filter_map(Value::as_object)
            .flat_map(|object| object.keys().cloned());
        for field in failure.chain(printed).filter(|field| is_identifier(field)) {
            if !fields.contains(&field) && fields.len() < MOST_FIELDS {
                fields.push(field);
            }
        }
    }
    next
}

/// Whether a stream processor keeps its own data in the topic, as in `app-counts-changelog` or `repartition__app`.
fn is_internal(topic: &str) -> bool {
    ["changelog", "repartition"]
        .iter()
        .any(|word| topic.ends_with(&format!("-{word}")) || topic.starts_with(&format!("{word}__")))
}

fn is_identifier(name: &str) -> bool {
    !name.is_empty()
        && name
            .chars()
            .all(|letter| letter.is_ascii_alphanumeric() || "_-".contains(letter))
}

/// The name in an error such as `KeyError: 'order'` or `no value for binding parameter :order.`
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

fn json(record: &Record) -> Option<Value> {
    serde_json::from_slice(record.value.as_deref()?).ok()
}

/// The paths of the strings and numbers in a value.
fn leaves(value: &Value) -> Vec<Vec<String>> {
    match value {
        Value::Object(fields) => Vec::from_iter(
            fields
                .iter()
                .filter(|(name, _)| !name.is_empty() && !name.contains('.'))
                .flat_map(|(name, field)| {
                    leaves(field)
                        .into_iter()
                        .map(move |path| [vec![name.clone()], path].concat())
                }),
        ),
        Value::String(_) | Value::Number(_) => vec![Vec::new()],
        _ => Vec::new(),
    }
}

/// Where the inputs have an id, and where each output has one of those. The same place in both is preferred.
fn matching(id_fields: &[Match], inputs: &[&Record], outputs: &[&Record]) -> Option<(Match, Match)> {
    let first = outputs.first()?;
    let fields = json(first)
        .iter()
        .flat_map(leaves)
        .filter(|path| !path.is_empty())
        .map(Match::Json)
        .collect::<Vec<_>>();
    let headers = first
        .headers
        .iter()
        .map(|header| Match::Header(String::from_utf8_lossy(&header.key).into_owned()));
    let places: Vec<Match> = fields
        .into_iter()
        .chain(headers)
        .chain([Match::Key, Match::Value])
        .collect();
    let is_shared = |(input, output): &(&Match, &Match)| {
        let known: BTreeSet<_> = inputs.iter().filter_map(|record| id_of(input, record)).collect();
        let found: BTreeSet<_> = outputs
            .iter()
            .filter_map(|record| id_of(output, record))
            .filter(|id| known.contains(id))
            .collect();
        found.len() * 10 >= outputs.len() * 9
    };
    let pairs = id_fields
        .iter()
        .flat_map(|input| places.iter().map(move |output| (input, output)));
    let shared = pairs
        .filter(is_shared)
        .enumerate()
        .min_by_key(|(index, (input, output))| (input != output, *index));
    shared.map(|(_, (input, output))| (input.clone(), output.clone()))
}

/// The fields that could be the id of sample records, the likeliest first.
pub(super) fn id_candidates(text: &str) -> Vec<String> {
    let records = Vec::from_iter(samples::records(text).into_iter().flatten().map(|sample| sample.json));
    let mut paths = records.first().map(leaves).unwrap_or_default();
    paths.retain(|path| {
        let values = records
            .iter()
            .filter_map(|record| path.iter().try_fold(record, |value, step| value.get(step)));
        !path.is_empty() && values.map(Value::to_string).collect::<BTreeSet<_>>().len() == records.len()
    });
    // Ids are named so, or grow from record to record, or are written first.
    paths.sort_by_key(|path| {
        let name = path.last().map(|name| name.to_lowercase()).unwrap_or_default();
        let numbers = records
            .iter()
            .map(|record| path.iter().try_fold(record, |value, step| value.get(step))?.as_u64());
        let is_counter = numbers
            .collect::<Option<Vec<_>>>()
            .is_some_and(|numbers| numbers.is_sorted());
        let position = path.last().and_then(|name| text.find(&format!("\"{name}\"")));
        (name != "id", !name.ends_with("id"), !is_counter, path.len(), position)
    });
    paths.iter().map(|path| path.join(".")).collect()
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
        let samples = "{\"amount\": 9, \"kind\": \"a\", \"order\": 1, \"user\": {\"id\": 5}}\n\
                       {\"amount\": 3, \"kind\": \"a\", \"order\": 2, \"user\": {\"id\": 5}}";
        assert_eq!(id_candidates(samples), ["order", "amount"]);
        let counters = r#"[{"order": 1, "amount": 2}, {"order": 2, "amount": 3}]"#;
        assert_eq!(id_candidates(counters), ["order", "amount"]);
    }
}
