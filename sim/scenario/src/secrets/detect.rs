//! Heuristics that detect secrets in settings, commands, variables and requests. They are used both for imports and for
//! Trial's output.

use core::ops::Range;

/// How a text is passed to a program.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Role {
    /// A command line for the shell.
    Script,
    /// A command-line argument. Holds the preceding argument, which is empty for the first one.
    ArgumentAfter(String),
    /// The value of the variable with this name.
    Variable(String),
}

/// A name that contains one of these denotes a secret, unless it ends in one of [`ATTRIBUTES`].
const STEMS: [&str; 4] = ["passw", "passphrase", "secret", "credential"];
const ATTRIBUTES: [&str; 27] = [
    "file",
    "path",
    "dir",
    "directory",
    "location",
    "url",
    "uri",
    "endpoint",
    "env",
    "keyid",
    "tokenid",
    "credentialid",
    "credentialsid",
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
/// Like [`ATTRIBUTES`], but matched only as a whole word, so that `count` does not match `account`.
const ATTRIBUTE_WORDS: [&str; 19] = [
    "id",
    "topic",
    "queue",
    "table",
    "host",
    "port",
    "issuer",
    "audience",
    "algorithm",
    "prefix",
    "size",
    "count",
    "limit",
    "rounds",
    "ms",
    "seconds",
    "minutes",
    "hours",
    "days",
];
/// A name that ends in one of these, ignoring separators, denotes a secret.
const ENDINGS: [&str; 6] = ["token", "pwd", "masterauth", "cliauth", "authorization", "userinfo"];
/// A name that ends in `key` denotes a secret, unless one of these words precedes `key`.
const PLAIN_KEYS: [&str; 14] = [
    "partition",
    "message",
    "record",
    "routing",
    "shard",
    "sort",
    "group",
    "foreign",
    "unique",
    "id",
    "idempotency",
    "cache",
    "object",
    "public",
];
/// Suffixes that may follow the name of a key, as in `STRIPE_KEY_PROD` or `SIGNING_KEY_V2`.
const VARIANTS: [&str; 10] = [
    "live",
    "prod",
    "production",
    "staging",
    "test",
    "dev",
    "old",
    "new",
    "hex",
    "v",
];
/// If a name contains one of these words and its value is a short number, it is a setting and not a secret.
const BOUNDS: [&str; 7] = ["max", "min", "num", "interval", "attempts", "expiry", "expiration"];
/// The schemes that precede the credentials in an `Authorization` header.
const SCHEMES: [&str; 2] = ["Bearer ", "Basic "];
/// A value with one of these extensions is the path of a key, not the key itself.
const KEY_FILES: [&str; 3] = [".pem", ".key", ".p12"];
/// Values that switch something on or off.
const SWITCHES: [&str; 10] = ["true", "false", "yes", "no", "on", "off", "none", "null", "0", "1"];

/// How many bytes to search for the `@` that ends `user:password`.
const LONGEST_LOGIN: usize = 4 << 10;

/// A secret in a text.
pub struct NamedSecret {
    /// The secret's name as an environment variable: `DB_PASSWORD` for `--db-password`.
    pub name: String,
    /// The byte range of the secret's value in the text.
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

/// Whether a variable, a flag or a field of this name holds a secret. `value` is empty if it is unknown.
pub fn is_secret(name: &str, value: &str) -> bool {
    let lowercase = name
        .trim_end_matches(|character: char| character.is_ascii_digit())
        .to_ascii_lowercase();
    let mut words: Vec<&str> = words(&lowercase).collect();
    words.pop_if(|last| VARIANTS.contains(last));
    let joined = words.concat();
    let ends_in = |endings: &[&str]| endings.iter().any(|ending| joined.ends_with(ending));
    match words[..] {
        _ if SWITCHES.iter().any(|switch| value.eq_ignore_ascii_case(switch)) => false,
        [] | ["no", ..] => false,
        ["max" | "min" | "num", ..] if value.is_empty() && joined.ends_with("tokens") => false,
        _ if is_quantity(value) && words.iter().any(|word| BOUNDS.contains(word)) => false,
        // Vault's AppRole calls its password a "secret id".
        ["vault", .., "secret", "id"] => true,
        [.., "pass" | "pwd" | "pw"] | ["oldpwd"] => name != "PWD" && name != "OLDPWD",
        ["cookie"] => true,
        // librdkafka's `ssl.key.pem` is the key itself.
        [.., "key", "pem"] => !value.ends_with(".pem"),
        [.., "cookie"] if value.contains('=') => true,
        [.., last] if ATTRIBUTE_WORDS.contains(&last) || ends_in(&ATTRIBUTES) => false,
        _ if STEMS.iter().any(|stem| joined.contains(stem)) || ends_in(&ENDINGS) => true,
        _ if KEY_FILES.iter().any(|extension| value.ends_with(extension)) => false,
        [.., "header"] => SCHEMES.iter().any(|scheme| value.starts_with(scheme)),
        // The `--key` flag of a Kafka tool is a record key.
        ["key"] => name == "KEY",
        [.., kind, "key"] => !PLAIN_KEYS.contains(&kind),
        [.., "signing" | "encryption" | "access", "keys"] => true,
        [.., last] if last.ends_with("key") => !PLAIN_KEYS.contains(&last.trim_end_matches("key")),
        [.., last] if last.ends_with("pass") => !ends_in(&["bypass", "compass", "askpass"]),
        _ if joined.contains("apikey") || joined.contains("privatekey") => true,
        _ if joined.contains("jaas") => value.contains('='),
        _ => words.iter().any(|word| word.ends_with("token") || *word == "tokens") && !is_quantity(value),
    }
}

/// Whether a value is a short number, perhaps with a unit: `512`, `15m`.
fn is_quantity(value: &str) -> bool {
    let number = value.trim_end_matches(['m', 's', 'h', 'd', 'k']);
    value.len() <= 10 && number.parse::<f64>().is_ok()
}

/// Whether a text is a JAAS entry. Its secret options are found one by one, so that redacting them leaves the rest of
/// the entry valid.
fn is_jaas(text: &str) -> bool {
    text.contains("LoginModule")
}

fn is_web_token(text: &str) -> bool {
    text.starts_with("eyJ") && text.split('.').count() == 3
}

fn is_in_name(character: char) -> bool {
    character.is_ascii_alphanumeric() || "_-.".contains(character)
}

/// The secrets of a text, in order and without overlaps. Some may be references, such as `$PASSWORD`.
pub fn find(role: &Role, text: &str) -> Vec<NamedSecret> {
    let is_flag = |name: &str| name.starts_with('-') && name.chars().all(is_in_name);
    let whole_value = match role {
        Role::Script => None,
        Role::Variable(name) => Some((name.as_str(), 0)),
        Role::ArgumentAfter(flag) if is_flag(flag) && is_secret(flag, text) && !text.starts_with('-') => {
            Some((flag.as_str(), 0))
        }
        Role::ArgumentAfter(_) => {
            let name = text.split_once('=').map(|(name, _)| name).filter(|name| is_flag(name));
            name.map(|name| (name, name.len() + 1))
        }
    };
    let is_jaas = is_jaas(text);
    let mut found = Vec::new();
    if let Some((name, start)) = whole_value
        && !is_jaas
        && (is_secret(name, &text[start..]) || is_web_token(text))
    {
        found.push(NamedSecret {
            name: variable_name(name),
            range: start..text.len(),
        });
    } else {
        let mut position = 0;
        while let Some(offset) = text[position..].find(is_in_name) {
            let start = position + offset;
            position = end_of(text, start, |character| !is_in_name(character));
            if let Some(secret) = in_login(text, start..position).or_else(|| after_name(text, start..position, is_jaas))
            {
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

/// Whether a value is a short or plain word, such as `postgres`, that could also name a user, a database or a topic.
pub fn is_ordinary_word(value: &str) -> bool {
    value.len() < 8 || value.len() < 12 && value.bytes().all(|byte| byte.is_ascii_lowercase())
}

/// The variable that a value such as `$NAME` or `${NAME}` stands for.
pub fn referenced(value: &str) -> Option<&str> {
    let name = value.strip_prefix('$')?;
    let name = name
        .strip_prefix('{')
        .and_then(|name| name.strip_suffix('}'))
        .unwrap_or(name);
    name.bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
        .then_some(name)
}

/// Whether a value is a secret itself, and not a placeholder or a reference to one.
pub fn is_literal(value: &str) -> bool {
    let has_placeholder = ["${secret:", "${id}", "${id:", "${uuid}"]
        .iter()
        .any(|placeholder| value.contains(placeholder));
    referenced(value).is_none() && !has_placeholder && !value.starts_with("$(")
}

fn end_of(text: &str, start: usize, is_end: impl FnMut(char) -> bool) -> usize {
    text[start..].find(is_end).map_or(text.len(), |length| start + length)
}

/// Finds the secret in an address that starts at `word`: `scheme://user:VALUE@`, `https://VALUE@`, or `user:VALUE@` as
/// in Go's `user:VALUE@tcp(host)/database`.
fn in_login(text: &str, word: Range<usize>) -> Option<NamedSecret> {
    let is_delimiter = |character: char| character.is_whitespace() || "\"'".contains(character);
    let name = &text[word.clone()];
    let rest = text[word.end..].strip_prefix(':')?;
    let rest = &rest[..rest.floor_char_boundary(LONGEST_LOGIN)];
    let rest = rest.split(is_delimiter).next()?;
    if let Some(address) = rest.strip_prefix("//") {
        let secret = in_url(name, address)?;
        let start = word.end + "://".len();
        return Some(NamedSecret {
            name: format!("{}_PASSWORD", variable_name(name)),
            range: start + secret.start..start + secret.end,
        });
    }
    let (password, host) = rest.rsplit_once('@')?;
    // Oracle has `jdbc:oracle:thin:user/VALUE@host`.
    if name == "jdbc" && password.starts_with("oracle:") {
        return Some(NamedSecret {
            name: "ORACLE_PASSWORD".to_owned(),
            range: word.end + 2 + password.find('/')?..word.end + 1 + password.len(),
        });
    }
    let starts_value = text[..word.start]
        .chars()
        .next_back()
        .is_none_or(|before| before == '=' || is_delimiter(before));
    let is_go = ["tcp(", "unix(", "(", "/"]
        .iter()
        .any(|network| host.starts_with(network));
    // Address lists, image references, mail addresses and Kafka principals also look like `a:b@c`.
    let is_other = password.contains(':') || host.starts_with("sha256:") || matches!(name, "mailto" | "User");
    (starts_value && !password.contains("://") && name != "jdbc" && (is_go || !is_other)).then(|| NamedSecret {
        name: "DSN_PASSWORD".to_owned(),
        range: word.end + 1..word.end + 1 + password.len(),
    })
}

/// The byte range of the secret in `address`, the part of a URL after `scheme://`.
fn in_url(scheme: &str, address: &str) -> Option<Range<usize>> {
    let authority = address.split('/').next()?;
    let first = authority.find([':', '@'])?;
    let Some(after_colon) = authority[first..].strip_prefix(':') else {
        let login = &authority[..authority.rfind('@')?];
        // Web services accept an API key as the user name. Databases do not.
        let is_key = matches!(scheme, "http" | "https" | "nats") && !login.contains('?');
        let start = login.find(':').map(|colon| colon + 1).or(is_key.then_some(0))?;
        return Some(start..login.len());
    };
    let is_port = after_colon.split([';', '?', ',']).next()?.parse::<u16>().is_ok();
    let end = match authority.rfind('@') {
        Some(_) if is_port && after_colon.contains('=') => return None,
        None if is_port || authority.contains(['$', '[', '{']) => return None,
        // A password in Base64 may have a slash.
        end => end.or_else(|| address.find('@'))?,
    };
    Some(first + 1..end)
}

/// The secret after a word: `NAME=VALUE`, `--name VALUE`, `"name": "VALUE"` or `${NAME:-VALUE}`.
fn after_name(text: &str, word: Range<usize>, is_jaas: bool) -> Option<NamedSecret> {
    let before = &text[..word.start];
    let rest = &text[word.end..];
    let name = &text[word];
    let offset = |tail: &str| text.len() - tail.len();
    let is_query_key = name == "key" && before.ends_with(['?', '&']);
    let is_secret = |value: &str| is_secret(name, value) || is_query_key || is_jaas && name.starts_with("user_");
    if !is_secret("") || before.ends_with('$') {
        return None;
    }
    let range = if before.ends_with("${") {
        let start = offset(rest.strip_prefix(":-")?);
        start..end_of(text, start, |character| character == '}')
    } else if is_jaas && let Some(value) = rest.trim_start().strip_prefix('=') {
        value_at(text, offset(value.trim_start()))
    } else if let Some(value) = rest.strip_prefix('=') {
        let value = value_at(text, offset(value));
        // In `cache:6379,password=VALUE,ssl=true`, commas separate the options.
        let comma = text[value.clone()].find(',').filter(|_| before.ends_with(','));
        value.start..comma.map_or(value.end, |length| value.start + length)
    } else if name.starts_with('-') {
        let value = rest.strip_prefix(' ')?.trim_start_matches([' ', '\\', '\r', '\n']);
        (!value.starts_with('-')).then(|| value_at(text, offset(value)))?
    } else {
        let value = ["\":", "':", ": ", " = "]
            .iter()
            .find_map(|separator| rest.strip_prefix(separator))?
            .trim_start();
        let credentials = SCHEMES.iter().find_map(|scheme| value.strip_prefix(scheme));
        value_at(text, offset(credentials.unwrap_or(value)))
    };
    // In SQL, `a.order_key = b.order_key` compares two columns.
    let is_join = rest.starts_with(" = ") && text[range.clone()].ends_with("_key");
    (!is_join && is_secret(&text[range.clone()])).then(|| NamedSecret {
        name: variable_name(name),
        range,
    })
}

/// The byte range of the value at `start`: a quoted string without its quotes, or a shell word.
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
    fn variables_are_judged_by_name_and_shape() {
        for (variable, expected) in [
            ("PAYMENT_KEY=abc", "abc"),
            ("stripeKey=abc", "abc"),
            ("SENDGRID_KEY=abc", "abc"),
            ("DBPASS=1234", "1234"),
            ("API_TOKENS=abc,def", "abc,def"),
            ("GITHUB_TOKEN_CI=abc", "abc"),
            ("DSN=shop:a:b@c@tcp(db:3306)/shop", "a:b@c"),
            ("DSN=shop:abc@/shop", "abc"),
            ("DSN=https://abc@errors.invalid/1", "abc"),
            ("DB=postgres://me@corp:abc@db/x", "abc"),
            ("DB=jdbc:postgresql://me:a/b@db/x", "a/b"),
            ("DB=jdbc:sqlserver://db:1433;user=me@corp;password=abc", "abc"),
            ("CACHE=cache:6379,password=abc,ssl=true", "abc"),
            (
                "SASL_JAAS_CONFIG=PlainLoginModule required username='me' password='a' user_me='b';",
                "a b",
            ),
            ("API_KEY_LIVE=abc", "abc"),
            ("API_TOKEN_SENDGRID=abc", "abc"),
            ("CLIENT_SECRET_ANDROID=abc", "abc"),
            ("VAULT_SECRET_ID=abc", "abc"),
            ("ACCESSTOKEN_PROD=abc", "abc"),
            ("PAYMENT_KEY_LIVE=abc", "abc"),
            ("ENCRYPTION_KEY_V2=abc", "abc"),
            ("SIGNING_KEYS=abc", "abc"),
            ("MAPS_URL=https://maps.invalid/api?key=abc&q=1", "abc"),
            ("JAAS=PlainLoginModule required password= 'a' user_me ='b';", "a b"),
            ("AUTH_TOKEN_HEADER=Bearer abc", "Bearer abc"),
            ("DB=jdbc:oracle:thin:me/abc@db:1521/x", "abc"),
            ("SESSION=eyJa.eyJb.c", "eyJa.eyJb.c"),
            ("Set-Cookie=s=abc", "s=abc"),
            ("SESSION_COOKIE=sid", ""),
            ("PASSWORD_MAX_ATTEMPTS=5", ""),
            ("SECRET_ROTATION_INTERVAL=30s", ""),
            ("LLM_MAX_TOKEN=512", ""),
            ("PARTITION_KEY_V2=customer", ""),
            ("ACCESS_KEY_ID=abc", ""),
            ("API_KEY_HEADER=X-Key", ""),
            ("TLS_KEY=certs/client.pem", ""),
            ("MAX_TOKENS=512", ""),
            ("LLM_OUTPUT_TOKENS=4096", ""),
            ("TOKEN_EXPIRY=15m", ""),
            ("TOKENIZER=bert", ""),
            ("PASSWORD_RESET_TOPIC=resets", ""),
            ("PARTITION_KEY=customer", ""),
            ("OLDPWD=/home", ""),
            ("DB=postgres://shop@db:5432/shop", ""),
            ("DB=jdbc:oracle:thin:@//db:1521/x", ""),
            ("IMAGE=postgres:16@sha256:abc", ""),
            ("QUERY=SELECT 1 FROM a JOIN b ON a.order_key = b.order_key", ""),
        ] {
            let (name, text) = variable.split_once('=').unwrap();
            let secrets = find(&Role::Variable(name.to_owned()), text).into_iter();
            assert_eq!(
                Vec::from_iter(secrets.map(|secret| &text[secret.range])).join(" "),
                expected,
                "{variable}"
            );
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
