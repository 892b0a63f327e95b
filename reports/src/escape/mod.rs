//! Escapes users' text, with one function per output format.
//!
//! Names of files, scenarios, groups and services can contain any character. Escape them at the point where they are
//! written, with the function for that output format. Ordinary text is returned unchanged.

use std::fmt::Write as _;
use std::path::PathBuf;

use xxhash_rust::xxh3::xxh3_64;

/// File systems allow 255 bytes; callers add prefixes and extensions.
const LONGEST_FILE_NAME: usize = 200;
/// GitHub's runner treats this as the start of a workflow command, anywhere in a line.
const LEGACY_COMMAND: &str = "##[";

/// One path component that cannot leave its folder. Different names give different components.
///
/// Separators, unprintable characters and those that Windows or GitHub's artifact upload reject are percent-encoded. A
/// name that is too long for a file system is cut and ends in a hash of the whole.
pub fn file_name(name: &str) -> String {
    if name.is_empty() {
        // The byte 0xFF never occurs in UTF-8, so no other name escapes to this.
        return "%FF".to_owned();
    }
    let mut escaped = String::with_capacity(name.len());
    for (index, c) in name.char_indices() {
        let is_reserved = match c {
            '/' | '\\' | ':' | '*' | '?' | '"' | '<' | '>' | '|' => true,
            '.' => matches!(name, "." | ".."),
            '%' => name[index + 1..].starts_with(|next: char| next.is_ascii_hexdigit()),
            _ => is_unprintable(c),
        };
        if is_reserved {
            escaped.extend(c.to_string().bytes().map(|byte| format!("%{byte:02X}")));
        } else {
            escaped.push(c);
        }
    }
    if escaped.len() > LONGEST_FILE_NAME {
        escaped.truncate(escaped.floor_char_boundary(LONGEST_FILE_NAME));
        let _ = write!(escaped, "-{:016x}", xxh3_64(name.as_bytes()));
    }
    escaped
}

/// A relative path with one [`file_name`] for each `/`-separated part of `name`. It cannot leave the folder that it is
/// joined to.
pub fn relative_path(name: &str) -> PathBuf {
    name.split('/').map(file_name).collect()
}

/// The text with unprintable characters written as Rust escapes, such as `\n` and `\u{1b}`.
pub fn printable(text: &str) -> String {
    printable_except(text, &[])
}

/// One line for a terminal or a CI log: [`printable`], and not a GitHub workflow command. Idempotent.
pub fn terminal(text: &str) -> String {
    without_commands(&printable(text))
}

/// Like [`terminal`], but keeps line feeds and tabs.
pub fn terminal_lines(text: &str) -> String {
    let text = printable_except(text, &['\n', '\t']);
    text.split('\n').map(without_commands).collect::<Vec<_>>().join("\n")
}

/// Like [`terminal_lines`], but also keeps the escape sequences that select colours and styles (SGR).
pub fn terminal_styled(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    let mut plain_from = 0;
    for (start, introducer) in text.match_indices("\x1b[") {
        let rest = text[start + introducer.len()..].trim_start_matches(|c: char| c.is_ascii_digit() || c == ';');
        if let Some(rest) = rest.strip_prefix('m') {
            let end = text.len() - rest.len();
            escaped.push_str(&terminal_lines(&text[plain_from..start]));
            escaped.push_str(&text[start..end]);
            plain_from = end;
        }
    }
    escaped + &terminal_lines(&text[plain_from..])
}

/// The text without the escape sequences with which tools colour their output.
pub fn without_styles(text: &str) -> String {
    let mut parts = text.split("\x1b[");
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let rest = part.trim_start_matches(|c| matches!(c, '0'..='9' | ';' | '?'));
        plain += rest.strip_prefix(char::is_alphabetic).unwrap_or(rest);
    }
    plain
}

