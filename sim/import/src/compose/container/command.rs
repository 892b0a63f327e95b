//! What a service's `entrypoint` and `command` say about a broker's settings.
//!
//! The command is often a shell script inside `sh -c`. It is scanned word by word, and never run.

use crate::compose::{Project, Service};
use crate::placeholders::{Syntax, UNRESOLVED, resolve};
use crate::properties::Property;
use crate::variables::Variables;
use crate::yaml::Node;

const QUOTES: [char; 2] = ['"', '\''];

#[derive(Default)]
pub(super) struct Command {
    /// The file that the command starts the broker with, if it bypasses the image's script.
    pub config_file: Option<String>,
    /// The arguments of `--override`.
    pub overrides: Vec<Property>,
    /// Whether the command may change a properties file before it starts the broker.
    pub edits_file: bool,
    /// Whether such a change may affect the replicas of the internal topics.
    pub may_replace_defaults: bool,
}

impl Command {
    pub fn of(service: &Service, project: &Project<'_>, variables: &Variables) -> Command {
        let Some(origin) = service.get("command").or(service.get("entrypoint")) else {
            return Command::default();
        };
        // Compose replaces `${NAME}`, and the container's shell then replaces what was written as `$${NAME}`.
        let expand = |word: &str| {
            let word = project.interpolate(origin, &word.trim_end_matches(';').replace(QUOTES, ""));
            resolve(Syntax::Compose, &word, &|name| Some(&variables.get(name)?.value))
        };
        let parts = ["entrypoint", "command"].into_iter().filter_map(|key| service.get(key));
        let mut words = parts
            .flat_map(Node::items)
            .flat_map(|node| words(node).map(move |word| (node, word)));
        let mut command = Command::default();
        let mut others = Vec::new();
        while let Some((node, word)) = words.next() {
            let argument = match word.trim_matches(QUOTES) {
                "--override" => words.next().map(|(_, next)| next),
                _ => word.strip_prefix("--override="),
            };
            match argument.and_then(|argument| argument.split_once('=')) {
                Some((name, value)) => command.overrides.push(Property {
                    value: expand(if is_whole(value) { value } else { UNRESOLVED }),
                    is_continued: false,
                    ..node.property(&expand(name))
                }),
                None => others.push(word.trim_end_matches(';').trim_matches(QUOTES)),
            }
        }

        let has = |test: fn(&str) -> bool| others.iter().any(|word| test(word));
        if !has(|word| word.ends_with("docker/configure") || word.ends_with("kafka/setup.sh")) {
            let mut arguments = others
                .iter()
                .skip_while(|word| !word.contains("kafka-server-start"))
                .skip(1);
            // The variable in `$KAFKA_HOME/config/server.properties` is set by the image.
            let file = arguments.find(|word| !word.starts_with('-'));
            command.config_file = file.map(|word| match word.split_once('/') {
                Some((home, rest)) if home.contains("KAFKA_HOME") => expand(rest),
                _ => expand(word),
            });
        }
        let is_redirected = |operator: &str| {
            let script = others.join(" ");
            let mut targets = script
                .split(operator)
                .skip(1)
                .filter_map(|rest| rest.split_whitespace().next());
            targets.any(|target| !target.starts_with('>') && target.ends_with(".properties"))
        };
        if has(|word| word.ends_with(".properties")) {
            let overwrites = is_redirected(" >") || has(|word| matches!(word, "cp" | "mv" | "tee"));
            command.edits_file = overwrites || is_redirected(">>") || has(|word| word == "sed");
            command.may_replace_defaults = overwrites || has(|word| word.contains("replication.factor"));
        }
        command
    }
}

fn words(node: &Node) -> impl Iterator<Item = &str> {
    let lines = node.text().unwrap_or_default().lines();
    lines
        .filter(|line| !line.trim_start().starts_with('#'))
        .flat_map(str::split_whitespace)
        .filter(|word| *word != "\\")
}

/// Whether a value ends with its word. Otherwise it has spaces, or is the output of another command.
fn is_whole(value: &str) -> bool {
    let is_quote_open = value.starts_with(QUOTES) && !value[1..].contains(QUOTES);
    !is_quote_open && !value.ends_with(',') && !value.contains('`')
}
