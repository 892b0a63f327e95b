//! Reads one line of a program's output.

use std::borrow::Cow;

use serde_json::{Map, Value};

const COLUMNS: usize = 200;

// The fields of common structured loggers, in lower case.
const LEVELS: [&str; 6] = ["level", "severity", "levelname", "log.level", "loglevel", "@l"];
const MESSAGES: [&str; 6] = ["message", "msg", "event", "@m", "@mt", "text"];
const ERRORS: [&str; 7] = [
    "error",
    "err",
    "exception",
    "error.message",
    "exc_info",
    "stack_trace",
    "@x",
];
const CALLERS: [&str; 2] = ["caller", "source"];

/// The level, message, error and caller of a JSON log line. Any other line is its own message.
pub fn log_message(line: &str) -> Cow<'_, str> {
    let fields = line.starts_with('{').then(|| serde_json::from_str(line).ok()).flatten();
    fields
        .as_ref()
        .and_then(structured)
        .map_or(Cow::Borrowed(line), Cow::Owned)
}

fn structured(fields: &Map<String, Value>) -> Option<String> {
    // Rust's `tracing` nests everything but the level.
    let inner = fields.get("fields").and_then(Value::as_object).unwrap_or(fields);
    let message = text(field(inner, &MESSAGES)?)?;
    let level = field(fields, &LEVELS).and_then(|level| match level.as_u64() {
        // The numeric levels of pino and Bunyan.
        Some(50..) => Some("error"),
        Some(40..) => Some("warn"),
        Some(_) => Some("info"),
        None => level.as_str(),
    });
    let error = field(inner, &ERRORS).and_then(text);
    // A `message` field alone does not make a log line: the program may be printing a data record.
    if level.is_none() && error.is_none() && field(fields, &["msg", "@t"]).is_none() {
        return None;
    }
    let parts = [level, Some(message), error.filter(|error| !message.contains(error))];
    let mut line = Vec::from_iter(parts.into_iter().flatten()).join(": ");
    line.extend(
        field(fields, &CALLERS)
            .and_then(text)
            .map(|caller| format!(" ({caller})")),
    );
    Some(line)
}

fn field<'a>(fields: &'a Map<String, Value>, names: &[&str]) -> Option<&'a Value> {
    let named = |name: &&str| {
        fields
            .iter()
            .find(|(key, value)| key.eq_ignore_ascii_case(name) && !value.is_null())
    };
    names.iter().find_map(named).map(|(_, value)| value)
}

/// One line of a string, or of an error object's message.
fn text(value: &Value) -> Option<&str> {
    let text = value.get("message").unwrap_or(value).as_str()?.trim();
    if text.starts_with("Traceback ") {
        text.lines().next_back()
    } else {
        text.lines().next()
    }
}

/// The message, cut to a length that fits into a finding.
pub fn excerpt(line: &str) -> String {
    let message = log_message(line);
    match message.char_indices().nth(COLUMNS) {
        Some((end, _)) => format!("{}…", &message[..end]),
        None => message.into_owned(),
    }
}

/// The line without the words that contain digits, so that similar lines compare equal.
pub fn pattern(line: &str) -> String {
    let message = log_message(line);
    let words = message.split(|letter: char| !letter.is_alphanumeric() && letter != '-');
    words.filter(|word| !word.contains(char::is_numeric)).collect()
}

pub fn is_error(line: &str) -> bool {
    const KEYWORDS: [&str; 16] = [
        "error",
        "exception",
        "fail",
        "fatal",
        "panic",
        "warn",
        "could not",
        "cannot",
        "unable",
        "timed out",
        "refused",
        "retry",
        "skip",
        "drop",
        "discard",
        "giving up",
    ];
    let line = log_message(line).to_ascii_lowercase();
    KEYWORDS.iter().any(|keyword| line.contains(keyword))
}

pub fn is_stack_frame(line: &str) -> bool {
    line.starts_with("  ")
        || line.starts_with('\t')
        || line.starts_with("Traceback ")
        || !line.contains(char::is_alphanumeric)
}

