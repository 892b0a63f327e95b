//! Builds a scenario from the settings of brokers, topics and clients, for `trial init --from`.
//!
//! Only user names and the values of modelled settings are copied, and no message quotes a line, so secrets stay in
//! their files.
//!
//! The stages of an import:
//! - `folders` selects the files of a folder.
//! - `formats` turns them into settings under Kafka's names, using `compose` for Compose and `describe` for the output
//!   of Kafka's tools.
//! - `library` decides which library each client runs, and `file` which settings are kept.
//! - `cluster` counts the nodes, and `placement` finds their ids and zones.
//! - `security` chooses a listener, and `version` a Kafka release.
//! - `assumptions` lists what no file says, `risks` what no trial can show, and `origins` where each value came from.
//! - `text` writes the scenario.
//! - [`patch`] goes the other way, from a drill's cures to changes in the files.
//! - [`compose`] is public for `sim-discover`, which reads the other services of Compose files.
#![forbid(unsafe_code)]

mod assumptions;
mod cluster;
pub mod compose;
mod describe;
mod file;
mod folders;
mod formats;
mod keda;
mod library;
mod listeners;
mod logged;
mod message;
mod origins;
mod owner;
pub mod patch;
mod placeholders;
mod placement;
mod properties;
mod quorum;
mod release;
mod replicas;
mod risks;
mod security;
mod source;
mod spring;
mod stack;
mod storage;
mod strimzi;
mod summary;
mod syntax;
mod terraform;
mod text;
mod unread;
mod variables;
mod version;
mod yaml;
mod zookeeper;

#[cfg(test)]
mod tests;

use core::mem::take;
use std::collections::BTreeSet;

use cluster::Cluster;
use file::File;
use placement::Placement;
use reports::encoding::{NotText, decode};
use reports::numbers::size;
use sim_scenario::scenario::described::Imported;
use sim_scenario::scenario::lint::autoscaler_warnings;
use sim_scenario::scenario::notes::notes;
use sim_scenario::scenario::parse::{Parsed, parse};
use sim_scenario::toml_file::MAX_FILE_BYTES;
use sim_scenario::toml_file::error::{Problem, ScenarioError};
use text::Text;

pub use folders::EXTENSIONS;
pub use message::Message;
pub use source::{Options, Source, folder, normal};
pub use stack::Stack;

/// The maximum size of an imported scenario. It leaves room for edits, and for the cures that a drill adds to a copy.
const MAX_BYTES: usize = MAX_FILE_BYTES as usize / 2;

/// An imported scenario, with a report on how it was built.
#[derive(Clone, Debug)]
pub struct Import {
    /// The text of a valid scenario file.
    pub scenario: String,
    /// Lines that say how each file was read, what was ignored, and what was assumed.
    pub summary: Vec<String>,
    /// The ways in which the scenario may differ from the real cluster, and settings that Kafka would reject.
    pub warnings: Vec<Message>,
}

