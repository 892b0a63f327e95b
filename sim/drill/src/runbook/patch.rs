//! Builds a patch that applies the cures to the user's files, so that the next deployment does not bring the weaknesses
//! back.

use std::path::{Component, Path, PathBuf};
use std::{fs, io, path};

use reports::escape::{markdown, markdown_code, shell_word};
use sim_import::normal;
use sim_import::patch::{self, DesiredValue, Files, PARTITIONS, Patch, REPLICAS};
use sim_scenario::toml_file::kafka_keys::Kind;

use super::changes::{Changes, Owner};
use super::text::{abridged, fenced, names, paragraph};
use super::{FOLDER, OPTIONAL_PATCH_FILE, PATCH_FILE};
use crate::layout::OFFSETS;
use crate::origins::default_key;
use crate::results::{Imported, Results};

/// The maximum number of patch lines shown on the page.
const INLINE_LINES: usize = 80;

/// The Markdown blocks that describe one patch, and the patch file unless it is empty.
#[derive(Default)]
pub(super) struct Section {
    pub blocks: Vec<String>,
    pub file: Option<(String, String)>,
}

/// The sections for the required and for the optional changes. `out` is the folder of the runbook.
pub(super) fn sections(results: &Results, changes: [&Changes; 2], out: &Path) -> [Section; 2] {
    let Some(imported) = &results.present.imported else {
        return Default::default();
    };
    let scenario = Path::new(&results.file).parent().unwrap_or(Path::new(""));
    let folder = absolute(&scenario.join(&imported.folder));
    let read = |path: &Path| -> io::Result<Vec<u8>> { fs::read(folder.join(path)) };
    let mut files = match Files::open(&imported.files, &imported.profiles, &read) {
        Ok(files) => files,
        Err(error) => {
            let text = format!(
                "There is no patch, because of {}: {}. Import your files again.",
                markdown(&error.location),
                markdown(&error.text)
            );
            let blocks = vec![paragraph(&text)];
            return [Section { blocks, file: None }, Section::default()];
        }
    };
    [(changes[0], PATCH_FILE), (changes[1], OPTIONAL_PATCH_FILE)].map(|(changes, name)| {
        let (wanted, mut lacking) = requested(changes, imported);
        let values = Vec::from_iter(wanted.iter().map(|(wanted, _)| wanted.clone()));
        let (patch, missing) = files.change(&values, results.present.brokers.len());
        for (DesiredValue { name, value, .. }, owner) in missing.into_iter().map(|index| &wanted[index]) {
            lacking.push(format!("{} on {owner}", markdown_code(&format!("{name}={value}"))));
        }
        let mut section = section(&patch, name, &folder, &absolute(out), results);
        if !lacking.is_empty() {
            let lead = if section.file.is_some() {
                "**The patch lacks**"
            } else {
                "**No patch has**"
            };
            let text = format!(
                "{lead} {}. That is no setting in your files, or a patch cannot change it safely, or it needs something \
                 else in this list. Change it wherever you deploy it from.",
                abridged(lacking)
            );
            // Insert the note before the last block, which is the command.
            section.blocks.insert(section.blocks.len().saturating_sub(1), paragraph(&text));
        }
        section
    })
}

fn section(patch: &Patch, name: &str, folder: &Path, out: &Path, results: &Results) -> Section {
    let paths = Vec::from_iter(patch.paths().map(|path| normal(&folder.join(path))));
    let Some(first) = paths.first() else {
        return Section::default();
    };
    // `git apply` rejects paths outside its directory, so find one that contains them all.
    let mut bases = [folder].into_iter().chain(first.ancestors().skip(1));
    let base = bases
        .find(|base| paths.iter().all(|path| path.starts_with(base)))
        .unwrap_or(folder);
    let within = |path: &Path| relative_path(base, &normal(&folder.join(path)));
    let text = patch.text(within);
    let changed = Vec::from_iter(patch.paths().map(within));

    let order = if name == PATCH_FILE {
        "The steps change the running cluster. Without this patch, your next deployment would bring the weaknesses back. \
         Do not deploy it before the steps that add replicas: it moves none, and a higher `min.insync.replicas` stops a \
         topic that lacks them."
    } else {
        "Apply this patch after the first, if you take these steps."
    };
    let mut blocks = vec![paragraph(&format!(
        "{order} It changes {}:",
        names(changed.iter().map(String::as_str))
    ))];
    if text.lines().count() <= INLINE_LINES {
        blocks.push(fenced("diff", &text.replace('\r', "")));
    }
    if results.present.is_ephemeral {
        blocks.push(paragraph(
            "**The brokers' storage is ephemeral,** so a deployment that replaces them deletes their logs.",
        ));
    }
    let flag = if patch.lacks_context {
        blocks.push(paragraph(
            "The flag is needed because the patch leaves out a neighbouring line that may hold a secret.",
        ));
        " --unidiff-zero"
    } else {
        ""
    };
    let command = format!(
        "git -C {} apply{flag} \"$PWD/{FOLDER}/{name}\"",
        shell_word(&relative_path(out, base))
    );
    blocks.push(fenced("sh", &command));
    Section {
        blocks,
        file: Some((name.to_owned(), text)),
    }
}

