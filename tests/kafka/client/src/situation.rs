//! Loads the situations (scripted test cases) from the files in `situations`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Deserialize;
use toml::{Table, Value};

/// Backoffs for every client, short enough that all the effects of a step happen within that step.
const COMMON_SETTINGS: [(&str, i64); 4] = [
    ("retry.backoff.ms", 20),
    ("retry.backoff.max.ms", 40),
    ("reconnect.backoff.ms", 10),
    ("reconnect.backoff.max.ms", 20),
];

/// The duration of a step that has no `wait` command.
const STEP: Duration = Duration::from_millis(400);

/// The situations of one file, which all use the same kind of client.
pub struct Suite {
    pub name: String,
    pub situations: Vec<Situation>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Client {
    Producer,
    Consumer,
}

pub struct Situation {
    pub name: String,
    pub client: Client,
    pub config: Table,
    pub steps: Vec<Step>,
    pub known: Option<KnownDifference>,
    /// The cluster's `transaction.version`.
    pub version: u16,
    /// Whether `--short` runs this situation. Of the situations that one [`Entry`] yields, only the first can qualify.
    pub is_short: bool,
}

/// A difference that `docs/kafka.md` explains.
#[derive(Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KnownDifference {
    pub row: String,
    /// The transcript lanes (such as the group or a partition) that may differ. All other lanes must match.
    pub lanes: Vec<String>,
}

/// Commands for the cluster and the application, separated by semicolons.
pub struct Step(pub String);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    client: Client,
    #[serde(default)]
    config: Table,
    /// The names of the entries that `--short` runs. `None` means all of them.
    short: Option<Vec<String>>,
    situations: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    name: String,
    #[serde(default)]
    config: Table,
    /// Whitespace-separated values. Each value yields one situation, in which it replaces `$` in the steps and the
    /// settings.
    each: Option<String>,
    /// Levels of `transaction.version`. Each situation is repeated for every level.
    versions: Option<Vec<u16>>,
    steps: Vec<String>,
    known: Option<KnownDifference>,
}

impl Step {
    pub fn commands(&self) -> impl Iterator<Item = Vec<&str>> {
        self.0.split(';').map(|command| command.split_whitespace().collect())
    }

    pub fn duration(&self) -> Duration {
        let wait = self.commands().find_map(|command| match command[..] {
            ["wait", millis] => Some(number(millis)),
            _ => None,
        });
        wait.map_or(STEP, Duration::from_millis)
    }
}

/// Parses a command's numeric argument.
pub fn number<T: std::str::FromStr>(word: &str) -> T {
    word.parse().unwrap_or_else(|_| panic!("`{word}` is not a number"))
}

/// Loads every file in `situations`.
pub fn suites() -> Vec<Suite> {
    let files = std::fs::read_dir("situations").expect("this runs in tests/kafka/client");
    let mut paths: Vec<PathBuf> = files.map(|file| file.expect("it can be listed").path()).collect();
    paths.sort();
    paths.iter().map(|path| read(path)).collect()
}

/// Replaces `$` in a setting with `word`, parsed as a number or a boolean if possible.
fn substitute(value: &Value, word: &str) -> Value {
    match value {
        Value::String(text) if text == "$" => word.parse().unwrap_or_else(|_| word.into()),
        Value::Array(items) => Value::Array(items.iter().map(|item| substitute(item, word)).collect()),
        other => other.clone(),
    }
}

/// Formats a setting's value for a Java properties file.
pub fn property(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Array(items) => items.iter().map(property).collect::<Vec<_>>().join(","),
        other => other.to_string(),
    }
}

fn read(path: &Path) -> Suite {
    let text = std::fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let file: File = toml::from_str(&text).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let mut situations = Vec::new();
    for entry in &file.situations {
        let words = entry
            .each
            .as_ref()
            .map_or(vec![""], |each| each.split_whitespace().collect());
        let versions = entry.versions.as_deref().unwrap_or(&[2]);
        let cases = words
            .iter()
            .flat_map(|word| versions.iter().map(move |version| (*word, *version)));
        for (index, (word, version)) in cases.enumerate() {
            let mut name = format!("{} {word}", entry.name).trim_end().to_owned();
            name.extend(entry.versions.is_some().then(|| format!(", version {version}")));
            let mut config: Table = COMMON_SETTINGS
                .into_iter()
                .map(|(key, value)| (key.to_owned(), value.into()))
                .collect();
            let settings = file.config.iter().chain(&entry.config);
            config.extend(settings.map(|(key, value)| (key.clone(), substitute(value, word))));
            situations.push(Situation {
                name,
                client: file.client,
                config,
                steps: entry.steps.iter().map(|step| Step(step.replace('$', word))).collect(),
                known: entry.known.clone(),
                version,
                is_short: index == 0 && file.short.as_ref().is_none_or(|names| names.contains(&entry.name)),
            });
        }
    }
    let name = path
        .file_stem()
        .expect("a file has a name")
        .to_string_lossy()
        .into_owned();
    Suite { name, situations }
}
