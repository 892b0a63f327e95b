//! Labels a request between two programs from its first bytes, such as `POST /charges`, `INSERT` or `SET`.
//!
//! Labels are stored and shown, so they must not contain data values. No verdict depends on them, so a guess is good
//! enough.

use std::collections::BTreeMap;

const HTTP_METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];
#[rustfmt::skip]
const SQL_KEYWORDS: [&str; 23] = [
    "SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "REPLACE", "WITH", "COPY", "CALL", "BEGIN", "START", "COMMIT",
    "ROLLBACK", "SAVEPOINT", "RELEASE", "CREATE", "ALTER", "DROP", "TRUNCATE", "LOCK", "SET", "SHOW", "LISTEN",
];
const SMTP_KEYWORDS: [&str; 9] = [
    "EHLO", "HELO", "STARTTLS", "MAIL", "RCPT", "DATA", "RSET", "NOOP", "QUIT",
];
const LOGIN: &str = "login";
pub(super) const ERROR: &str = "error";
/// The maximum length of a word in a label. A longer word is more likely a data value than a name.
const MAX_WORD: usize = 24;
const MAX_GRPC_METHOD: usize = 128;
/// The maximum number of prepared statements that are remembered per connection.
const MAX_STATEMENTS: usize = 1_000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Protocol {
    Http,
    Postgres,
    Mysql,
    Redis,
    Mongo,
    Smtp,
    Unknown,
}

/// Labels the exchanges of one connection.
#[derive(Default)]
pub(super) struct Labeller {
    /// The connection's protocol, detected from its first request.
    protocol: Option<Protocol>,
    /// The leading SQL keyword of each PostgreSQL prepared statement, by statement name.
    statements: BTreeMap<Vec<u8>, Option<&'static str>>,
    /// The label for the next SMTP request, if the server's last reply asked for a login or a message instead of a
    /// command.
    prompted: Option<&'static str>,
}

impl Labeller {
    pub fn request(&mut self, bytes: &[u8]) -> Option<String> {
        match *self.protocol.get_or_insert_with(|| recognise(bytes)) {
            Protocol::Http => http_request(bytes),
            Protocol::Postgres => self.postgres_request(bytes).map(str::to_owned),
            Protocol::Mysql => mysql_request(bytes).map(str::to_owned),
            Protocol::Redis => redis_request(bytes),
            Protocol::Mongo => mongo_request(bytes).map(str::to_owned),
            Protocol::Smtp => self.prompted.or_else(|| smtp_command(bytes)).map(str::to_owned),
            Protocol::Unknown => None,
        }
    }

    pub fn status(&mut self, bytes: &[u8]) -> Option<String> {
        let is_error = match self.protocol? {
            Protocol::Http => {
                let code = str::from_utf8(bytes.strip_prefix(b"HTTP/1.")?.get(2..5)?).ok()?;
                return code.parse().ok().map(|code: u16| code.to_string());
            }
            Protocol::Postgres => postgres_messages(bytes).any(|(tag, _)| tag == b'E'),
            Protocol::Mysql => matches!(bytes, [_, _, 0, _, 0xff, ..]),
            Protocol::Redis => bytes.starts_with(b"-"),
            Protocol::Smtp => {
                self.prompted = match bytes.first_chunk() {
                    Some(b"334") => Some(LOGIN),
                    Some(b"354") => Some("message"),
                    _ => None,
                };
                matches!(bytes, [b'4' | b'5', b'0'..=b'9', ..])
            }
            Protocol::Mongo | Protocol::Unknown => false,
        };
        is_error.then(|| ERROR.to_owned())
    }

    fn postgres_request(&mut self, bytes: &[u8]) -> Option<&'static str> {
        if matches!(bytes, [0 | b'p', 0, ..]) {
            return Some(LOGIN);
        }
        let mut label = None;
        for (tag, body) in postgres_messages(bytes) {
            let mut strings = body.split(|byte| *byte == 0);
            let first = strings.next().unwrap_or_default();
            let second = strings.next().unwrap_or_default();
            let keyword = match tag {
                b'Q' => sql_keyword(first),
                b'B' => self.statements.get(second).copied().flatten(),
                b'P' if self.statements.len() < MAX_STATEMENTS || first.is_empty() => {
                    self.statements.insert(first.to_vec(), sql_keyword(second));
                    Some("PREPARE")
                }
                _ => None,
            };
            // Drivers send BEGIN and PREPARE together with the statement that matters, so prefer a later label.
            if matches!(label, None | Some("BEGIN" | "PREPARE")) {
                label = keyword.or(label);
            }
        }
        label
    }
}

