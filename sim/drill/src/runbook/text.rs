//! Helpers that format the Markdown and shell code in the steps.

use reports::escape::{markdown_code, shell_word};

const COLUMNS: usize = 120;
/// The maximum number of names listed in a sentence.
const MAX_NAMED: usize = 4;

/// Wraps Markdown that is already escaped.
pub(super) fn paragraph(text: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in text.split(' ') {
        // Break only before a letter or inline code. Anything else at the start of a line could open a list, a quote or
        // a code block.
        let can_start = word.starts_with(char::is_alphabetic) || word.starts_with('`') && !word.starts_with("``");
        match lines.last_mut() {
            Some(line) if !can_start || line.len() + word.len() < COLUMNS => *line += &format!(" {word}"),
            _ => lines.push(word.to_owned()),
        }
    }
    lines.join("\n")
}

pub(super) fn fenced(language: &str, text: &str) -> String {
    let longest_run = text.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat((longest_run + 1).max(3));
    format!("{fence}{language}\n{}\n{fence}", text.trim_end())
}

/// A shell block that stops at the first failing command. It runs in a subshell, so that a failure does not end the
/// operator's shell.
pub(super) fn script(commands: &[String]) -> String {
    fenced("sh", &format!("(\n  set -e\n{}\n)", indented(commands)))
}

/// A shell loop: `for HEAD; do BODY done`.
pub(super) fn for_each(head: &str, body: &[String]) -> String {
    format!("for {head}; do\n{}\ndone", indented(body))
}

fn indented(commands: &[String]) -> String {
    let lines = commands.iter().flat_map(|command| command.lines());
    Vec::from_iter(lines.map(|line| format!("  {line}"))).join("\n")
}

/// An invocation of one of Kafka's command-line tools. `arguments` must already be quoted.
pub(super) fn tool(name: &str, arguments: &str) -> String {
    format!("kafka-{name}.sh \"${{cluster[@]}}\" {arguments}")
}

/// Formats `--name=value`. The `=` keeps a value that starts with a dash from being read as an option.
pub(super) fn option(name: &str, value: &str) -> String {
    format!("--{name}={}", shell_word(value))
}

/// A shell array assignment, wrapped if it is long.
pub(super) fn array(name: &str, items: &[String]) -> String {
    let mut lines = vec![format!("{name}=(")];
    for (index, word) in items.iter().map(|item| shell_word(item)).enumerate() {
        let line = lines.last_mut().expect("it starts with one");
        if index == 0 {
            *line += &word;
        } else if line.len() + word.len() < COLUMNS - 4 {
            *line += &format!(" {word}");
        } else {
            lines.push(format!("  {word}"));
        }
    }
    lines.join("\n") + ")"
}

/// Joins items as `a, b and c`.
pub(super) fn listed(items: impl IntoIterator<Item = impl ToString>) -> String {
    let items = Vec::from_iter(items.into_iter().map(|item| item.to_string()));
    match items.split_last() {
        Some((last, others)) if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => items.concat(),
    }
}

/// Joins the first few items as `a, b, c and 57 more`.
pub(super) fn abridged(mut items: Vec<String>) -> String {
    if items.len() > MAX_NAMED {
        let others = items.split_off(MAX_NAMED - 1);
        items.push(format!("{} more", others.len()));
    }
    listed(items)
}

/// Lists the first few names, formatted as inline code.
pub(super) fn names<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    abridged(Vec::from_iter(names.into_iter().map(markdown_code)))
}

/// Refers to weaknesses by number, as `[1] and [3]`.
pub(super) fn references<'a>(weaknesses: impl IntoIterator<Item = &'a usize>) -> String {
    listed(weaknesses.into_iter().map(|number| format!("[{number}]")))
}
