//! `kafka-log-dirs --describe`: two lines of progress, and JSON with the size of each replica.
//!
//! The tool does not print how large a volume is.

use std::collections::BTreeSet;

use serde_json::Value;

use super::description::Description;
use super::line::{Line, QUERYING, RECAPTURE_HINT};
use crate::message::{Message, some_of};
use crate::source::Found;

const RECEIVED: &str = "Received log directory information";

pub(super) fn is_output(line: Line<'_>) -> bool {
    is_progress(line) || line.text.starts_with(['{', '"']) && line.text.contains("\"logDirs\"")
}

fn is_progress(line: Line<'_>) -> bool {
    line.text.starts_with(QUERYING) || line.text.starts_with(RECEIVED)
}

pub(super) fn read<'a>(
    lines: impl Iterator<Item = Line<'a>>,
    description: &mut Description<'a>,
    found: &mut Found,
) -> Result<(), Message> {
    let lines = Vec::from_iter(lines.skip_while(|line| !is_output(*line) && !line.text.starts_with('{')));
    if !lines.iter().any(|line| is_output(*line)) {
        return Ok(());
    }
    // The progress line whose JSON has not been read yet.
    let mut pending = None;
    let mut index = 0;
    while let Some(&line) = lines.get(index) {
        if !line.text.starts_with('{') {
            pending = pending.or(is_output(line).then_some(line));
            index += 1;
            continue;
        }
        // A formatter may have spread the JSON over many lines.
        let rest = Vec::from_iter(lines[index..].iter().map(|line| line.text)).join("\n");
        let mut values = serde_json::Deserializer::from_str(&rest).into_iter::<Value>();
        let document = values.next().and_then(Result::ok).ok_or_else(|| line.truncated())?;
        add(&document, line, description, found)?;
        index += rest[..values.byte_offset()].lines().count();
        pending = None;
    }
    match pending {
        Some(line) => Err(line.message("the output of `kafka-log-dirs` lacks its JSON", RECAPTURE_HINT)),
        None => Ok(()),
    }
}

fn add<'a>(
    document: &Value,
    line: Line<'a>,
    description: &mut Description<'a>,
    found: &mut Found,
) -> Result<(), Message> {
    let invalid = || line.message("this is not the JSON of `kafka-log-dirs --describe`", RECAPTURE_HINT);
    let mut unknown = BTreeSet::new();
    let mut is_partial = false;
    for broker in document["brokers"].as_array().ok_or_else(invalid)? {
        let id = line.number("a broker's id", &broker["broker"].to_string())?;
        let mut replicas = BTreeSet::new();
        let mut used = 0u64;
        let mut is_offline = false;
        for directory in broker["logDirs"].as_array().ok_or_else(invalid)? {
            is_offline |= !directory["error"].is_null();
            for replica in directory["partitions"].as_array().ok_or_else(invalid)? {
                let name = replica["partition"].as_str().and_then(|name| name.rsplit_once('-'));
                let (topic, partition) = name.ok_or_else(invalid)?;
                let partition = partition.parse::<usize>().map_err(|_| invalid())?;
                replicas.insert((topic, partition));
                let size = replica["size"].as_u64().ok_or_else(invalid)?;
                let sum = used.checked_add(size);
                used = sum.filter(|sum| i64::try_from(*sum).is_ok()).ok_or_else(invalid)?;
                if let Some(known) = description.topics.get_mut(topic) {
                    let largest = known.sizes.entry(partition).or_default();
                    *largest = size.max(*largest);
                } else if !topic.starts_with("__") {
                    unknown.insert(topic);
                }
            }
        }
        for (&name, topic) in &description.topics {
            let mut partitions = topic.state.iter().enumerate();
            is_partial |= !is_offline
                && partitions.any(|(index, state)| state.isr.contains(&id) && !replicas.contains(&(name, index)));
        }
        let storage = &mut description.broker(id, line).storage;
        storage.used = storage.used.max(Some(used));
        storage.is_offline |= is_offline;
    }
    if is_partial {
        let hint = "the disks are fuller than it shows; run the tool without `--topic-list`";
        found
            .left_out
            .push(line.message("the output of `kafka-log-dirs` lacks some replicas", hint));
    }
    if description.has_replicas()
        && let Some(names) = some_of(&Vec::from_iter(unknown))
    {
        let text = format!("the output of `kafka-topics` lacks {names}");
        found
            .left_out
            .push(line.message(text, "it may be truncated; give that of all topics"));
    }
    Ok(())
}
