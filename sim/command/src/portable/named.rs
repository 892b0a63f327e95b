//! Finds the values in commands and variables that are named as secrets.

use core::ops::Range;

use sim_scenario::scenario::Role;

/// A name that has one of these anywhere is a secret's, unless it ends in one of [`ATTRIBUTES`].
const STEMS: [&str; 5] = ["password", "passwd", "passphrase", "secret", "credential"];
const ATTRIBUTES: [&str; 24] = [
    "file",
    "path",
    "dir",
    "directory",
    "location",
    "url",
    "uri",
    "endpoint",
    "env",
    "id",
    "name",
    "arn",
    "stdin",
    "source",
    "provider",
    "type",
    "mode",
    "enabled",
    "required",
    "length",
    "encryption",
    "region",
    "timeout",
    "ttl",
];
/// So is a name that ends in one of these, with or without separators.
const ENDINGS: [&str; 14] = [
    "token",
    "apikey",
    "accesskey",
    "accountkey",
    "privatekey",
    "signingkey",
    "encryptionkey",
    "masterkey",
    "licensekey",
    "requirepass",
    "masterauth",
    "cliauth",
    "authorization",
    "userinfo",
];
/// Values that switch something on or off.
const SWITCHES: [&str; 10] = ["true", "false", "yes", "no", "on", "off", "none", "null", "0", "1"];

/// A secret in a text.
pub(super) struct Named {
    /// In the form of a variable's name: `DB_PASSWORD` for `--db-password`.
    pub name: String,
    pub range: Range<usize>,
}

fn words(name: &str) -> impl Iterator<Item = &str> {
    name.split(|character: char| !character.is_ascii_alphanumeric())
        .filter(|word| !word.is_empty())
}

fn variable_name(name: &str) -> String {
    Vec::from_iter(words(name.strip_prefix("-D").unwrap_or(name)))
        .join("_")
        .to_ascii_uppercase()
}

fn is_secret(name: &str) -> bool {
    let lowercase = name
        .trim_end_matches(|character: char| character.is_ascii_digit())
        .to_ascii_lowercase();
    let words: Vec<&str> = words(&lowercase).collect();
    let joined = words.concat();
    match words[..] {
        [] | ["no", ..] => false,
        [.., "pass" | "pwd" | "pw"] => name != "PWD",
        _ if ATTRIBUTES.iter().any(|attribute| joined.ends_with(attribute)) => false,
        _ => STEMS.iter().any(|stem| joined.contains(stem)) || ENDINGS.iter().any(|ending| joined.ends_with(ending)),
    }
}

fn is_in_name(character: char) -> bool {
    character.is_ascii_alphanumeric() || "_-.".contains(character)
}

/// The secrets of a text, in order and without overlaps. Some may be references, such as `$PASSWORD`.
pub(super) fn find(role: &Role, text: &str) -> Vec<Named> {
    let is_flag = |name: &str| name.starts_with('-') && name.chars().all(is_in_name);
    let whole = match role {
        Role::Script => None,
        Role::Variable(name) => Some((name.as_str(), 0)),
        Role::ArgumentAfter(flag) if is_flag(flag) && is_secret(flag) && !text.starts_with('-') => {
            Some((flag.as_str(), 0))
        }
        Role::ArgumentAfter(_) => {
            let name = text.split_once('=').map(|(name, _)| name).filter(|name| is_flag(name));
            name.map(|name| (name, name.len() + 1))
        }
    };
    let mut found = Vec::new();
    if let Some((name, start)) = whole.filter(|(name, _)| is_secret(name)) {
        found.push(Named {
            name: variable_name(name),
            range: start..text.len(),
        });
    } else {
        let mut position = 0;
        while let Some(offset) = text[position..].find(is_in_name) {
            let start = position + offset;
            position = end_of(text, start, |character| !is_in_name(character));
            if let Some(secret) = after_name(text, start..position) {
                position = secret.range.end;
                found.push(secret);
            }
        }
    }
    found.retain(|secret| {
        let value = &text[secret.range.clone()];
        !value.is_empty() && !SWITCHES.iter().any(|switch| value.eq_ignore_ascii_case(switch))
    });
    found
}

fn end_of(text: &str, start: usize, is_end: impl FnMut(char) -> bool) -> usize {
    text[start..].find(is_end).map_or(text.len(), |length| start + length)
}

