//! Replaces `${NAME}` in a program's variables and arguments.

use std::ffi::OsString;
use std::io;
use std::path::Path;

/// The maximum number of bytes that may be inserted into one argument or variable, and into a whole command. These are
/// Linux's limits.
const MAX_IN_TEXT: usize = 128 << 10;
const MAX_IN_COMMAND: usize = 2 << 20;

/// Appends a program's `env` to `builtin`. Values in `env` can refer to the `builtin` variables and to Trial's own
/// environment.
pub fn variables(builtin: &[(OsString, OsString)], env: &[(String, String)]) -> io::Result<Vec<(OsString, OsString)>> {
    let lookup = |name: &str| find(builtin, name).or_else(|| std::env::var_os(name));
    let mut variables = builtin.to_vec();
    let mut budget = MAX_IN_COMMAND;
    for (name, value) in env {
        let value = expand(value, lookup, &mut budget).ok_or_else(|| too_long(&format!("the variable {name:?}")))?;
        variables.push((name.into(), value));
    }
    Ok(variables)
}

/// Expands `variables` in a command line.
pub fn arguments(argv: &[OsString], variables: &[(OsString, OsString)]) -> io::Result<Vec<OsString>> {
    // Do not expand inside a shell's script: the shell does that itself, and would execute a pasted value as code.
    let literal_from = argv.windows(2).position(starts_script).unwrap_or(usize::MAX);
    let mut budget = MAX_IN_COMMAND;
    let words = argv.iter().enumerate().map(|(index, word)| match word.to_str() {
        Some(word) if index < literal_from => expand(word, |name| find(variables, name), &mut budget)
            .ok_or_else(|| too_long(&format!("argument {index}"))),
        _ => Ok(word.clone()),
    });
    words.collect()
}

fn find(variables: &[(OsString, OsString)], name: &str) -> Option<OsString> {
    let found = variables.iter().rfind(|(known, _)| known == name);
    found.map(|(_, value)| value.clone())
}

/// Whether two arguments are a shell and an option, such as `sh -c`.
fn starts_script(words: &[OsString]) -> bool {
    let name = Path::new(&words[0]).file_name().and_then(|name| name.to_str());
    matches!(name, Some("sh" | "ash" | "bash" | "dash" | "ksh" | "zsh"))
        && words[1].as_encoded_bytes().starts_with(b"-")
}

fn too_long(what: &str) -> io::Error {
    io::Error::other(format!(
        "{what} is too long once `${{NAME}}` is replaced: the limit is {} KiB for one, and {} MiB for all\n  \
         hint: pass large values in a file",
        MAX_IN_TEXT >> 10,
        MAX_IN_COMMAND >> 20
    ))
}

/// Replaces each `${NAME}` that `lookup` knows, and `$${NAME}` by `${NAME}`. `None` if the values exceed a limit.
///
/// Other names stay as they are written, because frameworks such as Spring resolve their own placeholders.
fn expand(text: &str, lookup: impl Fn(&str) -> Option<OsString>, budget: &mut usize) -> Option<OsString> {
    let mut parts = text.split("${");
    let mut expanded = OsString::from(parts.next().unwrap_or_default());
    let mut text_budget = MAX_IN_TEXT;
    for (before, part) in text.split("${").zip(parts) {
        match part
            .split_once('}')
            .and_then(|(name, tail)| Some((lookup(name)?, tail)))
        {
            Some(_) if before.ends_with('$') => expanded.push(format!("{{{part}")),
            Some((value, tail)) => {
                text_budget = text_budget.checked_sub(value.len())?;
                *budget = budget.checked_sub(value.len())?;
                expanded.push(value);
                expanded.push(tail);
            }
            None => expanded.push(format!("${{{part}")),
        }
    }
    Some(expanded)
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
            assert_eq!(expand(text, lookup, &mut 100).unwrap(), expected);
        }
    }

    #[test]
    fn one_argument_and_all_together_have_a_limit() {
        let variables = [("A".into(), "x".repeat(100_000).into())];
        let expanded = |word: &str, count| arguments(&vec![word.into(); count], &variables);
        assert_eq!(expanded("${A}", 20).unwrap()[19].len(), 100_000);
        let error = expanded("${A}", 21).unwrap_err();
        assert!(error.to_string().starts_with("argument 20 is too long"));
        assert!(expanded("${A}${A}", 1).is_err());
    }
}
