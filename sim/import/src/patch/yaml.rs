//! Adds an entry to YAML text, in the style and with the indentation of its neighbours.

use crate::yaml::Node;

#[derive(Clone, Copy)]
pub(super) struct Entry<'a> {
    /// The path of keys to the value. The first few may already exist.
    pub keys: &'a [&'a str],
    pub value: &'a str,
    /// Whether the entry is a Compose environment variable, whose value must be a string or a number.
    pub is_variable: bool,
}

/// The byte offset of a position with a 1-based line and a 0-based column.
pub(super) fn offset(text: &str, (line, column): (usize, usize)) -> Option<usize> {
    let start: usize = text.split_inclusive('\n').take(line - 1).map(str::len).sum();
    let start = start + if text[start..].starts_with('\u{feff}') { 3 } else { 0 };
    Some(start + text[start..].char_indices().nth(column)?.0)
}

/// The offset and the text to insert, so that `root` gets the entry.
pub(super) fn addition(text: &str, root: &Node, entry: Entry<'_>) -> Option<(usize, String)> {
    let (mut node, mut keys, mut step) = (root, entry.keys, 2);
    while let Some((length, child)) = child(node, keys) {
        if child.is_null() {
            return below_empty_key(text, node, length, Entry { keys, ..entry });
        }
        if child.position().1 > node.position().1 && child.position().0 > node.position().0 && !child.is_list() {
            step = (child.position().1 - node.position().1).min(4);
        }
        (node, keys) = (child, &keys[length..]);
    }
    let entry = Entry { keys, ..entry };
    let start = offset(text, node.position())?;
    let before = text[..start].trim_end();
    if before.ends_with(['{', '[']) {
        let (start, rest) = (before.len(), &text[before.len()..]);
        let item = match keys {
            [name] if node.is_list() => format!("\"{name}={}\"", entry.value),
            _ => flow(entry),
        };
        let is_empty = rest.trim_start().starts_with(['}', ']']);
        let item = match (is_empty, rest.starts_with(char::is_whitespace)) {
            (true, _) => item,
            (false, true) => format!(" {item},"),
            (false, false) => format!("{item}, "),
        };
        return Some((start, item));
    }
    let line = text[text[..start].rfind('\n').map_or(0, |newline| newline + 1)..]
        .lines()
        .next()?;
    let (indent, lines) = match keys {
        [name] if node.is_list() => {
            let indent = indentation(line);
            (indent, format!("{}- {name}={}\n", " ".repeat(indent), entry.value))
        }
        _ => (node.position().1, block(entry, node.position().1, step)),
    };
    Some(insertion(
        text,
        end_of_block(text, start, indent, node.is_list()),
        &lines,
    ))
}

/// Finds the child of a mapping that a prefix of `keys` leads to. Returns the prefix's length too, since one dotted key
/// in the text may cover several keys.
fn child<'a>(node: &'a Node, keys: &[&str]) -> Option<(usize, &'a Node)> {
    (1..keys.len()).find_map(|length| {
        let desired = keys[..length].join(".");
        let (_, child) = node.entries().iter().find(|(key, _)| *key == desired)?;
        Some((length, child))
    })
}

fn below_empty_key(text: &str, parent: &Node, length: usize, entry: Entry<'_>) -> Option<(usize, String)> {
    let indent = parent.position().1;
    let start = offset(text, (parent.position().0, 0))?.saturating_sub(1);
    let key = start + text[start..].find(&format!("\n{}{}:", " ".repeat(indent), entry.keys[..length].join(".")))?;
    let keys = &entry.keys[length..];
    let lines = block(Entry { keys, ..entry }, indent + 2, 2);
    Some(insertion(text, end_of_block(text, key + 1, indent + 1, false), &lines))
}

/// The offset after the last line of the block that starts at `start`, without the comments and blank lines after it.
fn end_of_block(text: &str, start: usize, indent: usize, is_list: bool) -> usize {
    let mut lines = text[start..].split_inclusive('\n');
    let mut offset = start + lines.next().map_or(0, str::len);
    let mut end = offset;
    for line in lines {
        offset += line.len();
        let content = line.trim();
        if content.is_empty() || content.starts_with('#') {
            continue;
        }
        let is_sibling = !content.starts_with("---") && (!is_list || content.starts_with('-'));
        if indentation(line) < indent || indentation(line) == indent && !is_sibling {
            break;
        }
        end = offset;
    }
    end
}

/// Prepares `lines` for insertion at `at`, allowing for a last line without a newline.
fn insertion(text: &str, at: usize, lines: &str) -> (usize, String) {
    match text[..at].ends_with('\n') {
        true => (at, lines.to_owned()),
        false => (at, format!("\n{}", lines.trim_end())),
    }
}

fn indentation(line: &str) -> usize {
    line.len() - line.trim_start_matches(' ').len()
}

fn block(entry: Entry<'_>, indent: usize, step: usize) -> String {
    let keys = entry.keys.iter().enumerate();
    let lines = Vec::from_iter(keys.map(|(depth, key)| format!("{}{key}:", " ".repeat(indent + depth * step))));
    format!("{} {}\n", lines.join("\n"), scalar(entry))
}

fn flow(entry: Entry<'_>) -> String {
    format!(
        "{}: {}{}",
        entry.keys.join(": { "),
        scalar(entry),
        " }".repeat(entry.keys.len() - 1)
    )
}

fn scalar(entry: Entry<'_>) -> String {
    let is_word = entry
        .value
        .chars()
        .all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter));
    if is_word && !(entry.is_variable && entry.value.parse::<bool>().is_ok()) {
        entry.value.to_owned()
    } else {
        serde_json::Value::from(entry.value).to_string()
    }
}