/// Escapes compact JSON, without changing its value, so that it is as safe to print as the output of [`terminal`].
pub fn json_line(json: &str) -> String {
    let mut escaped = String::with_capacity(json.len());
    for c in json.replace(LEGACY_COMMAND, r"##\u005b").chars() {
        if is_unprintable(c) {
            let _ = write!(escaped, "\\u{:04x}", u32::from(c));
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// Quotes `text` as a single POSIX shell word, which [`terminal`] leaves unchanged.
pub fn shell_word(text: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "/._-+=,@:".contains(c);
    if !text.is_empty() && text.chars().all(is_plain) && !text.starts_with(['=', ':']) {
        return text.to_owned();
    }
    if !text.chars().any(is_unprintable) && !text.contains(LEGACY_COMMAND) {
        return format!("'{}'", text.replace('\'', r"'\''"));
    }
    let mut word = "$'".to_owned();
    for c in text.chars() {
        if is_unprintable(c) || matches!(c, '\'' | '\\' | '[') {
            word.extend(c.to_string().bytes().map(|byte| format!("\\{byte:03o}")));
        } else {
            word.push(c);
        }
    }
    word + "'"
}

/// The message of a GitHub workflow command. Line breaks are preserved.
pub fn github_data(text: &str) -> String {
    let text = printable_except(text, &['\n', '\r']);
    text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A")
}

/// A property value of a GitHub workflow command.
pub fn github_property(text: &str) -> String {
    github_data(text).replace(':', "%3A").replace(',', "%2C")
}

/// Text or an attribute value in XML. For a library that escapes markup itself, [`printable`] is enough.
pub fn xml(text: &str) -> String {
    let text = printable(text).replace('&', "&amp;");
    let text = text.replace('<', "&lt;").replace('>', "&gt;");
    text.replace('"', "&quot;").replace('\'', "&apos;")
}

/// One line of literal text in GitHub-flavoured Markdown: in a paragraph, a heading, a list item or a table cell.
pub fn markdown(text: &str) -> String {
    let chars: Vec<char> = printable(text).trim().chars().collect();
    let digits = chars.iter().take_while(|c| c.is_ascii_digit()).count();
    let is_word = |index: usize| chars.get(index).is_some_and(|c| c.is_alphanumeric());
    let mut escaped = String::with_capacity(text.len());
    for (index, &c) in chars.iter().enumerate() {
        let is_markup = match c {
            '\\' | '`' | '*' | '[' | ']' | '|' | '~' | '&' | '#' | '$' => true,
            '_' => index == 0 || !is_word(index - 1) || !is_word(index + 1),
            // At the start of a line, these characters begin a block: a list, a quote, or the underline of a heading or
            // a table header.
            '-' | '+' | '=' | '>' | ':' => index == 0,
            '.' | ')' => index > 0 && index == digits && !is_word(index + 1),
            _ => false,
        };
        match c {
            '<' => escaped.push_str("&lt;"),
            _ if is_markup => escaped.extend(['\\', c]),
            _ => escaped.push(c),
        }
    }
    escaped
}

/// A Markdown code span, with its backticks. Not for table cells, which end at any `|`.
pub fn markdown_code(text: &str) -> String {
    let text = printable(text);
    let text = text.trim();
    let longest_run = text.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat(longest_run + 1);
    let padding = if longest_run > 0 || text.is_empty() { " " } else { "" };
    format!("{fence}{padding}{text}{padding}{fence}")
}

/// A quoted CSV cell, or an empty one. Text that a spreadsheet would evaluate as a formula gets a leading `'`.
pub fn csv_text(text: &str) -> String {
    if text.is_empty() {
        return String::new();
    }
    let is_formula = text.trim_start().starts_with(['=', '+', '-', '@']) || text.starts_with(['\t', '\r', '\'']);
    format!("\"{}{}\"", if is_formula { "'" } else { "" }, text.replace('"', "\"\""))
}

fn is_unprintable(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{fffe}' | '\u{ffff}')
}

fn printable_except(text: &str, kept: &[char]) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if is_unprintable(c) && !kept.contains(&c) {
            escaped.extend(c.escape_default());
        } else {
            escaped.push(c);
        }
    }
    escaped
}

/// Neutralizes GitHub workflow commands in a line. The runner skips leading whitespace before it looks for `::`.
fn without_commands(line: &str) -> String {
    let (indent, rest) = line.split_at(line.len() - line.trim_start().len());
    let guard = if rest.starts_with("::") { "\\" } else { "" };
    format!("{indent}{guard}{}", rest.replace(LEGACY_COMMAND, r"##\["))
}

#[cfg(test)]
mod tests;
