//! Finds the secrets in scenario files and on the command line.
//!
//! The values found are registered with [`reports::secrets::hide`]. When the user's text is quoted verbatim, it is also
//! [`masked`] by position. That covers passwords such as `postgres`, which are too common to replace in all output.
//! Files are only tokenized, not parsed, because an invalid file must not leak its secrets either.

pub mod detect;

use core::ops::Range;

use reports::secrets::{MASK, hide};
use toml_parser::Source;
use toml_parser::lexer::TokenKind;

use self::detect::Role;

const QUOTES: [char; 2] = ['"', '\''];
/// The tables whose keys are the names of settings, variables or headers.
const TABLES: [&str; 5] = ["config", "consumer", "producer", "env", "headers"];
/// The arrays of tables whose entries a dotted key addresses by name, as in `workers.billing.count`.
const LISTS: [&str; 11] = [
    "topics",
    "producers",
    "consumers",
    "workers",
    "groups",
    "services",
    "programs",
    "requests",
    "pipelines",
    "invariants",
    "schemas",
];

/// Hides the secrets of a scenario file in all output, except those that the file also uses as a `name` or `group`.
pub fn hide_in_file(text: &str) {
    for range in in_toml(text, false) {
        let value = &text[range];
        let is_name = |key: &str| {
            QUOTES
                .iter()
                .any(|quote| text.contains(&format!("{key} = {quote}{value}{quote}")))
        };
        if !is_name("name") && !is_name("group") {
            hide_literal(value);
        }
    }
}

/// Hides the secrets of a command line in all output.
pub fn hide_in_arguments(arguments: &[String]) {
    for (previous, argument) in arguments.iter().zip(arguments.iter().skip(1)) {
        let (flag, value) = match argument.split_once('=') {
            Some((flag @ ("--set" | "--vary"), value)) => (flag, value),
            _ => (previous.as_str(), argument.as_str()),
        };
        let ranges = match flag {
            "--set" | "--vary" => in_assignment(value),
            _ => in_value(&Role::ArgumentAfter(flag.to_owned()), value, 0..value.len()),
        };
        ranges.into_iter().for_each(|range| hide_literal(&value[range]));
    }
}

/// Masks the secrets in a `KEY=VALUE` argument of `--set`.
pub fn masked_assignment(text: &str) -> String {
    masked(text, 0..text.len(), &in_assignment(text))
}

/// Returns the range `part` of `text` with each secret replaced by a mask. `secrets` must be sorted by start.
pub(crate) fn masked(text: &str, part: Range<usize>, secrets: &[Range<usize>]) -> String {
    let (mut shown, mut position) = (String::new(), part.start);
    for secret in secrets.iter().take_while(|secret| secret.start < part.end) {
        if secret.end > position {
            shown.extend([&text[position..secret.start.max(position)], MASK]);
            position = secret.end.min(part.end);
        }
    }
    shown + &text[position..part.end]
}

/// The byte ranges of the secrets in a TOML text, which need not be valid.
pub(crate) fn in_toml(text: &str, searches_comments: bool) -> Vec<Range<usize>> {
    let mut secrets = Vec::new();
    // A word is a run of tokens without separators: a dotted key, or a value, even with unbalanced quotes.
    let (mut word, mut previous, mut separator) = (0..0, "", TokenKind::Newline);
    for token in Source::new(text).lex() {
        let (kind, span) = (token.kind(), token.span().start()..token.span().end());
        if kind.encoding().is_some() || matches!(kind, TokenKind::Atom | TokenKind::Dot) {
            word = if word.is_empty() { span } else { word.start..span.end };
            continue;
        }
        if !word.is_empty() {
            let inner = unquoted(text, word.clone());
            let role = match separator {
                TokenKind::Equals => Role::Variable(setting(previous)),
                // The `=` is missing, or the line is written like YAML.
                TokenKind::Whitespace if inner != word || previous.ends_with(':') => Role::Variable(setting(previous)),
                TokenKind::Comma => Role::ArgumentAfter(previous.to_owned()),
                _ => Role::Script,
            };
            for mut secret in in_value(&role, text, inner.clone()) {
                if secret == word {
                    // A password without quotes may contain separators.
                    let rest = text[word.end..].split(char::is_whitespace).next().unwrap_or_default();
                    secret.end += rest.trim_end_matches([',', '}', ']']).len();
                }
                secrets.push(secret);
            }
            (word, previous, separator) = (0..0, &text[inner], TokenKind::Whitespace);
        }
        match kind {
            TokenKind::Comment if searches_comments => {
                let comment = text[span.clone()].trim_start_matches('#');
                let start = span.end - comment.len();
                let found = in_toml(comment, false).into_iter();
                secrets.extend(found.map(|secret| start + secret.start..start + secret.end));
            }
            TokenKind::Whitespace | TokenKind::Comment => {}
            TokenKind::Newline if separator == TokenKind::Comma => {}
            kind => separator = kind,
        }
    }
    secrets
}