/// Whether a Kafka client library logged the line. Clients log every broken connection, which would crowd out the
/// application's lines.
pub fn is_from_kafka_client(line: &str) -> bool {
    const KEYWORDS: [&str; 7] = [
        "[thrd:",
        "ms in state ",
        " brokers are down",
        "[Consumer clientId=",
        "[Producer clientId=",
        "\"logger\":\"kafkajs\"",
        "[Sarama]",
    ];
    KEYWORDS.iter().any(|keyword| line.contains(keyword))
}

/// Whether `id` stands by itself in a line, and not within a word, a time or an address.
pub fn names(line: &str, id: &str) -> bool {
    fn continues(mut letters: impl Iterator<Item = char>) -> bool {
        match letters.next() {
            Some('.' | ':' | '-' | ',' | '/') => letters.next().is_some_and(char::is_numeric),
            letter => letter.is_some_and(char::is_alphanumeric),
        }
    }
    let mut starts = line.match_indices(id).map(|(start, _)| start);
    !id.is_empty()
        && starts.any(|start| !continues(line[..start].chars().rev()) && !continues(line[start + id.len()..].chars()))
}

/// The line of a program's output that most likely says why it failed. Stack frames and warnings often follow it.
pub fn error_line<'a>(lines: impl DoubleEndedIterator<Item = &'a str> + Clone) -> Option<&'a str> {
    const KEYWORDS: [&str; 4] = ["Error:", "Exception:", "panic:", "fatal error:"];
    const BACKTRACE_HINT: &str = "note: run with `RUST_BACKTRACE=";
    let mut newest_first = lines
        .rev()
        .map(str::trim)
        .filter(|line| !line.starts_with(BACKTRACE_HINT));
    let matching = newest_first
        .clone()
        .find(|line| KEYWORDS.iter().any(|keyword| line.contains(keyword)) || line.starts_with('{') && is_error(line));
    matching.or_else(|| newest_first.next())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_not_found_within_other_numbers() {
        for line in [
            "could not store 17: full",
            r#"{"id":17,"a":1}"#,
            "GET /rows/17",
            "é17 order 17.",
        ] {
            assert!(names(line, "17"), "{line}");
        }
        for line in ["order 170", "10:17:03 started", "10.0.0.17", "2024-03-17", "a17f"] {
            assert!(!names(line, "17"), "{line}");
        }
    }

    #[test]
    fn a_json_line_shows_its_message() {
        for (line, expected) in [
            (
                r#"{"level":"error","ts":1.5,"caller":"db.go:7","msg":"insert","error":"EOF"}"#,
                "error: insert: EOF (db.go:7)",
            ),
            (
                r#"{"level":50,"err":{"message":"full"},"msg":"lost"}"#,
                "error: lost: full",
            ),
            (
                r#"{"event":"gave up","exception":"Traceback (\n  File\nKeyError: 1"}"#,
                "gave up: KeyError: 1",
            ),
            (r#"{"level":"WARN","fields":{"message":"slow"}}"#, "WARN: slow"),
        ] {
            assert_eq!(log_message(line), expected);
        }
        for line in [
            r#"{"id":7,"message":"hello"}"#,
            r#"{"level":"info","msg":"cut"#,
            "plain",
        ] {
            assert_eq!(log_message(line), line);
        }
        assert!(!is_error(r#"{"level":"info","msg":"stored","error":null,"retry":0}"#));
    }

    #[test]
    fn lines_that_differ_in_ids_share_a_pattern() {
        assert_eq!(pattern("10:00 stored 6f1c-abcd"), pattern("10:01 stored 77aa-12ef"));
        assert_ne!(pattern("stored 1"), pattern("skipped 1"));
    }

    #[test]
    fn the_error_is_preferred_to_what_follows_it() {
        for (output, expected) in [
            (
                "Traceback:\nKeyError: 'id'\n%4|TERMINATE|8 messages in queue",
                Some("KeyError: 'id'"),
            ),
            (
                "panic: nil map\n\ngoroutine 1 [running]:\n\tmain.go:9",
                Some("panic: nil map"),
            ),
            (
                "java.io.IOException: full\n\tat Main.main(Main.java:3)",
                Some("java.io.IOException: full"),
            ),
            (
                "thread 'main' panicked at main.rs:3:9:\nno leader\nnote: run with `RUST_BACKTRACE=1` environment",
                Some("no leader"),
            ),
            ("starting\n  giving up", Some("giving up")),
            ("", None),
        ] {
            assert_eq!(error_line(output.lines()), expected);
        }
    }
}
