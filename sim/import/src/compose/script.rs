//! Extracts the simple commands that a container would run. Scripts are parsed, never executed.
//!
//! The parser follows `sh -c`, mounted scripts, assignments and `for` loops. Every condition is assumed true, but a
//! variable that a branch changes is treated as unknown.

use std::collections::BTreeMap;

use super::{Mount, Node, Project, Service, Variables};
use crate::placeholders::{Syntax, UNRESOLVED, resolve};
use crate::properties;

const SHELLS: [&str; 4] = ["sh", "bash", "ash", "dash"];
/// Words that may precede a command or an assignment.
const PREFIXES: [&str; 8] = ["do", "then", "else", "!", "{", "exec", "export", "local"];
/// Limits that stop recursive scripts and nested loops from expanding forever.
const MAX_DEPTH: usize = 6;
const MAX_WORDS: usize = 20_000;

impl Project<'_> {
    /// The items of a list, or the words of a string.
    pub fn arguments(&self, node: &Node) -> Vec<String> {
        if node.text().is_none() {
            return node.items().iter().map(|item| self.script(item)).collect();
        }
        words_with_hashes(&self.script(node))
    }

    /// Compose cuts a command string off at an unquoted operator such as `&&`. Returns the arguments before the
    /// operator, or `None` if there is no operator.
    pub fn arguments_before_operator(&self, node: &Node) -> Option<Vec<String>> {
        let line = self.script(node);
        let mut quote = None;
        let mut characters = line.char_indices();
        while let Some((index, character)) = characters.next() {
            match (character, quote) {
                ('\\', None | Some('"')) => _ = characters.next(),
                ('"' | '\'', None) => quote = Some(character),
                (';' | '&' | '|' | '<' | '>', None) => return Some(words_with_hashes(&line[..index])),
                _ => quote = quote.filter(|quote| *quote != character),
            }
        }
        None
    }

    /// Replaces placeholders line by line, since a whole script may exceed the limits of one value.
    pub fn script(&self, node: &Node) -> String {
        let lines = node.text().unwrap_or_default().split_inclusive('\n');
        lines
            .map(|line| resolve_parts(line, |part| self.interpolate(node, part)))
            .collect()
    }
}

/// Splits a string as Compose does: like a shell, but `#` starts no comment. NUL can stand in for `#`, since no
/// argument contains one.
fn words_with_hashes(line: &str) -> Vec<String> {
    let words = words(&line.replace('#', "\0"));
    words.iter().map(|word| word.replace('\0', "#")).collect()
}

/// Resolves `text`, part by part if necessary, so that an unresolved placeholder does not make the whole text unknown.
fn resolve_parts(text: &str, resolve: impl Fn(&str) -> String) -> String {
    const SEPARATORS: [char; 7] = [' ', '\n', '=', '/', ';', '"', '\''];
    let resolved = resolve(text);
    if resolved != UNRESOLVED {
        return resolved;
    }
    let parts = text.split_inclusive(SEPARATORS).map(|part| {
        let (content, separator) = part.split_at(part.trim_end_matches(SEPARATORS).len());
        resolve(content) + separator
    });
    parts.collect()
}

/// Returns the commands, and the names of the variables that the scripts assign.
pub(super) fn commands(
    argv: &[String],
    service: &Service,
    project: &Project<'_>,
    variables: &Variables,
) -> (Vec<Vec<String>>, Vec<String>) {
    let values = variables
        .iter()
        .map(|(name, variable)| (name.clone(), variable.value.clone()));
    let mut reader = Reader {
        project,
        mounts: Mount::all(service, project),
        variables: values.collect(),
        commands: Vec::new(),
        assigned: Vec::new(),
        words: 0,
        branches: 0,
    };
    // Kafka's images set this variable.
    reader
        .variables
        .entry("KAFKA_HOME".to_owned())
        .or_insert_with(|| "/opt/kafka".to_owned());
    reader.command(argv.to_vec(), 0);
    (reader.commands, reader.assigned)
}

