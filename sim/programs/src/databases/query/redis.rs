//! Reads Redis. A string is one row, and any other key has a row for each element.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;

use serde_json::{Value, json};
use sim_check::programs::contents::Address;

use super::Plan;
use crate::databases::binary::text_of;

/// With more key patterns than this, the keys are assumed to have no common structure, and are listed as one table.
const MAX_PATTERNS: usize = 200;
const SEPARATORS: [char; 6] = [':', '/', '|', '{', '}', ' '];
const WORD_SEPARATORS: [char; 3] = ['-', '_', '.'];
/// At most this many words with digits, like `oauth2`, count as fixed names. If there are more, all count as ids.
const MAX_NAMES: usize = 8;

pub(super) fn tables(plan: &Plan) -> io::Result<Vec<Address>> {
    let mut server = Connection::open(plan)?;
    let keyspace = server.call(&[b"INFO", b"keyspace"])?.text();
    let mut tables = Vec::new();
    for (database, _) in keyspace
        .lines()
        .filter_map(|line| line.strip_prefix("db")?.split_once(':'))
    {
        server.call(&[b"SELECT", database.as_bytes()])?;
        let keys = server.call(&[b"KEYS", b"*"])?.items;
        let patterns = patterns(&Vec::from_iter(keys.iter().map(Reply::text)));
        let mut examples = BTreeMap::from_iter(patterns.into_iter().zip(&keys));
        if examples.len() > MAX_PATTERNS {
            examples = BTreeMap::from([("*".to_owned(), &keys[0])]);
        }
        for (pattern, key) in examples {
            tables.push(Address {
                expires: server.call(&[b"TTL", &key.bytes])?.bytes != b"-1",
                ..plan.address(database, &pattern)
            });
        }
    }
    Ok(tables)
}

/// The pattern of each key, in which ids are replaced by `*`.
fn patterns(keys: &[String]) -> Vec<String> {
    let names = names_with_digits(keys);
    keys.iter().map(|key| pattern_of(key, &names)).collect()
}

/// The words that contain digits but are names, not ids, such as `b2b` and `oauth2`. They precede a key's id, and no
/// key has the same letters with other digits.
fn names_with_digits(keys: &[String]) -> BTreeSet<&str> {
    let mut by_letters: BTreeMap<String, BTreeSet<&str>> = BTreeMap::new();
    for key in keys {
        let mut words = key.split(SEPARATORS).flat_map(|part| part.split(WORD_SEPARATORS));
        words.next_back();
        for word in words.take_while(|word| !is_hex(word)) {
            let letters = word.replace(|letter: char| letter.is_ascii_digit(), "");
            match word.len() - letters.len() {
                0 => {}
                1..=2 if !letters.is_empty() => drop(by_letters.entry(letters).or_default().insert(word)),
                _ => break,
            }
        }
    }
    if by_letters.len() > MAX_NAMES {
        return BTreeSet::new();
    }
    by_letters
        .into_values()
        .filter(|words| words.len() == 1)
        .flatten()
        .collect()
}

/// Whether `word` starts with 8 hex digits. This catches a UUID whose first group has only letters.
fn is_hex(word: &str) -> bool {
    word.bytes().take_while(u8::is_ascii_hexdigit).count() >= 8
}

fn pattern_of(key: &str, names: &BTreeSet<&str>) -> String {
    let is_variable = |word: &str| {
        let is_name = names.contains(word.trim_end_matches(WORD_SEPARATORS));
        word.contains(|letter: char| letter.is_ascii_digit() && !is_name || letter == char::REPLACEMENT_CHARACTER)
    };
    let mut pattern = String::new();
    for part in key.split_inclusive(SEPARATORS) {
        let name = part.trim_end_matches(SEPARATORS);
        let is_version = matches!(name.as_bytes(), [b'v', _]);
        let words = name.split_inclusive(WORD_SEPARATORS);
        let has_id = words.clone().any(is_variable) && !is_version;
        for letter in words
            .take_while(|word| !(has_id && (is_variable(word) || is_hex(word))))
            .flat_map(str::chars)
        {
            pattern.extend("*?[]\\".contains(letter).then_some('\\'));
            pattern.push(letter);
        }
        pattern.extend(has_id.then_some('*'));
        pattern.push_str(&part[name.len()..]);
    }
    pattern
}

pub(super) fn select(plan: &Plan, database: Option<&str>, patterns: &[String], limit: usize) -> io::Result<Vec<Value>> {
    let mut server = Connection::open(plan)?;
    server.call(&[b"SELECT", database.unwrap_or("0").as_bytes()])?;
    let mut keys = BTreeSet::new();
    for pattern in patterns {
        let found = server.call(&[b"KEYS", pattern.as_bytes()])?.items.into_iter();
        keys.extend(found.map(|key| key.bytes));
    }
    let wants_names = plan.query.field.as_deref() == Some("key");
    let mut rows = Vec::new();
    for key in keys.iter().take(limit) {
        let elements = if wants_names {
            vec![json!({})]
        } else {
            server.elements(key)?
        };
        for mut row in elements {
            row["key"] = text_of(key);
            rows.push(row);
        }
    }
    Ok(rows)
}