fn recognise(bytes: &[u8]) -> Protocol {
    match bytes {
        // A start-up message of version 3, or a request for encryption.
        [0, 0, _, _, 0, 3, 0, _, b'a'..=b'z' | b'A'..=b'Z', ..] | [0, 0, 0, 8, 0x04, 0xd2, ..] => Protocol::Postgres,
        [b'*', b'0'..=b'9', ..] => Protocol::Redis,
        // A MySQL client's reply to the server's greeting has the sequence number 1.
        [low, high, 0, 1, rest @ ..] if usize::from(u16::from_le_bytes([*low, *high])) == rest.len() => Protocol::Mysql,
        // MongoDB's OP_QUERY or OP_MSG.
        _ if matches!(bytes.get(8..16), Some([0, 0, 0, 0, 0xd4 | 0xdd, 0x07, 0, 0])) => Protocol::Mongo,
        _ if http_request(bytes).is_some() => Protocol::Http,
        _ if matches!(smtp_command(bytes), Some("EHLO" | "HELO")) => Protocol::Smtp,
        _ => Protocol::Unknown,
    }
}

/// The method, and the path up to its first resource name. The rest of the path is dropped, since it is often an id.
pub(super) fn http_request(bytes: &[u8]) -> Option<String> {
    let mut parts = bytes.splitn(3, |byte| *byte == b' ');
    let first = parts.next()?;
    let method = HTTP_METHODS.into_iter().find(|method| method.as_bytes() == first)?;
    let path = parts.next()?.split(|byte| *byte == b'?').next()?.strip_prefix(b"/")?;
    let mut label = format!("{method} ");
    for segment in path.split(|byte| *byte == b'/').take(3) {
        let is_prefix = matches!(segment, b"" | b"api" | [b'v', b'0'..=b'9']);
        label.push('/');
        if !is_prefix {
            return Some(label + word(segment).unwrap_or("*"));
        }
        label += &String::from_utf8_lossy(segment);
    }
    Some(label)
}

/// The gRPC method in a path, such as `shop.Payments/Charge`.
pub(super) fn grpc_method(path: &str) -> Option<String> {
    let method = path.strip_prefix('/')?;
    let is_name = method
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b"._/".contains(&byte));
    (is_name && (1..=MAX_GRPC_METHOD).contains(&method.len())).then(|| method.to_owned())
}

fn smtp_command(bytes: &[u8]) -> Option<&'static str> {
    leading_keyword(bytes, &SMTP_KEYWORDS).or(leading_keyword(bytes, &["AUTH"]).and(Some(LOGIN)))
}

/// The tag and the body of each message. The last body may be cut short.
fn postgres_messages(mut bytes: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    std::iter::from_fn(move || {
        let ([tag, size @ ..], rest) = bytes.split_first_chunk::<5>()?;
        let size = u32::from_be_bytes(*size).checked_sub(4)? as usize;
        let (body, rest) = rest.split_at(size.min(rest.len()));
        bytes = rest;
        Some((*tag, body))
    })
}

fn mysql_request(bytes: &[u8]) -> Option<&'static str> {
    match bytes.get(2..)? {
        // COM_QUERY, with or without an empty list of attributes.
        [_, 0, 0x03, 0, 1, sql @ ..] | [_, 0, 0x03, sql @ ..] => sql_keyword(sql),
        [_, 0, 0x16, ..] => Some("PREPARE"),
        [_, 0, 0x17, ..] => Some("EXECUTE"),
        [0, 1..=255, ..] => Some(LOGIN),
        _ => None,
    }
}

fn redis_request(bytes: &[u8]) -> Option<String> {
    let command = bytes.strip_prefix(b"*")?.split(|byte| *byte == b'\n').nth(2)?;
    word(command.trim_ascii_end()).map(str::to_ascii_uppercase)
}

/// The command of an OP_MSG is the first key of its document.
fn mongo_request(bytes: &[u8]) -> Option<&str> {
    let [0xdd, 0x07, 0, 0, _, _, _, _, 0, _, _, _, _, _, key @ ..] = bytes.get(12..)? else {
        return None;
    };
    word(key.split(|byte| *byte == 0).next()?)
}

/// The first keyword of a SQL statement. Skips leading comments, which query generators and tracers add.
fn sql_keyword(mut sql: &[u8]) -> Option<&'static str> {
    let mut depth = 0_usize;
    loop {
        (sql, depth) = match (sql.trim_ascii_start(), depth) {
            ([b'/', b'*', rest @ ..], _) => (rest, depth + 1),
            ([b'*', b'/', rest @ ..], 1..) => (rest, depth - 1),
            ([_, rest @ ..], 1..) | ([b'(', rest @ ..], 0) => (rest, depth),
            ([b'-', b'-', rest @ ..] | [b'#', rest @ ..], 0) => (rest.splitn(2, |byte| *byte == b'\n').nth(1)?, 0),
            (statement, _) => return leading_keyword(statement, &SQL_KEYWORDS),
        };
    }
}