/// The values of `--flag value` and `--flag=value`. Redpanda's image also accepts `--flag value` as a single argument.
pub(super) fn values<'a>(command: &'a [String], flags: &[&str]) -> Vec<&'a str> {
    let value = |(index, word): (usize, &'a String)| match word.split_once(['=', ' ']) {
        Some((flag, value)) => flags.contains(&flag).then_some(value),
        None if flags.contains(&word.as_str()) => command.get(index + 1).map(String::as_str),
        None => None,
    };
    command.iter().enumerate().filter_map(value).collect()
}

/// The last part of a path.
pub fn file_name(path: &str) -> &str {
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
    assigned: Vec<String>,
    /// The number of words read so far, which `MAX_WORDS` limits.
    words: usize,
    /// How many `if` and `case` statements are open.
    branches: usize,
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
                // Count the script's length, with comments, towards `MAX_WORDS`, since it may be read many times.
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
        let mut follows_test = false;
        while let Some(statement) = statements.split_off_first() {
            self.words += statement.len();
            let statement = self.enter(statement);
            let Some(first) = statement.first() else { continue };
            let is_conditional = self.branches > 0 || follows_test;
            follows_test = matches!(first.as_str(), "[" | "[[" | "test");
            if self.words > MAX_WORDS {
                return;
            }
            let words = Vec::from_iter(statement.iter().map(|word| self.expand(word)));
            let prefixes = words.iter().map_while(|word| word.split_once('='));
            self.assigned.extend(prefixes.map(|(name, _)| name.to_owned()));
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
                    if value.contains("$(") || value.contains('`') {
                        self.commands.push(words.clone());
                    }
                    let mut value = value.trim_matches(['(', ')', ' ']);
                    if is_conditional && self.variables.get(name).is_some_and(|other| other != value) {
                        value = UNRESOLVED;
                    }
                    self.variables.insert(name.to_owned(), value.to_owned());
                }
                _ => self.command(words, depth),
            }
        }
    }

    /// Updates the count of open branches, and returns the statement without its leading `if`, `case` header or `case`
    /// pattern.
    fn enter<'a>(&mut self, statement: &'a [String]) -> &'a [String] {
        let mut rest = statement;
        match statement[0].as_str() {
            "if" => {
                self.branches += 1;
                rest = &statement[statement
                    .iter()
                    .take_while(|word| matches!(word.as_str(), "if" | "!"))
                    .count()..];
            }
            "case" => {
                self.branches += 1;
                rest = statement.get(3..).unwrap_or_default();
            }
            "fi" | "esac" => self.branches = self.branches.saturating_sub(1),
            _ => {}
        }
        match rest {
            [pattern, rest @ ..] if self.branches > 0 && pattern.ends_with(')') && !pattern.contains('=') => rest,
            _ => rest,
        }
    }

    /// Expands the variables in `word`. An array is stored as its items, separated by spaces.
    fn expand(&self, word: &str) -> String {
        // An import must not copy secrets, and `Syntax::Shell` would.
        let syntax = if self.project.syntax == Syntax::Compose {
            Syntax::Compose
        } else {
            Syntax::Shell
        };
        let lookup = |name: &str| self.variables.get(name).map(String::as_str);
        resolve_parts(&word.replace("[@]}", "}"), |part| resolve(syntax, part, &lookup))
    }
}

/// The number of statements before the `done` that closes the current loop.
fn loop_length(statements: &[Vec<String>]) -> usize {
    let mut open = 1;
    let end = statements.iter().position(|words| {
        open += i32::from(matches!(&*words[0], "for" | "while" | "until")) - i32::from(words[0] == "done");
        open == 0
    });
    end.unwrap_or(statements.len())
}

/// Splits a script into statements, each a non-empty list of words.
fn statements(script: &str) -> Vec<Vec<String>> {
    let mut lines = Vec::new();
    let mut line = String::new();
    // The character that closes the current quote or array.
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
            ('&', None) if line.ends_with('>') => line.push(character),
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
