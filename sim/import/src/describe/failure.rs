//! Recognises what a failed command leaves in place of its output, and names the cause without quoting it.

use reports::escape::without_styles;

use super::line::{Line, lines};
use crate::message::Message;

const REACH: &str = "check `--bootstrap-server`, and give TLS and SASL settings with `--command-config`";
const RERUN: &str = "correct the command, and save its output again";

/// Texts that reveal a cause, the cause, and the way out. The first that matches holds.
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
        REACH,
    ),
    (
        &[
            "TimeoutException",
            "Timed out",
            "could not be established",
            "No resolvable bootstrap",
        ],
        "the tool could not reach the cluster",
        REACH,
    ),
    (
        &["does not exist"],
        "the tool did not find what it was to describe",
        RERUN,
    ),
    (
        &[
            "not a recognized option",
            "Missing required",
            "must be specified",
            "must include",
        ],
        "the tool refused its options",
        RERUN,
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
        RERUN,
    ),
];

/// The error for a text that has a failure in place of an output.
pub(crate) fn failure(path: &str, text: &str) -> Option<Message> {
    let text = without_styles(text);
    let first = lines(path, &text).find(|line| line.is_failure() || is_diagnostic(*line))?;
    Some(explain(first, &text))
}

/// The error at `line`, with the cause that `text` reveals.
pub(super) fn explain(line: Line<'_>, text: &str) -> Message {
    let known = CAUSES
        .iter()
        .find(|(marks, ..)| marks.iter().any(|mark| text.contains(mark)));
    let (cause, hint) = known.map_or(("the tool failed", RERUN), |(_, cause, hint)| (*cause, *hint));
    line.message(format!("this is an error message, not a description: {cause}"), hint)
}

/// A line of a log, a stack trace, a usage text, or a complaint of a shell or a container's runtime.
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
