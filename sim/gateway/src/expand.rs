//! Replaces `${NAME}` in a program's variables and arguments.

use std::ffi::OsString;

/// Replaces each `${NAME}` that `lookup` knows, and `$${NAME}` by `${NAME}`.
///
/// Other names stay as they are written, because frameworks such as Spring resolve their own placeholders.
pub fn expand(text: &str, lookup: impl Fn(&str) -> Option<OsString>) -> OsString {
    let mut expanded = OsString::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("${") {
        expanded.push(before);
        rest = after;
        let known = after
            .split_once('}')
            .and_then(|(name, tail)| Some((lookup(name)?, tail)));
        match known {
            Some(_) if before.ends_with('$') => expanded.push("{"),
            Some((value, tail)) => {
                expanded.push(value);
                rest = tail;
            }
            None => expanded.push("${"),
        }
    }
    expanded.push(rest);
    expanded
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_known_names_are_replaced_and_only_once() {
        let lookup = |name: &str| (name == "A").then(|| "<${A}>".into());
        for (text, expected) in [
            ("${A}/x/${A}", "<${A}>/x/<${A}>"),
            ("$A ${b.c} ${} ${A", "$A ${b.c} ${} ${A"),
            ("$${A} $${B} pa$$word", "${A} $${B} pa$$word"),
            ("${b:${A}}", "${b:<${A}>}"),
        ] {
            assert_eq!(expand(text, lookup), expected);
        }
    }
}
