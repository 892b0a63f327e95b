//! Summarises what happened to the settings of each file.

use std::collections::{BTreeMap, BTreeSet};

use sim_scenario::scenario::described::Provenance;
use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::libraries::title;

use crate::file::File;
use crate::message::Message;
use crate::source::ConfiguredBy;

/// The lines of the summary. A running cluster's brokers and topics repeat the same settings, so their lines are
/// merged.
pub(crate) fn lines(files: &[File]) -> Vec<String> {
    let mut ignored: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (reason, names) in files
        .iter()
        .filter(|file| is_described(file))
        .flat_map(|file| &file.ignored)
    {
        ignored
            .entry(reason)
            .or_default()
            .extend(names.iter().map(String::as_str));
    }
    let shared = ignored
        .into_iter()
        .map(|(reason, names)| format!("  ignored {}: {reason}", Vec::from_iter(names).join(", ")));
    shared
        .chain(files.iter().filter(|file| !is_described(file)).flat_map(of_file))
        .collect()
}

/// The warnings about settings that were left out, deduplicated for a running cluster.
pub(crate) fn left_out(files: &[File]) -> Vec<&Message> {
    let mut seen = BTreeSet::new();
    let mut messages = Vec::new();
    for file in files {
        messages.extend(
            file.left_out
                .iter()
                .filter(|message| !is_described(file) || seen.insert(&message.text)),
        );
    }
    messages
}

fn is_described(file: &File) -> bool {
    file.configured_by == ConfiguredBy::Cluster
}

fn of_file(file: &File) -> Vec<String> {
    let owner = match (file.kind, file.client) {
        (Kind::Broker, _) => match file.size.instances {
            Some(0) => "the settings of nodes".to_owned(),
            None | Some(1) => "a node".to_owned(),
            Some(count) => format!("{count} nodes"),
        },
        (Kind::Topic, _) => "a topic".to_owned(),
        (kind, library) => {
            let article = if title(library).starts_with('a') { "an" } else { "a" };
            format!("{article} {} {}", title(library), kind.name())
        }
    };
    let is_stated = |name: &str| {
        file.properties
            .iter()
            .any(|property| property.name == name && property.line.is_some())
    };
    let (stated, defaults): (Vec<&str>, Vec<&str>) = file
        .kept
        .iter()
        .filter(|kept| kept.how != Provenance::Translated || is_stated(&kept.name))
        .map(|kept| kept.name.as_str())
        .partition(|name| is_stated(name));
    let kept = stated.len() + file.carried_over.values().map(Vec::len).sum::<usize>();
    let all = file
        .properties
        .iter()
        .filter(|property| property.line.is_some())
        .count();
    let mut lines = vec![format!("{}: {owner}; kept {kept} of {all} settings", file.path)];
    if !defaults.is_empty() {
        lines.push(format!(
            "  applied the defaults of its image or framework: {}",
            defaults.join(", ")
        ));
    }
    for (key, names) in &file.carried_over {
        lines.push(format!("  carried {} over to `{key}`", names.join(", ")));
    }
    for (reason, names) in &file.ignored {
        lines.push(format!("  ignored {}: {reason}", names.join(", ")));
    }
    lines
}