/// Returns the values that the files should have, each with its owner's display name, and descriptions of the changes
/// that a patch cannot express.
fn requested(changes: &Changes, imported: &Imported) -> (Vec<(DesiredValue, String)>, Vec<String>) {
    let mut values = Vec::new();
    let mut others = Vec::from_iter(changes.provisions.keys().map(|change| markdown(change)));
    for (service, change) in &changes.programs {
        others.push(format!("{} for {}", markdown_code(change), markdown_code(service)));
    }
    for (topic, placement) in changes
        .placements
        .iter()
        .filter(|(_, placement)| placement.factor != placement.from_factor)
    {
        values.push((Owner::Topic(topic.clone()), REPLICAS, placement.factor.to_string()));
    }
    for (owner, settings) in &changes.settings {
        let changed = settings.iter().filter(|(_, change)| change.from != change.to);
        values.extend(changed.map(|(name, change)| (owner.clone(), name.as_str(), change.to.clone())));
    }
    let has_default = |key: &str, value: &str| {
        let defaults = changes.settings.get(&Owner::Nodes);
        defaults
            .and_then(|settings| settings.get(key))
            .is_some_and(|change| change.to == value)
    };
    let mut requested = Vec::new();
    for (owner, mut name, value) in values {
        let mut is_inherited = false;
        let target = match &owner {
            Owner::Nodes => Some(patch::Owner::Nodes),
            Owner::Topic(topic) => match default_key(topic, name) {
                // Internal topics are not declared in any file, so patch the broker settings that create them.
                Some(key) if topic.starts_with("__") && (topic != OFFSETS || name == REPLICAS) => {
                    name = key;
                    Some(patch::Owner::Nodes)
                }
                key => {
                    is_inherited = key.is_some_and(|key| has_default(key, &value));
                    Some(patch::Owner::Topic(topic.clone()))
                }
            },
            Owner::Partitions(topic) => {
                name = PARTITIONS;
                Some(patch::Owner::Topic(topic.clone()))
            }
            Owner::Client(service) => {
                let of = |kind, title: Option<&String>| title.map(|title| patch::Owner::Client(kind, title.clone()));
                of(Kind::Producer, imported.producers.get(service))
                    .or(of(Kind::Consumer, imported.consumers.get(service)))
            }
            // Feature levels are stored in the cluster's metadata, not in a file.
            Owner::Features => continue,
            Owner::Quota { .. } | Owner::Broker(_) => None,
        };
        let Some(target) = target else {
            others.push(format!(
                "{} on {}",
                markdown_code(&format!("{name}={value}")),
                owner.title()
            ));
            continue;
        };
        let one = DesiredValue {
            owner: target,
            name: name.to_owned(),
            value,
            is_inherited,
        };
        requested.push((one, owner.title()));
    }
    (requested, others)
}

fn absolute(path: &Path) -> PathBuf {
    let path = Path::new(".").join(path);
    path.canonicalize().or_else(|_| path::absolute(&path)).unwrap_or(path)
}

/// The relative path from one absolute path to another.
fn relative_path(from: &Path, to: &Path) -> String {
    let shared = from
        .components()
        .zip(to.components())
        .take_while(|(one, other)| one == other)
        .count();
    let up = from.components().skip(shared).map(|_| Component::ParentDir);
    let parts = up.chain(to.components().skip(shared));
    match Vec::from_iter(parts.map(|part| part.as_os_str().to_string_lossy())).join("/") {
        relative_path if relative_path.is_empty() => ".".to_owned(),
        relative_path => relative_path,
    }
}