fn in_assignment(text: &str) -> Vec<Range<usize>> {
    match text.split_once('=') {
        Some((_, value)) if value.trim().parse::<toml::Value>().is_ok() => in_toml(text, false),
        Some((key, _)) => in_value(&Role::Variable(setting(key)), text, key.len() + 1..text.len()),
        None => Vec::new(),
    }
}

/// The byte ranges of the secrets within the range `value` of `text`. References to secrets do not count.
fn in_value(role: &Role, text: &str, value: Range<usize>) -> Vec<Range<usize>> {
    if text[value.clone()].contains("PRIVATE KEY-----") {
        return vec![value];
    }
    let found = detect::find(role, &text[value.clone()]).into_iter();
    let found = found.map(|secret| value.start + secret.range.start..value.start + secret.range.end);
    found
        .filter(|secret| detect::is_literal(&text[secret.clone()]))
        .collect()
}

/// Hides a TOML string both as written and with its escapes resolved.
fn hide_literal(value: &str) {
    hide(value);
    if let Ok(toml::Value::String(unescaped)) = format!("\"{value}\"").parse() {
        hide(&unescaped);
    }
}

fn unquoted(text: &str, word: Range<usize>) -> Range<usize> {
    let inner = text[word.clone()].trim_start_matches(QUOTES);
    let start = word.end - inner.len();
    start..start + inner.trim_end_matches(QUOTES).len()
}

/// Strips the table names from a dotted key, so that a producer called `password-resets` does not make its keys look
/// secret.
fn setting(key: &str) -> String {
    let key = key.replace(QUOTES, "");
    let parts = Vec::from_iter(key.split('.'));
    let last = parts.len() - 1;
    let start = match parts[..last].iter().position(|part| TABLES.contains(part)) {
        Some(table) => table + 1,
        None if LISTS.contains(&parts[0]) => last,
        None => 0,
    };
    parts[start..].join(".")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(text: &str) -> String {
        masked(text, 0..text.len(), &in_toml(text, true)).replace(MASK, "*")
    }

    #[test]
    fn a_file_is_masked_whether_it_is_valid_or_not() {
        // `§` stands for the secret.
        for text in [
            r#""ssl.key.password" = "§""#,
            r#"config = { acks = 1, ssl.keystore.key = '§', "basic.auth.user.info" = "§" }"#,
            r#""sasl.jaas.config" = "PlainLoginModule required username=\"me\" password=\"§\";""#,
            r#""sasl.jaas.config" = "PlainLoginModule required username="me" password="§" ;""#,
            "sasl_plain_password = \"\"\"§\"\"\"\nrate = 5",
            "\"sasl.password\" = \"§\nrate = 5",
            "sasl.password = § # no quotes",
            "sasl.password: §",
            r#""sasl.password" "§""#,
            r#"# "ssl.key.password" = "§""#,
            "command = [\"app\", \"--token\",\n  \"§\"]",
            r#"env = { DB = "postgres://me:§@db/shop", API_KEY = "§" }"#,
        ] {
            assert_eq!(shown(&text.replace('§', "Zq7")), text.replace('§', "*"));
        }
        assert_eq!(shown("password = a#b,c=\nrate = 5"), "password = *\nrate = 5");
        assert_eq!(
            shown("\"ssl.key.pem\" = '-----BEGIN PRIVATE KEY-----\\nabc'"),
            "\"ssl.key.pem\" = '*'"
        );
    }

    #[test]
    fn names_and_references_are_no_secrets() {
        let text = r#"
            # The password service keeps its secret well.
            topics = [{ name = "password-resets", partitions = 3 }]
            users = [{ name = "me", password_env = "KAFKA_PASSWORD" }]
            env = { TOKEN = "${secret:TOKEN}", PASSWORD = "$PASSWORD" }
        "#;
        assert_eq!(shown(text), text);
    }

    #[test]
    fn an_assignment_is_judged_by_the_name_of_its_setting() {
        for text in [
            "producers.api.config.ssl.key.password=§",
            r#"workers.0.consumer."sasl.password"="§""#,
            r#"producers.api.config={ acks = 1, "ssl.key.password" = "§" }"#,
            "programs.app.env.DB=postgres://me:§@db",
            "producers.password-resets.rate=25",
            "workers.secrets.commit=after",
            "topics.tokens.config.retention.ms=60000",
        ] {
            assert_eq!(masked_assignment(&text.replace('§', "Zq7")), text.replace('§', MASK));
        }
    }

    proptest::proptest! {
        #[test]
        fn any_text_can_be_masked(text in r#"(password|--token|x://|[ =:@'"\\#,.{}é\n]|abcd1234){0,16}"#) {
            let file = shown(&format!("password = 'Zq7'\n{text}"));
            let assignment = masked_assignment(&format!("password=Zq7{text}"));
            proptest::prop_assert!(!file.contains("Zq7") && !assignment.contains("Zq7"));
        }
    }
}