/// A string or an array of RESP 2.
#[derive(Default)]
struct Reply {
    bytes: Vec<u8>,
    items: Vec<Reply>,
}

impl Reply {
    fn text(&self) -> String {
        String::from_utf8_lossy(&self.bytes).into_owned()
    }

    /// Converts the reply to JSON. A nested array holds the fields of a stream entry, and becomes an object.
    fn json(&self) -> Value {
        if self.items.is_empty() {
            return text_of(&self.bytes);
        }
        let (pairs, _) = self.items.as_chunks();
        pairs.iter().map(|[name, value]| (name.text(), value.json())).collect()
    }
}

struct Connection(BufReader<TcpStream>);

impl Connection {
    fn open(plan: &Plan) -> io::Result<Connection> {
        let mut server = Connection(BufReader::new(TcpStream::connect((plan.host.as_str(), plan.port))?));
        if let Some(password) = plan.password.as_ref().filter(|password| !password.is_empty()) {
            server.call(&[b"AUTH", password.as_bytes()])?;
        }
        Ok(server)
    }

    fn elements(&mut self, key: &[u8]) -> io::Result<Vec<Value>> {
        let (items, names): (_, &[&str]) = match self.call(&[b"TYPE", key])?.text().as_str() {
            "string" => (vec![self.call(&[b"GET", key])?], &["value"]),
            "ReJSON-RL" => (vec![self.call(&[b"JSON.GET", key])?], &["value"]),
            "list" => (self.call(&[b"LRANGE", key, b"0", b"-1"])?.items, &["value"]),
            "set" => (self.call(&[b"SMEMBERS", key])?.items, &["value"]),
            "zset" => (
                self.call(&[b"ZRANGE", key, b"0", b"-1", b"WITHSCORES"])?.items,
                &["value", "score"],
            ),
            "hash" => (self.call(&[b"HGETALL", key])?.items, &["field", "value"]),
            "stream" => {
                let entries = self.call(&[b"XRANGE", key, b"-", b"+"])?.items.into_iter();
                (entries.filter_map(|mut entry| entry.items.pop()).collect(), &["value"])
            }
            // The key has just expired, or has a type that only a Redis module can read.
            _ => return Ok(vec![json!({})]),
        };
        let row = |cells: &[Reply]| names.iter().copied().zip(cells.iter().map(Reply::json)).collect();
        Ok(items.chunks(names.len()).map(row).collect())
    }

    fn call(&mut self, words: &[&[u8]]) -> io::Result<Reply> {
        let mut request = format!("*{}\r\n", words.len()).into_bytes();
        for word in words {
            request.extend([format!("${}\r\n", word.len()).as_bytes(), word, b"\r\n"].concat());
        }
        self.0.get_mut().write_all(&request)?;
        self.reply()
    }

    fn reply(&mut self) -> io::Result<Reply> {
        let mut line = String::new();
        self.0.read_line(&mut line)?;
        let (kind, rest) = line
            .trim_end()
            .split_at_checked(1)
            .ok_or(io::ErrorKind::UnexpectedEof)?;
        let mut reply = Reply::default();
        match (kind, rest.parse::<u32>()) {
            ("-", _) => return Err(io::Error::other(rest)),
            ("*", Ok(count)) => reply.items = (0..count).map(|_| self.reply()).collect::<io::Result<_>>()?,
            ("$", Ok(length)) => {
                self.0.by_ref().take(length.into()).read_to_end(&mut reply.bytes)?;
                self.0.read_exact(&mut [0; 2])?;
            }
            // A null has the length -1.
            ("*" | "$", Err(_)) => {}
            _ => reply.bytes = rest.into(),
        }
        Ok(reply)
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn ids_in_keys_become_wildcards() {
        for (keys, expected) in [
            ("orders", "orders"),
            ("v1:order:17:status", "v1:order:*:status"),
            ("seen_order_17", "seen_order_*"),
            ("order:{abcdefab-cafe-4000-8000-000000000007}", "order:{*}"),
            ("a*[b]:7", r"a\*\[b\]:*"),
            (
                "b2b:17 b2c:17 oauth2_seen_17 order:17",
                "b2b:* b2c:* oauth2_seen_* order:*",
            ),
            ("s3:a1:status s3:a2:status", "s3:*:status s3:*:status"),
            ("failed:a7 2027:17", "failed:* *:*"),
        ] {
            let keys = Vec::from_iter(keys.split(' ').map(str::to_owned));
            assert_eq!(super::patterns(&keys).join(" "), expected);
        }
    }
}
