//! Proposes text edits that might give a setting its desired value, best first. Most are wrong, so the caller verifies
//! each.

use core::ops::Range;
use std::path::{Path, PathBuf};

use sim_scenario::toml_file::kafka_keys::Kind;

use super::diff::is_showable;
use super::yaml::{self, Entry};
use super::{DesiredValue, Owner, PARTITIONS, REPLICAS, Texts};
use crate::source::{Home, Settings, normal, stem};
use crate::yaml::Node;
use crate::{spring, syntax, variables};

/// The maximum number of occurrences of a setting's name that are tried.
const MAX_MATCHES: usize = 64;

pub(super) struct Edit {
    pub path: PathBuf,
    range: Range<usize>,
    text: String,
}

impl Edit {
    fn new(path: &Path, range: Range<usize>, text: impl Into<String>) -> Edit {
        Edit {
            path: path.to_owned(),
            range,
            text: text.into(),
        }
    }

    /// The file's text after this edit. `None` if a patch would have to show a line that may hold a secret.
    pub fn applied(&self, texts: &Texts) -> Option<String> {
        let old = texts.get(&self.path)?;
        let start = line_start(old, self.range.start);
        let adds_lines = self.range == (start..start) && self.text.ends_with('\n');
        if !adds_lines && !is_showable(&old[start..line_end(old, self.range.end)]) {
            return None;
        }
        let newline = if old.contains("\r\n") { "\r\n" } else { "\n" };
        let mut new = old.clone();
        new.replace_range(self.range.clone(), &self.text.replace('\n', newline));
        Some(new)
    }
}

pub(super) fn candidates(settings: &Settings, desired: &DesiredValue, texts: &Texts) -> Vec<Edit> {
    let mut edits = Vec::new();
    let found = stated_values(settings, &desired.name, texts);
    // A value that comes from a variable is changed where the variable is set, unless something else uses it too.
    for (path, range) in &found {
        let token = &texts[*path][range.clone()];
        let Some(placeholder) = token.strip_prefix('$').map(|rest| rest.trim_start_matches(['$', '{'])) else {
            edits.push(Edit::new(path, range.clone(), &desired.value));
            continue;
        };
        let (name, default) = placeholder
            .trim_end_matches('}')
            .split_once(':')
            .unwrap_or((placeholder.trim_end_matches('}'), ""));
        let own_uses = found
            .iter()
            .map(|(path, range)| uses(name, &texts[*path][range.clone()]));
        if own_uses.sum::<usize>() >= texts.values().map(|text| uses(name, text)).sum() {
            let definitions = values_after(&key_endings(name), texts).into_iter();
            // Skip the default in `${NAME:1}`, which looks like a definition of `NAME`.
            let definitions = definitions.filter(|(other, value)| other != path || !range.contains(&value.start));
            let literals = definitions.filter(|(path, range)| !texts[*path][range.clone()].contains(['$', '-']));
            edits.extend(literals.map(|(path, range)| Edit::new(path, range, &desired.value)));
        }
        // Do not edit a placeholder's default for a client: its settings must be consistent, and its deployment may set
        // the variable in a file that was not read.
        if !default.is_empty() && token.ends_with('}') && !matches!(desired.owner, Owner::Client(..)) {
            let length = default.trim_start_matches('-').len();
            edits.push(Edit::new(path, range.end - 1 - length..range.end - 1, &desired.value));
        }
        edits.push(Edit::new(path, range.clone(), &desired.value));
    }
    edits.extend(additions(settings, desired, texts).unwrap_or_default());
    edits
}

/// Counts the occurrences of `$NAME` and `${NAME` in `text`.
fn uses(name: &str, text: &str) -> usize {
    let after_signs = text.split('$').skip(1);
    let rests = after_signs.filter_map(|rest| rest.trim_start_matches('{').strip_prefix(name));
    rests
        .filter(|rest| !rest.starts_with(|letter: char| letter.is_alphanumeric() || letter == '_'))
        .count()
}

