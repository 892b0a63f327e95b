//! `http_error`: a proxy in front of a server answers its HTTP requests with an error status.

use core::time::Duration;

use super::active_fault::filtering;
use super::exchanges::{ANY, between_programs, has_label, read_label};
use super::kind_keys::kind;
use super::{
    Applied, Disposition, Ends, Entry, FaultContext, FaultKind, Filter, Node, PassingBytes, PassingMessage, Primitives,
    Target, ValidationError,
};
use crate::toml_file::keys::Type;
use crate::toml_file::section::{section, value};
use crate::toml_file::writer::quoted;

pub const ENTRY: Entry = Entry {
    key: kind("http_error", Type::Table(&SECTION), SECTION.meaning),
    allows: "nothing: the caller must send the request again, or give its record to a dead-letter topic",
    examples: &["{ from = \"client invoicing/1\", to = \"client mailer/1\", exchange = \"POST /mail\", status = 429 }"],
    read: |value| Some(HttpError::read(&value.table()?).into()),
    drawn: &[],
};

section! {
    /// Rejects the HTTP requests that one program sends to another.
    pub struct HttpError is SECTION {
        name: "faults.http_error",
        meaning: "in virtual time, answers one program's HTTP requests to another with an error and closes the \
                  connection, as a proxy does. The server never sees them. With HTTP/2, it only closes the connection; \
                  TLS and gRPC are not affected",
        rules: &[],
        writer: table,
    }

    ends: Ends => Ends::binding(),
        key("from", Target, Required, "the caller"),
        key("to", Target, Required, "the server");
    label: Option<String> => value(read_label, |label: &Option<String>| Some(quoted(label.as_deref().unwrap_or(ANY)))),
        key("exchange", String, Value("\"*\""), "a label such as `POST /charges`, or `*` for any");
    status: u16,
        key("status", Whole(400, 599), Value("503"), "the status code");
}

impl HttpError {
    pub fn new(ends: Ends, label: Option<String>, status: u16) -> HttpError {
        HttpError { ends, label, status }
    }

    /// Whether a label denotes an HTTP request, which has a method and a path.
    pub fn applies_to(label: &str) -> bool {
        label.contains(" /")
    }
}

impl FaultKind for HttpError {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        self.table().inline()
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        format!(
            "answer {} requests from {} to {} with {}",
            self.label.as_deref().unwrap_or("HTTP"),
            name(&self.ends.from),
            name(&self.ends.to),
            self.status
        )
    }

    fn ends(&self) -> Option<&Ends> {
        Some(&self.ends)
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        let mut errors = between_programs(self, scenario, "name an instance of the `[[programs]]`: `client api/1`");
        if let Some(label) = &self.label
            && !HttpError::applies_to(label)
        {
            errors.push(ValidationError::new(
                "http_error.exchange",
                format!("`{label}` is not the label of an HTTP request"),
                "write a method and a path, such as `POST /charges`; `drop` fails the calls of other protocols",
            ));
        }
        errors
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let pairs = world.pairs(&self.ends.from, &self.ends.to);
        world.filter(Box::new(Rejecting {
            fault: self.clone(),
            pairs,
        }));
        filtering()
    }
}

struct Rejecting {
    fault: HttpError,
    /// The (caller, server) pairs to match.
    pairs: Vec<(Node, Node)>,
}

impl Filter for Rejecting {
    fn pass(&mut self, _: &mut PassingMessage<'_>) -> Disposition {
        Disposition::Sent
    }

    fn rejects(&self, bytes: &PassingBytes<'_>) -> Option<u16> {
        let matches = bytes.is_first
            && !bytes.is_response
            && bytes.label.is_some_and(HttpError::applies_to)
            && has_label(self.fault.label.as_deref(), bytes.label)
            && self.pairs.contains(&(bytes.from, bytes.to));
        matches.then_some(self.fault.status)
    }
}
