//! Recognises the error output of a failed command, and names the cause without quoting that output.

use reports::escape::without_styles;

use super::line::{Line, lines};
use crate::message::Message;

const CONNECTION_HINT: &str = "check `--bootstrap-server`, and give TLS and SASL settings with `--command-config`";
const RERUN_HINT: &str = "correct the command, and save its output again";

/// (patterns to search for, cause, hint). The first entry that matches wins.
const CAUSES: [(&[&str], &str, &str); 7] = [
    (
        &[
            "AuthenticationException",
            "SSLHandshakeException",
            "failed authentication",
        ],
        "the tool failed to authenticate",
        "check the TLS and SASL settings of `--command-config`",
    ),
    (
        &["AuthorizationException", "uthorization failed"],
        "the tool was not authorized",
        "run it as a user who may describe the cluster, its topics, its groups and their configs",
    ),
    (
        &["OutOfMemoryError"],
        "the tool ran out of memory, as it does if it speaks plaintext to a TLS listener",
        CONNECTION_HINT,
    ),
    (
        &[
            "TimeoutException",
            "Timed out",
            "could not be established",
            "No resolvable bootstrap",
        ],
        "the tool could not reach the cluster",
        CONNECTION_HINT,
    ),
    (
        &["does not exist"],
        "the tool did not find what it was to describe",
        RERUN_HINT,
    ),
    (
        &[
            "not a recognized option",
            "Missing required",
            "must be specified",
            "must include",
        ],
        "the tool refused its options",
        RERUN_HINT,
    ),
    (
        &[
            "not found",
            "No such file",
            "No such container",
            "Could not find or load",
            "not a TTY",
        ],
        "the tool did not start",
        RERUN_HINT,
    ),
];

/// The error to report if `text` holds a tool's error output instead of a description.
pub(crate) fn failure(path: &str, text: &str) -> Option<Message> {
    let text = without_styles(text);
    let first = lines(path, &text).find(|line| line.is_failure() || is_diagnostic(*line))?;
    Some(explain(first, &text))
}

/// The error at `line`, with the cause that `text` reveals.
pub(super) fn explain(line: Line<'_>, text: &str) -> Message {
    let known = CAUSES
        .iter()
        .find(|(patterns, ..)| patterns.iter().any(|pattern| text.contains(pattern)));
    let (cause, hint) = known.map_or(("the tool failed", RERUN_HINT), |(_, cause, hint)| (*cause, *hint));
    line.message(format!("this is an error message, not a description: {cause}"), hint)
}

/// Whether `line` is from a log, a stack trace or a usage text, or is an error from a shell or a container runtime.
fn is_diagnostic(line: Line<'_>) -> bool {
    let text = line.text;
    let is_logged = text.starts_with('[') && ["] WARN ", "] ERROR "].iter().any(|level| text.contains(level));
    let is_frame = text.starts_with("at ") && text.ends_with(')') && text.contains('.');
    let starts = [
        "Error from server",
        "Error response from",
        "error: ",
        "OCI runtime exec",
        "Missing required",
    ];
    let ends = [
        ": not found",
        ": command not found",
        ": No such file or directory",
        " is not a TTY",
    ];
    is_logged
        || is_frame
        || text.split_whitespace().eq(["Option", "Description"])
        || text.ends_with(" is not a recognized option")
        || starts.iter().any(|start| text.starts_with(start))
        || ends.iter().any(|end| text.ends_with(end))
}