/// The secret after a word: `NAME=VALUE`, `--name VALUE`, `"name": "VALUE"`, `${NAME:-VALUE}` or `name://user:VALUE@`.
fn after_name(text: &str, word: Range<usize>) -> Option<Named> {
    let before = &text[..word.start];
    let rest = &text[word.end..];
    let name = &text[word];
    let offset = |tail: &str| text.len() - tail.len();
    if let Some(address) = rest.strip_prefix("://") {
        let start = offset(address);
        let end = end_of(text, start, |character| {
            character.is_whitespace() || "/\"'".contains(character)
        });
        let (login, _) = text[start..end].rsplit_once('@')?;
        return Some(Named {
            name: format!("{}_PASSWORD", variable_name(name)),
            range: start + login.find(':')? + 1..start + login.len(),
        });
    }
    if !is_secret(name) || before.ends_with('$') {
        return None;
    }
    let range = if before.ends_with("${") {
        let start = offset(rest.strip_prefix(":-")?);
        start..end_of(text, start, |character| character == '}')
    } else if let Some(value) = rest.strip_prefix('=') {
        value_at(text, offset(value))
    } else if name.starts_with('-') {
        let value = rest.strip_prefix(' ')?.trim_start_matches([' ', '\\', '\r', '\n']);
        (!value.starts_with('-')).then(|| value_at(text, offset(value)))?
    } else {
        let value = ["\":", "':", ": ", " = "]
            .iter()
            .find_map(|separator| rest.strip_prefix(separator))?
            .trim_start();
        let credentials = ["Bearer ", "Basic "]
            .iter()
            .find_map(|scheme| value.strip_prefix(scheme));
        value_at(text, offset(credentials.unwrap_or(value)))
    };
    Some(Named {
        name: variable_name(name),
        range,
    })
}

/// A quoted value without its quotes, or a word of the shell.
fn value_at(text: &str, start: usize) -> Range<usize> {
    let rest = &text[start..];
    if let Some(quoted) = rest.strip_prefix("\\\"") {
        return start + 2..start + 2 + quoted.find("\\\"").unwrap_or(quoted.len());
    }
    let quote = rest.chars().next().filter(|character| "\"'".contains(*character));
    let start = start + usize::from(quote.is_some());
    let mut is_escaped = false;
    let end = end_of(text, start, |character| {
        if std::mem::take(&mut is_escaped) {
            return false;
        }
        is_escaped = character == '\\' && quote != Some('\'');
        match quote {
            Some(quote) => character == quote,
            None => character.is_whitespace() || "\"';&|<>)".contains(character),
        }
    });
    start..end
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(role: &Role, text: &str) -> String {
        let secrets = find(role, text).into_iter();
        Vec::from_iter(secrets.map(|secret| format!("{}={}", secret.name, &text[secret.range]))).join(" | ")
    }

    #[test]
    fn secrets_are_found_in_scripts() {
        for (script, expected) in [
            (
                "PGPASSWORD=a psql; app --db-password 'b é'&&x",
                "PGPASSWORD=a | DB_PASSWORD=b é",
            ),
            (
                r#"java -Dapi.key="a\"b" --token=c\ d e"#,
                r#"API_KEY=a\"b | TOKEN=c\ d"#,
            ),
            (
                "psql postgres://me:p@ss@db/x?sslpassword=b&c=d",
                "POSTGRES_PASSWORD=p@ss | SSLPASSWORD=b",
            ),
            (
                r#"curl -H 'Authorization: Bearer a' -d '{"clientSecret": "b"}'"#,
                "AUTHORIZATION=a | CLIENTSECRET=b",
            ),
            (
                r#"app "Module password=\"a\";" ${DB_PASS:-b}"#,
                "PASSWORD=a | DB_PASS=b",
            ),
            (
                "app --no-password db --password-file f --max-tokens 5 --key id --bypass x",
                "",
            ),
            (
                "ALLOW_EMPTY_PASSWORD=yes PWD=/x app --password --verbose http://db:80/a@b ${secret:TOKEN}",
                "",
            ),
        ] {
            assert_eq!(found(&Role::Script, script), expected);
        }
    }

    #[test]
    fn an_argument_or_a_variable_is_one_value() {
        let after = |flag: &str| Role::ArgumentAfter(flag.to_owned());
        assert_eq!(found(&after("--requirepass"), "a; b"), "REQUIREPASS=a; b");
        assert_eq!(found(&after("app"), "--token=a; b"), "TOKEN=a; b");
        assert_eq!(found(&after("--token=secret"), "orders"), "");
        assert_eq!(
            found(&Role::Variable("SECRET_KEY_BASE".to_owned()), "a b"),
            "SECRET_KEY_BASE=a b"
        );
        assert_eq!(
            found(&Role::Variable("CACHE".to_owned()), "redis://:a@cache"),
            "REDIS_PASSWORD=a"
        );
    }
}
