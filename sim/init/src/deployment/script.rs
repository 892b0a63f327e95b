//! The simple commands that a container would run. Scripts are read, and never run.
//!
//! This follows `sh -c`, mounted scripts, assignments and `for` loops. Conditions count as true.

use std::collections::BTreeMap;

use sim_import::compose::container::Mount;
use sim_import::compose::{Project, Service};
use sim_import::placeholders::{Syntax, resolve};
use sim_import::properties;
use sim_import::variables::Variables;
use sim_import::yaml::Node;

const SHELLS: [&str; 4] = ["sh", "bash", "ash", "dash"];
/// Words that may precede a command or an assignment.
const PREFIXES: [&str; 9] = ["do", "then", "else", "if", "!", "{", "exec", "export", "local"];
/// These end scripts that call themselves, and nested loops.
const MAX_DEPTH: usize = 6;
const MAX_WORDS: usize = 20_000;

/// The arguments of a service's `entrypoint` and `command`.
pub(super) fn argv(service: &Service, project: &Project<'_>) -> Vec<String> {
    let nodes = ["entrypoint", "command"].into_iter().filter_map(|key| service.get(key));
    nodes.flat_map(|node| arguments(node, project)).collect()
}

/// The items of a list, or the words of a string.
pub(super) fn arguments(node: &Node, project: &Project<'_>) -> Vec<String> {
    match node.text() {
        Some(_) => words(&text(node, project)),
        None => node.items().iter().map(|item| text(item, project)).collect(),
    }
}

/// Replaces placeholders line by line, since a whole script may exceed the limits of one value.
pub(super) fn text(node: &Node, project: &Project<'_>) -> String {
    let lines = node.text().unwrap_or_default().split_inclusive('\n');
    lines.map(|line| project.interpolate(node, line)).collect()
}

pub(super) fn commands(service: &Service, project: &Project<'_>, variables: &Variables) -> Vec<Vec<String>> {
    let values = variables
        .iter()
        .map(|(name, variable)| (name.clone(), variable.value.clone()));
    let mut reader = Reader {
        project,
        mounts: Mount::all(service, project),
        variables: values.collect(),
        commands: Vec::new(),
        words: 0,
    };
    reader.command(argv(service, project), 0);
    reader.commands
}

pub(super) fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or_default()
}

/// Splits a line as a shell does, or at its spaces if a quote is never closed.
pub(super) fn words(line: &str) -> Vec<String> {
    shlex::split(line).unwrap_or_else(|| line.split_whitespace().map(str::to_owned).collect())
}

struct Reader<'a> {
    project: &'a Project<'a>,
    mounts: Vec<Mount<'a>>,
    variables: BTreeMap<String, String>,
    commands: Vec<Vec<String>>,
    /// How many it has read.
    words: usize,
}

impl Reader<'_> {
    fn command(&mut self, argv: Vec<String>, depth: usize) {
        let Some(executable) = argv.first() else { return };
        let is_shell = SHELLS.contains(&file_name(executable));
        let operand = argv[1..]
            .iter()
            .find(|word| !word.starts_with('-') && *word != "pipefail");
        let script = if is_shell && argv.iter().any(|word| word.starts_with('-') && word.contains('c')) {
            operand.cloned()
        } else {
            self.mounted(operand.filter(|_| is_shell).unwrap_or(executable))
        };
        match script {
            Some(script) if depth < MAX_DEPTH => {
                // Long comments count too, since a script may be read many times.
                self.words += script.len() / 100;
                self.block(&statements(&script), depth + 1);
            }
            _ => self.commands.push(argv),
        }
    }

    fn mounted(&self, path: &str) -> Option<String> {
        let mut mounts = self.mounts.iter().filter(|_| path.ends_with(".sh"));
        let file = mounts.find_map(|mount| mount.open(path, self.project))?;
        properties::text(&file.path, &file.bytes).ok()
    }

    fn block(&mut self, mut statements: &[Vec<String>], depth: usize) {
        while let Some(statement) = statements.split_off_first() {
            self.words += statement.len();
            if self.words > MAX_WORDS {
                return;
            }
            let words = Vec::from_iter(statement.iter().map(|word| self.expand(word)));
            match (&words[..], words[0].split_once('=')) {
                ([keyword, name, _, items @ ..], _) if keyword == "for" && depth < MAX_DEPTH => {
                    let (body, rest) = statements.split_at(loop_length(statements));
                    statements = rest;
                    for item in items.iter().flat_map(|item| item.split_whitespace()) {
                        self.variables.insert(name.clone(), item.to_owned());
                        self.block(body, depth + 1);
                    }
                }
                ([_, rest @ ..], Some((name, value))) if rest.is_empty() || value.starts_with('(') => {
                    let value = format!("{value} {}", rest.join(" "));
                    self.variables
                        .insert(name.to_owned(), value.trim_matches(['(', ')', ' ']).to_owned());
                }
                _ => self.command(words, depth),
            }
        }
    }

    /// An array is kept as its items with spaces between them.
    fn expand(&self, word: &str) -> String {
        resolve(Syntax::Shell, &word.replace("[@]}", "}"), &|name| {
            self.variables.get(name).map(String::as_str)
        })
    }
}

/// The number of statements before the `done` of a loop that has begun.
fn loop_length(statements: &[Vec<String>]) -> usize {
    let mut open = 1;
    let end = statements.iter().position(|words| {
        open += i32::from(matches!(&*words[0], "for" | "while" | "until")) - i32::from(words[0] == "done");
        open == 0
    });
    end.unwrap_or(statements.len())
}

/// The words of each statement. None is empty.
fn statements(script: &str) -> Vec<Vec<String>> {
    let mut lines = Vec::new();
    let mut line = String::new();
    // What ends the current quote or array.
    let mut closer = None;
    let mut characters = script.chars().peekable();
    while let Some(character) = characters.next() {
        match (character, closer) {
            ('\\', _) if closer != Some('\'') => match characters.next() {
                Some('\n') | None => {}
                Some(escaped) => line.extend([character, escaped]),
            },
            ('#', None) if line.is_empty() || line.ends_with([' ', '\t']) => {
                while characters.next_if(|next| *next != '\n').is_some() {}
            }
            ('\n' | ';' | '&' | '|', None) => lines.push(std::mem::take(&mut line)),
            _ => {
                closer = match (character, closer) {
                    ('"' | '\'', None) => Some(character),
                    ('(', None) if line.ends_with('=') => Some(')'),
                    _ => closer.filter(|closer| *closer != character),
                };
                line.push(character);
            }
        }
    }
    lines.push(line);
    let statement = |line: &String| {
        Vec::from_iter(
            words(line)
                .into_iter()
                .skip_while(|word| PREFIXES.contains(&word.as_str())),
        )
    };
    lines.iter().map(statement).filter(|words| !words.is_empty()).collect()
}
