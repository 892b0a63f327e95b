//! From the properties files of brokers, topics and clients to a scenario, for `trial init --from`.
//!
//! Only the values of modelled settings are ever copied, and no value is ever reported, so secrets stay in their files.

mod cluster;
mod file;
mod message;
mod owner;
mod properties;
mod text;

#[cfg(test)]
mod tests;

use std::path::Path;

use crate::scenario::notes::notes;
use crate::scenario::parse::parse;
use crate::toml_file::error::{Problem, ScenarioError};
use crate::toml_file::kafka_keys::Kind;
use crate::toml_file::kafka_keys::librdkafka::Client;
use cluster::Cluster;
use file::File;
use text::Text;

pub use message::Message;

/// A properties file.
#[derive(Clone, Debug)]
pub struct Source {
    /// Its path, for messages and names.
    pub path: String,
    /// Whose settings it holds, if the user said so.
    pub kind: Option<Kind>,
    /// Its content.
    pub bytes: Vec<u8>,
}

/// A scenario, and how it was made.
#[derive(Clone, Debug)]
pub struct Import {
    /// The text of a valid scenario file.
    pub scenario: String,
    /// Lines that say how each file was read, what was ignored, and what was assumed.
    pub summary: Vec<String>,
    /// Where the scenario may behave otherwise than the real cluster, or Kafka would refuse it.
    pub warnings: Vec<Message>,
}

/// Makes a scenario of `sources`. `client` is the library of all producers and consumers, if the user said so.
///
/// # Errors
/// What cannot be read, and what the real broker or client would not start with.
pub fn import(sources: &[Source], client: Option<Client>) -> Result<Import, Vec<Message>> {
    let (mut files, mut misread, mut errors) = (Vec::new(), Vec::new(), Vec::new());
    for source in sources {
        match read(source, client) {
            Ok((read, warning)) => {
                files.extend(read);
                misread.extend(warning);
            }
            Err(error) => errors.push(error),
        }
    }
    errors.extend(collect(&files, |file| &file.errors));
    if !errors.is_empty() {
        return Err(errors);
    }
    let cluster = Cluster::of(&mut files);
    let mut summary: Vec<String> = files.iter().flat_map(describe).collect();
    let (key, voters) = cluster.voters;
    summary.push(format!(
        "assumed: `brokers = {}`, `{key} = {voters}`, and an example of load and faults; check them and the topics' sizes",
        cluster.brokers
    ));
    let mut warnings = collect(&files, |file| &file.left_out);
    let text = Text::of(&cluster, &mut files, &warnings);
    warnings.extend(misread);

    let message = |problem: Problem| {
        let hint = problem.hint.unwrap_or_default();
        Message::new(text.origin(&problem.span), problem.message, hint)
    };
    let parsed = parse("scenario", "scenario.toml", &text.toml).map_err(|error| match error {
        ScenarioError::Invalid { problems, .. } => problems.into_iter().map(message).collect::<Vec<_>>(),
        error => unreachable!("no file is opened: {error}"),
    })?;
    let notes = notes(&parsed.scenario, &parsed.marks).into_iter();
    warnings.extend(
        notes
            .filter(|note| note.level.is_warning())
            .map(|note| message(note.problem)),
    );
    Ok(Import {
        scenario: text.toml,
        summary,
        warnings,
    })
}

/// The file as the settings of each kind that it is for, and the warning about its encoding.
fn read(source: &Source, client: Option<Client>) -> Result<(Vec<File>, Option<Message>), Message> {
    let path = source.path.as_str();
    let stem = Path::new(path).file_stem().unwrap_or_default().to_string_lossy();
    let properties = properties::parse(path, &source.bytes)?;
    let kinds = match source.kind {
        Some(kind) => vec![kind],
        None => owner::kinds(path, &stem, &properties)?,
    };
    let file = |kind: &Kind| {
        let stem = match kinds.len() {
            1 => stem.to_string(),
            _ => format!("{stem}-{}", kind.name()),
        };
        File::new((path, &stem), &properties, (*kind, &kinds), client)
    };
    let warning = properties::encoding_warning(path, &source.bytes, &properties);
    Ok((kinds.iter().map(file).collect(), warning))
}

/// Some messages of all files. A file that is for two kinds has each once.
fn collect(files: &[File], messages: impl Fn(&File) -> &Vec<Message>) -> Vec<Message> {
    let mut seen = std::collections::BTreeSet::new();
    let all = files.iter().flat_map(messages);
    all.filter(|it| seen.insert((&it.location, &it.text)))
        .cloned()
        .collect()
}

fn describe(file: &File) -> Vec<String> {
    let owner = match (file.kind, file.client) {
        (Kind::Broker, _) => "a node".to_owned(),
        (Kind::Topic, _) => "a topic".to_owned(),
        (kind, Client::Java) => format!("a Java {}", kind.name()),
        (kind, Client::Librdkafka) => format!("a librdkafka {}", kind.name()),
    };
    let (kept, all) = (file.kept.len(), file.properties.len());
    let title = format!("{}: {owner}; kept {kept} of {all} settings", file.path);
    let ignored = file.ignored.iter();
    let ignored = ignored.map(|(reason, names)| format!("  ignored {}: {reason}", names.join(", ")));
    [title].into_iter().chain(ignored).collect()
}
