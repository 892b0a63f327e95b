//! Renders the source lines around a span, with the span underlined.

use core::ops::Range;

use reports::escape;
use unicode_width::UnicodeWidthStr;

use crate::secrets::{in_toml, masked};

/// Columns from one tab stop to the next.
const TAB: usize = 4;

/// The characters and colours of an excerpt: box drawing and colours on a terminal, plain ASCII elsewhere.
struct Style {
    top: &'static str,
    bottom: &'static str,
    bar: &'static str,
    gap: &'static str,
    underline: &'static str,
    /// The start and end escape codes for line numbers.
    dim: [&'static str; 2],
    /// The start and end escape codes for the file name.
    link: [&'static str; 2],
    /// The start and end escape codes for the underline.
    highlight: [&'static str; 2],
}

const PLAIN: Style = Style {
    top: ",-",
    bottom: "`----",
    bar: "|",
    gap: ":",
    underline: "^",
    dim: ["", ""],
    link: ["", ""],
    highlight: ["", ""],
};

const FANCY: Style = Style {
    top: "╭─",
    bottom: "╰────",
    bar: "│",
    gap: "·",
    underline: "─",
    dim: ["\x1b[2m", "\x1b[0m"],
    link: ["\x1b[36;1;4m", "\x1b[0m"],
    highlight: ["\x1b[35;1m", "\x1b[0m"],
};

/// Renders the first line of `span` (a byte range of `text`) and its neighbouring lines under a `[path:line:column]`
/// heading, with secrets masked. A span past the end of the text points at the last character.
pub fn excerpt(path: &str, text: &str, span: &Range<usize>, fancy: bool) -> String {
    let style = if fancy { FANCY } else { PLAIN };
    let path = escape::terminal(path);
    let lines: Vec<&str> = text.lines().collect();
    let secrets = in_toml(text, true);
    let (at, column) = locate(text, span.start);
    let shown = at.saturating_sub(1)..lines.len().min(at + 2);
    let margin = shown.end.to_string().len().max(1);
    let blank = " ".repeat(margin + 2);

    let [on, off] = style.link;
    let mut drawn = format!(
        "{blank}{}[{on}{path}:{}:{}{off}]\n",
        style.top,
        at + 1,
        column.chars().count() + 1
    );
    for number in shown {
        let [on, off] = style.dim;
        let start = text
            .substr_range(lines[number])
            .expect("a line is a part of its text")
            .start;
        let up_to = |length: usize| {
            let part = start..start + lines[number].floor_char_boundary(length);
            printable(&masked(text, part, &secrets))
        };
        let line = up_to(lines[number].len());
        drawn.push_str(&format!(" {on}{:>margin$}{off} {} {line}\n", number + 1, style.bar));
        if number == at {
            let [on, off] = style.highlight;
            let before = up_to(column.len()).width();
            let underline = up_to(column.len() + span.len()).width().saturating_sub(before).max(1);
            let (before, underline) = (" ".repeat(before), style.underline.repeat(underline));
            drawn.push_str(&format!("{blank}{} {before}{on}{underline}{off}\n", style.gap));
        }
    }
    drawn.push_str(&format!("{blank}{}\n", style.bottom));
    drawn
}

/// Returns the 0-based number of the line that contains `byte`, and the part of that line before it.
pub(super) fn locate(text: &str, byte: usize) -> (usize, &str) {
    let last = text.char_indices().next_back().map_or(0, |(at, _)| at);
    let before = &text[..text.floor_char_boundary(byte.min(last))];
    let start = before.rfind('\n').map_or(0, |at| at + 1);
    (before.matches('\n').count(), &before[start..])
}

/// Expands the tabs in `part`, which must start a line, and escapes it for a terminal.
fn printable(part: &str) -> String {
    let mut column = 0;
    let mut printed = String::with_capacity(part.len());
    for (index, segment) in part.split('\t').map(escape::terminal).enumerate() {
        let spaces = if index > 0 { TAB - column % TAB } else { 0 };
        printed.push_str(&" ".repeat(spaces));
        printed.push_str(&segment);
        column += spaces + segment.width();
    }
    printed
}

#[cfg(test)]
mod tests {
    use super::excerpt;

    #[test]
    fn what_is_underlined_stands_below_what_is_meant() {
        let text = "a = 1\n\t\u{30c8}\u{30d4} = \"x\"\tbad\x1b[0m = 2\r\nb = 3\n";
        let start = text.find("bad").expect("is there");
        let drawn = excerpt("f.toml", text, &(start..start + 3), false);
        let expected = "   ,-[f.toml:2:11]\n 1 | a = 1\n 2 |     \u{30c8}\u{30d4} = \"x\"  bad\\u{1b}[0m = 2\n   :                 ^^^\n 3 | b = 3\n   `----\n";
        assert_eq!(drawn, expected);
    }

    #[test]
    fn secrets_are_masked_and_the_underline_moves_with_them() {
        let text = "password = '''one\ntwo'''\nconfig = { token = 'a', bad = 1 }";
        let start = text.find("bad").expect("is there");
        let drawn = excerpt("f", text, &(start..start + 3), false);
        let expected = " 2 | [redacted]'''\n 3 | config = { token = '[redacted]', bad = 1 }\n   :                                  ^^^\n";
        assert!(drawn.contains(expected), "{drawn}");
    }

    #[test]
    fn every_place_of_a_text_can_be_shown() {
        let text = "a\r\n\u{e9}\n\n[x]";
        for start in 0..=text.len() + 2 {
            for end in start..=text.len() + 2 {
                assert!(excerpt("f", text, &(start..end), false).contains("^"), "{start}..{end}");
            }
        }
    }

    #[test]
    fn a_span_of_several_lines_is_underlined_in_its_first() {
        let drawn = excerpt("f", "x = [\n 1,\n]\n", &(4..11), true);
        assert!(drawn.contains("─\x1b[0m\n"), "{drawn}");
        assert_eq!(drawn.matches("\x1b[35;1m─\x1b[0m").count(), 1, "{drawn}");
    }
}