/// The text ranges that may hold the setting's current value, nearest to its origin first.
fn stated_values<'a>(settings: &Settings, name: &str, texts: &'a Texts) -> Vec<(&'a Path, Range<usize>)> {
    let property = settings.properties.iter().rfind(|property| property.name == name);
    // An entry of `KAFKA_CREATE_TOPICS` is `NAME:PARTITIONS:REPLICAS`.
    let entry = format!("{}:{}", settings.name, settings.size.partitions.unwrap_or(1));
    let keys = match (name, property) {
        (REPLICAS, _) if matches!(settings.home, Some(Home::Resource(..))) => vec!["replicas"],
        (REPLICAS, _) => vec!["--replication-factor", "--replicas", "-r", &entry],
        (PARTITIONS, _) => vec!["partitions", "--partitions", "-p", &settings.name],
        (_, Some(property)) if !spring::has_new_key(property) => key_endings(&property.written),
        _ => Vec::new(),
    };
    let origin = match (
        property.and_then(|property| Some((&*property.path, property.line?))),
        &settings.home,
    ) {
        (None, Some(Home::Resource(node, _))) => Some((node.path(), node.position().0)),
        (origin, _) => origin,
    };
    let starts = Vec::from_iter(texts.iter().map(|(path, text)| {
        let start = match origin {
            Some((file, line)) => (normal(Path::new(file)) == *path)
                .then(|| yaml::offset(text, (line, 0)))
                .flatten(),
            None => text.find(&settings.name),
        };
        (path.as_path(), start)
    }));
    let mut found = values_after(&keys, texts);
    found.sort_by_key(|(path, range)| {
        let start = starts.iter().find_map(|(other, start)| start.filter(|_| other == path));
        start.map_or((true, 0), |start| {
            (origin.is_some() && range.start < start, range.start.abs_diff(start))
        })
    });
    found.truncate(MAX_MATCHES);
    found
}

/// A dotted name and each of its suffixes, since nested YAML may have only a suffix on the value's line.
fn key_endings(name: &str) -> Vec<&str> {
    let mut endings = vec![name];
    endings.extend(name.match_indices('.').map(|(dot, _)| &name[dot + 1..]));
    endings
}

/// The range of the value after each occurrence of one of `keys`, in any syntax.
fn values_after<'a>(keys: &[&str], texts: &'a Texts) -> Vec<(&'a Path, Range<usize>)> {
    let is_in_name = |letter: char| letter.is_alphanumeric() || "_.-".contains(letter);
    let mut found = Vec::new();
    for (path, text) in texts {
        for (start, key) in keys
            .iter()
            .filter(|key| !key.is_empty())
            .flat_map(|key| text.match_indices(key))
        {
            let rest = &text[start + key.len()..];
            let is_comment = text[line_start(text, start)..].trim_start().starts_with(['#', '!']);
            if is_comment || text[..start].ends_with(is_in_name) || rest.starts_with(is_in_name) {
                continue;
            }
            // A flag's value may be the next item of a list.
            let separators = |letter: char| letter.is_whitespace() || "=:,\"'\\]".contains(letter);
            let rest = rest.trim_start_matches(separators);
            let rest = rest.strip_prefix("- ").unwrap_or(rest).trim_start_matches(separators);
            let length = match rest.trim_start_matches('$').starts_with('{') {
                true => rest.find('}').map(|brace| brace + 1),
                false => rest.find(|letter: char| !is_in_name(letter) && letter != '$'),
            };
            let start = text.len() - rest.len();
            let range = start..start + length.unwrap_or(rest.len());
            if !range.is_empty() {
                found.push((path.as_path(), range));
            }
        }
    }
    found
}