/// Builds a scenario from `sources`. `folder` is the directory that their paths are relative to, as seen from the
/// scenario's folder.
pub fn import(sources: &[Source], folder: &str, options: Options<'_>) -> Result<Import, Vec<Message>> {
    let mut found = formats::read(sources, options)?;
    let mut files = Vec::new();
    for settings in &found.settings {
        files.extend(
            settings
                .kinds
                .iter()
                .map(|kind| File::new(settings, *kind, options.client)),
        );
    }
    let errors = distinct(files.iter().flat_map(|file| &file.errors));
    if !errors.is_empty() {
        return Err(errors);
    }
    let mut cluster = Cluster::of(&mut files, found.has_zookeeper);
    replicas::limit_topics(cluster.brokers, &mut files);
    let placement = Placement::of(&mut cluster, &mut files, &mut found);
    quorum::warn(&files, &mut found);
    let security = security::read(&mut files, &mut found);
    security::warn_of_authorizer(&files, &mut found);
    let version = version::choose(&mut found);
    let mut summary = take(&mut found.notes);
    summary.extend(summary::lines(&files));
    let mut warnings = distinct(found.left_out.iter().chain(summary::left_out(&files)));
    if !cluster.has_evidence && security.is_none() && !files.iter().any(File::contributes) {
        let paths = Vec::from_iter(sources.iter().map(|source| source.path.as_str())).join(", ");
        let lines = summary
            .iter()
            .map(|line| line.trim())
            .chain(["`trial init` alone writes a starter scenario"]);
        warnings.push(Message::new(
            paths,
            "nothing here would be kept in a scenario",
            Vec::from_iter(lines).join("; "),
        ));
        return Err(warnings);
    }
    let (key, voters) = cluster.voters;
    summary.push(format!("nodes: `brokers = {}`, `{key} = {voters}`", cluster.brokers));
    let assumed = [
        assumptions::of(
            version,
            &cluster,
            &placement,
            &files,
            options.client,
            found.shows_brokers,
        ),
        take(&mut found.assumed),
    ]
    .concat();
    summary.extend(assumed.iter().map(|sentence| format!("assumed: {sentence}")));
    let mut text = Text::new(options.client, found.shows_brokers, &warnings, &assumed);
    text.deployment(version, &cluster, &placement, security.as_ref(), &mut files);
    let mut described = take(&mut found.described);
    described.origins = take(&mut text.origins);
    if !found.editable.is_empty() {
        let imported = described.imported.insert(Imported::default());
        imported.folder = folder.to_owned();
        imported.files = take(&mut found.editable);
        imported.profiles = options.profiles.to_vec();
    }
    described.not_checked.extend(not_checked(&warnings));
    described.risks.extend(risks::of_nodes(&cluster, &files));
    described.not_checked.extend(listeners::uneven(&files));
    warnings.append(&mut found.misread);
    warnings.extend(distinct(files.iter().flat_map(|file| &file.contradictions)));

    let message = |problem| located(&text, problem);
    let mut parsed = load(&text)?;
    // The summary already lists the assumptions.
    parsed.scenario.assumed.clear();
    let notes = notes(&parsed.scenario, &parsed.marks).into_iter();
    warnings.extend(
        notes
            .filter(|note| note.level.is_warning())
            .map(|note| message(note.problem)),
    );
    warnings.extend(
        autoscaler_warnings(&parsed.scenario, &parsed.marks)
            .into_iter()
            .map(message),
    );
    if cluster.is_counted {
        warnings.extend(replicas::warnings(&parsed.scenario, &files));
    }
    if let Some(warning) = version::uncapped_min_isr(&parsed.scenario, &found) {
        described.not_checked.push(warning.text.clone());
        warnings.push(warning);
    }
    warnings.append(&mut found.degraded);
    described.disks = placement.disks(&parsed.scenario.cluster.initial_ids());
    summary.extend(storage::note(&described.disks));
    summary.extend(described.backlog().map(|sentence| format!("lag: {sentence}")));
    text.described(&described);
    if let Some(start) = text.toml.find(char::REPLACEMENT_CHARACTER) {
        let malformed = sources
            .iter()
            .find_map(|source| Some((&*source.path, decode(&source.bytes).err()?)));
        let (location, cause) = match malformed {
            Some((path, cause)) => (path, cause.to_string()),
            None => (text.location(&(start..start)), "it is not valid UTF-8".to_owned()),
        };
        let message = format!("a name or a value cannot be copied: {cause}");
        return Err(vec![Message::new(location, message, NotText::HINT)]);
    }
    load(&text)?;
    Ok(Import {
        scenario: text.toml,
        summary,
        warnings,
    })
}

/// Parses the scenario as the other subcommands will. Errors point to locations in the user's files.
fn load(text: &Text) -> Result<Parsed, Vec<Message>> {
    if text.toml.len() > MAX_BYTES {
        let problem = format!(
            "the scenario would have {}, and an import writes at most {}",
            size(text.toml.len() as u64),
            size(MAX_BYTES as u64)
        );
        let hint = "describe a part of the cluster at a time, with `kafka-topics --topic REGEX` and \
                    `kafka-consumer-groups --group NAME`";
        return Err(vec![Message::new("", problem, hint)]);
    }
    parse("scenario", "scenario.toml", &text.toml).map_err(|error| match error {
        ScenarioError::Invalid { problems, .. } => problems.into_iter().map(|problem| located(text, problem)).collect(),
        error => unreachable!("no file is opened: {error}"),
    })
}

fn located(text: &Text, problem: Problem) -> Message {
    let hint = problem.hint.unwrap_or_default();
    Message::new(text.location(&problem.span), problem.message, hint)
}

/// One sentence for each omission that could change a result. Identical omissions on several nodes are reported once.
fn not_checked(left_out: &[Message]) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let mut sentences = Vec::new();
    for Message { location, text, .. } in left_out.iter().filter(|message| !message.is_harmless) {
        if seen.insert(text) {
            let subject = if text.starts_with("left out") {
                "the import "
            } else {
                ""
            };
            let suffix = if text.contains(location.as_str()) {
                String::new()
            } else {
                format!(" ({location})")
            };
            sentences.push(format!("{subject}{text}{suffix}"));
        }
    }
    sentences
}

/// Removes duplicate messages, which arise when a producer and a consumer share a file.
pub fn distinct<'a>(messages: impl Iterator<Item = &'a Message>) -> Vec<Message> {
    let mut seen = BTreeSet::new();
    messages
        .filter(|message| seen.insert((&message.location, &message.text)))
        .cloned()
        .collect()
}