fn leading_keyword(bytes: &[u8], keywords: &[&'static str]) -> Option<&'static str> {
    let first = bytes.split(|byte| !byte.is_ascii_alphabetic()).next()?;
    keywords
        .iter()
        .copied()
        .find(|keyword| keyword.as_bytes().eq_ignore_ascii_case(first))
}

fn word(bytes: &[u8]) -> Option<&str> {
    let is_letter = |byte: &u8| byte.is_ascii_alphabetic() || matches!(byte, b'_' | b'-');
    let is_word = (1..=MAX_WORD).contains(&bytes.len()) && bytes.iter().all(is_letter);
    str::from_utf8(bytes).ok().filter(|_| is_word)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The labels of `requests`. Also tries every prefix of each, since a request may be split anywhere.
    fn labels(requests: &[&[u8]]) -> String {
        let mut labeller = Labeller::default();
        let labels: Vec<_> = requests
            .iter()
            .map(|request| labeller.request(request).unwrap_or("-".into()))
            .collect();
        for request in requests {
            for length in 0..request.len() {
                let label = labeller.request(&request[..length]).unwrap_or_default();
                assert!(!label.contains("secret"));
            }
        }
        labels.join(", ")
    }

    fn postgres(messages: &[(u8, &str)]) -> Vec<u8> {
        let encode =
            |(tag, body): &(u8, &str)| [&[*tag][..], &(body.len() as u32 + 4).to_be_bytes(), body.as_bytes()].concat();
        messages.iter().flat_map(encode).collect()
    }

    #[test]
    fn http_labels_leave_out_ids_and_queries() {
        let requests: [&[u8]; 4] = [
            b"POST /charges?key=secret HTTP/1.1\r\n",
            b"GET /api/v1/users/secret HTTP/1.1\r\n",
            b"PUT /42 HTTP/1.1\r\n",
            b"GET / HTTP/1.1\r\n",
        ];
        assert_eq!(labels(&requests), "POST /charges, GET /api/v1/users, PUT /*, GET /");
    }

    #[test]
    fn prepared_statements_keep_their_verb() {
        let requests: [&[u8]; 6] = [
            b"\0\0\0\x0e\0\x03\0\0user\0\0",
            &postgres(&[(b'p', "secret\0")]),
            &postgres(&[
                (b'Q', "BEGIN\0"),
                (b'P', "S_1\0 insert into t\0"),
                (b'B', "\0S_1\0secret"),
            ]),
            &postgres(&[(b'B', "\0S_1\0secret")]),
            &postgres(&[(b'Q', "commit;\0")]),
            &postgres(&[(b'Q', "secret\0")]),
        ];
        assert_eq!(labels(&requests), "login, login, INSERT, INSERT, COMMIT, -");
    }

    #[test]
    fn sql_after_comments_keeps_its_verb() {
        for (sql, keyword) in [
            ("-- name: Add :exec\r\n-- delete\nINSERT INTO t", Some("INSERT")),
            ("/* select /* a */ -- */update t", Some("UPDATE")),
            ("# a\n (SELECT 1) UNION (SELECT 2)", Some("SELECT")),
            ("-- COMMIT", None),
            ("/* COMMIT", None),
        ] {
            assert_eq!(sql_keyword(sql.as_bytes()), keyword, "{sql}");
        }
    }

    #[test]
    fn a_mail_and_a_password_are_not_taken_for_commands() {
        let mut labeller = Labeller::default();
        for (request, label, reply) in [
            ("ehlo me", "EHLO", "250 OK"),
            ("AUTH PLAIN", "login", "334 "),
            ("QUIT", "login", "235 OK"),
            ("DATA", "DATA", "354 Go on"),
            ("Mail-Reply-To: a", "message", "250 OK"),
            ("QUIT", "QUIT", "221 Bye"),
        ] {
            assert_eq!(labeller.request(request.as_bytes()).as_deref(), Some(label));
            assert_eq!(labeller.status(reply.as_bytes()), None);
        }
        assert_eq!(labeller.status(b"421 Closing").as_deref(), Some(ERROR));
    }

    #[test]
    fn other_protocols_give_their_command_or_nothing() {
        assert_eq!(labels(&[b"*2\r\n$4\r\nauth\r\n$6\r\nsecret\r\n"]), "AUTH");
        assert_eq!(
            labels(&[b"\x06\0\0\x01secret", b"\x09\0\0\0\x03UPDATE t"]),
            "login, UPDATE"
        );
        assert_eq!(
            labels(&[b"0\0\0\0\x01\0\0\0\0\0\0\0\xdd\x07\0\0\0\0\0\0\0\x1b\0\0\0\x02insert\0secret"]),
            "insert"
        );
        assert_eq!(labels(&[b"secret", b"GET /secret HTTP/1.1"]), "-, -");
    }

    #[test]
    fn replies_state_their_errors() {
        let status = |request: &[u8], reply: &[u8]| {
            let mut labeller = Labeller::default();
            labeller.request(request);
            labeller.status(reply)
        };
        assert_eq!(status(b"GET / ", b"HTTP/1.1 503 Busy").as_deref(), Some("503"));
        assert_eq!(status(b"*1\r\n", b"-LOADING").as_deref(), Some("error"));
        assert_eq!(status(b"*1\r\n", b"+OK"), None);
    }
}