/// The edits that add the setting at its owner's [`Home`].
fn additions(settings: &Settings, desired: &DesiredValue, texts: &Texts) -> Option<Vec<Edit>> {
    let DesiredValue { name, value, .. } = desired;
    let spring_keys = || match desired.owner {
        Owner::Client(kind, _) => spring::keys_of(kind, name),
        _ => Vec::new(),
    };
    let in_yaml = |node: &Node, keys: &[&str], is_variable: bool| {
        let path = normal(Path::new(node.path()));
        let entry = Entry {
            keys,
            value,
            is_variable,
        };
        let (at, text) = yaml::addition(texts.get(&path)?, node, entry)?;
        Some(Edit::new(&path, at..at, text))
    };
    let in_file = |path: &str, keys: &[&str]| {
        let file = normal(Path::new(path));
        let text = texts.get(&file)?;
        if !syntax::is_yaml(path, text) {
            return Some(lines(&file, text, &keys.join("."), value));
        }
        let documents = syntax::yaml_documents(path, text.trim_start_matches('\u{feff}')).ok()?;
        Some(Vec::from_iter(
            documents
                .iter()
                .rev()
                .filter_map(|document| in_yaml(document, keys, false)),
        ))
    };
    let is_size = matches!(name.as_str(), REPLICAS | PARTITIONS);
    let edit = match settings.home.as_ref()? {
        Home::Resource(node, _) if name == REPLICAS => in_yaml(node, &["spec", "replicas"], false),
        Home::Resource(node, _) if name == PARTITIONS => in_yaml(node, &["spec", "partitions"], false),
        Home::Resource(node, keys) => in_yaml(node, &Vec::from_iter(keys.split('.').chain([&**name])), false),
        Home::Command => return Some(flags(settings, desired, texts)),
        _ if is_size => None,
        Home::File(path) => return in_file(path, &[name]),
        // A value added for an active profile may not suit other profiles, so try the profile's own file first.
        Home::SpringFile(path) => {
            let stating = settings.properties.iter().map(|property| &property.path);
            let files = stating
                .filter(|other| stem(other).starts_with("application-"))
                .chain([path]);
            return Some(
                files
                    .filter_map(|file| in_file(file, &spring_keys()))
                    .flatten()
                    .collect(),
            );
        }
        Home::Variables(path) => {
            let is_bitnami = texts.get(&normal(Path::new(path)))?.contains(variables::BITNAMI_PREFIX);
            let prefix = if is_bitnami {
                variables::BITNAMI_PREFIX
            } else {
                variables::PREFIX
            };
            return in_file(path, &[&variables::name_of(prefix, name)]);
        }
        Home::Service(node, prefix) => in_yaml(node, &["environment", &variables::name_of(prefix, name)], true),
        Home::SpringService(node) => {
            let variable = spring_keys().join(".").replace('-', "");
            in_yaml(node, &["environment", &variables::name_of("", &variable)], true)
        }
    };
    Some(Vec::from_iter(edit))
}

/// Adds a line to a properties file: after the setting with the most similar name, at the end, or at the start.
fn lines(path: &Path, text: &str, name: &str, value: &str) -> Vec<Edit> {
    let mut ends = Vec::new();
    for (dot, _) in name.rmatch_indices('.') {
        ends.extend(
            text.rfind(&format!("\n{}", &name[..=dot]))
                .map(|start| line_end(text, start + 1)),
        );
    }
    ends.extend([text.len(), 0]);
    let edit = |end: usize| match end == 0 || text[..end].ends_with('\n') {
        true => Edit::new(path, end..end, format!("{name}={value}\n")),
        false => Edit::new(path, end..end, format!("\n{name}={value}")),
    };
    ends.into_iter().map(edit).collect()
}

/// Adds a flag to each command that may start the broker, or create the topic.
fn flags(settings: &Settings, desired: &DesiredValue, texts: &Texts) -> Vec<Edit> {
    let DesiredValue { name, value, .. } = desired;
    let (word, flag) = match name.as_str() {
        _ if settings.kinds == [Kind::Broker] => (".properties", format!(" --override {name}={value}")),
        REPLICAS => ("--create", format!(" --replication-factor {value}")),
        PARTITIONS => ("--create", format!(" --partitions {value}")),
        _ => ("--create", format!(" --config {name}={value}")),
    };
    let mut edits = Vec::new();
    for (path, text) in texts {
        for (start, _) in text.match_indices(word) {
            let end = start + word.len();
            edits.push(Edit::new(path, end..end, &flag));
        }
    }
    edits
}

fn line_start(text: &str, offset: usize) -> usize {
    text[..offset].rfind('\n').map_or(0, |newline| newline + 1)
}

/// The offset after the line's newline.
fn line_end(text: &str, offset: usize) -> usize {
    text[offset..]
        .find('\n')
        .map_or(text.len(), |length| offset + length + 1)
}
