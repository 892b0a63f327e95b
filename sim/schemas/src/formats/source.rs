//! A minimal tokenizer that finds the comments and strings in a schema. Their syntax is alike in all three formats.

/// Replaces comments with spaces, so that errors keep their line and column.
pub(crate) fn without_comments(text: &str) -> String {
    let mut plain = String::new();
    for token in tokens(text) {
        if token.starts_with("//") || token.strip_prefix("/*").is_some_and(|rest| rest.ends_with("*/")) {
            plain.extend(token.chars().map(|c| if c == '\n' { c } else { ' ' }));
        } else {
            plain.push_str(token);
        }
    }
    plain
}

/// The maximum nesting depth of brackets.
pub(super) fn nesting(text: &str) -> usize {
    let depths = tokens(text).scan(0_usize, |depth, token| {
        match token {
            "{" | "[" => *depth += 1,
            "}" | "]" => *depth = depth.saturating_sub(1),
            _ => {}
        }
        Some(*depth)
    });
    depths.max().unwrap_or(0)
}

/// Splits a text into comments, strings and single characters.
fn tokens(mut text: &str) -> impl Iterator<Item = &str> {
    core::iter::from_fn(move || {
        let length = match text.chars().next()? {
            '/' if text.starts_with("//") => text.find(['\r', '\n']),
            '/' if text.starts_with("/*") => text[2..].find("*/").map(|end| end + 4),
            quote @ ('"' | '\'') => {
                let mut is_escaped = true;
                let end = text.find(|c| {
                    let is_end = c == '\n' || c == quote && !is_escaped;
                    is_escaped = c == '\\' && !is_escaped;
                    is_end
                });
                end.map(|end| end + 1)
            }
            first => Some(first.len_utf8()),
        };
        let (token, rest) = text.split_at(length.unwrap_or(text.len()));
        text = rest;
        Some(token)
    })
}
