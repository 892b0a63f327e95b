//! Selects request-response exchanges between two real programs, for `hold`, `drop` and triggers.

use core::fmt;
use core::time::Duration;

use super::active_fault::filtering;
use super::fault_context::HintedError;
use super::target::EXTERNAL;
use super::{
    Applied, Disposition, Ends, Entry, Fault, FaultContext, FaultKind, Filter, Messages, Node, PassingBytes,
    PassingMessage, Primitives, Target, ValidationError, entry_for,
};
use crate::nearest::did_you_mean;
use crate::toml_file::keys::{Key, Type, optional};
use crate::toml_file::reader::Value;
use crate::toml_file::writer::quoted;

/// The label that matches every exchange.
pub(super) const ANY: &str = "*";

pub(super) const EXCHANGE: Key = optional(
    "exchange",
    Type::String,
    "instead of `api`, between two programs in virtual time: a label such as `COMMIT` or `POST /charges`, or `*` for any",
);

/// Holds or drops the requests or the replies that one program sends to another.
#[derive(Clone, PartialEq, Debug)]
pub struct ExchangeFault {
    /// The sender and the receiver.
    pub ends: Ends,
    /// The label of the request; `None` for any.
    pub label: Option<String>,
    /// Whether the fault affects the reply instead of the request.
    pub response: bool,
    /// [`Disposition::Held`] for `hold`, and [`Disposition::Lost`] for `drop`.
    pub disposition: Disposition,
    /// Whether a `drop` affects only the first connection that carries a matching message. A `hold` always does.
    pub one_connection: bool,
}

impl ExchangeFault {
    pub fn new(ends: Ends, label: Option<String>, response: bool, disposition: Disposition) -> ExchangeFault {
        ExchangeFault {
            ends,
            label,
            response,
            disposition,
            one_connection: false,
        }
    }

    /// Restricts a `drop` to one connection.
    pub fn on_one_connection(mut self) -> ExchangeFault {
        self.one_connection = true;
        self
    }
}

/// Reads the table of `hold` or `drop`. If the table names a Kafka API, `for_api` builds the fault from the messages
/// and the value of `one_connection`.
pub(super) fn read(value: &Value<'_>, disposition: Disposition, for_api: fn(Messages, bool) -> Fault) -> Option<Fault> {
    let table = value.table()?;
    let one_connection = match disposition {
        Disposition::Lost => table.get("one_connection").map_or(Some(false), |value| value.boolean()),
        _ => Some(false),
    };
    let ends = Ends::read(&table);
    let response = table.get("response").map_or(Some(false), |value| value.boolean());
    match (table.get("api"), table.get("exchange")) {
        (Some(api), None) => {
            let messages = Messages {
                api: super::api::read(&api)?,
                ends: ends?,
                response: response?,
            };
            Some(for_api(messages, one_connection?))
        }
        (None, Some(label)) => {
            let label = read_label(&label)?;
            let mut fault = ExchangeFault::new(ends?, label, response?, disposition);
            fault.one_connection = one_connection?;
            Some(fault.into())
        }
        _ if table.has_unknown_key => None,
        _ => value.reject(
            format!("`{}` needs exactly one of `api` and `exchange`", value.name()),
            "write `api = \"Produce\"` for Kafka's messages, or `exchange = \"*\"` for those between two programs",
        ),
    }
}

impl FaultKind for ExchangeFault {
    fn entry(&self) -> &'static Entry {
        entry_for(self.disposition)
    }

    fn write(&self) -> String {
        let label = quoted(self.label.as_deref().unwrap_or(ANY));
        let only = if self.one_connection {
            ", one_connection = true"
        } else {
            ""
        };
        format!(
            "{{ {}, exchange = {label}, response = {}{only} }}",
            self.ends.write(),
            self.response
        )
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        let label = self.label.as_ref().map_or(String::new(), |label| format!("{label} "));
        let kind = if self.response { "response" } else { "request" };
        let route = format!("from {} to {}", name(&self.ends.from), name(&self.ends.to));
        if self.disposition == Disposition::Held {
            format!("hold the next {label}{kind} {route}")
        } else if self.one_connection {
            format!("drop {label}{kind}s {route} on one connection")
        } else {
            format!("drop {label}{kind}s {route}")
        }
    }

    fn ends(&self) -> Option<&Ends> {
        Some(&self.ends)
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        between_programs(
            self,
            scenario,
            "name one of Kafka's APIs with `api` instead of `exchange`",
        )
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let pairs = world.pairs(&self.ends.from, &self.ends.to);
        world.filter(Box::new(Matching {
            fault: self.clone(),
            pairs,
        }));
        filtering()
    }
}

/// Reads the key `exchange`. The inner `None` stands for any label.
pub(super) fn read_label(value: &Value<'_>) -> Option<Option<String>> {
    let label = value.text()?;
    Some((label != ANY).then(|| label.to_owned()))
}

/// Validates that a fault can act on the exchanges between its ends. `hint` is shown if an end is a cluster node.
pub(super) fn between_programs(fault: &dyn FaultKind, scenario: &FaultContext, hint: &str) -> Vec<ValidationError> {
    let path = format!("{}.exchange", fault.entry().key.name);
    let mut errors = ValidationError::of(path, needs_virtual_time(scenario));
    for (path, end) in fault.targets() {
        let result = end.each().iter().try_for_each(|target| match target {
            Target::Client(name) => is_program(scenario, name),
            _ => Err((
                format!("`{target}` is not a program, so it has no exchanges"),
                hint.to_owned(),
            )),
        });
        errors.extend(ValidationError::of(path, result));
    }
    errors
}

struct Matching {
    fault: ExchangeFault,
    /// The (sender, receiver) pairs to match. A fault for one connection clears the list after its first match.
    pairs: Vec<(Node, Node)>,
}

impl Filter for Matching {
    fn pass(&mut self, _: &mut PassingMessage<'_>) -> Disposition {
        Disposition::Sent
    }

    fn pass_bytes(&mut self, bytes: &PassingBytes<'_>) -> Disposition {
        let matches = bytes.is_first
            && bytes.is_response == self.fault.response
            && has_label(self.fault.label.as_deref(), bytes.label)
            && self.pairs.contains(&(bytes.from, bytes.to));
        if !matches {
            return Disposition::Sent;
        }
        if self.fault.disposition == Disposition::Held || self.fault.one_connection {
            self.pairs.clear();
        }
        self.fault.disposition
    }
}

pub(super) fn has_label(expected: Option<&str>, label: Option<&str>) -> bool {
    expected.is_none_or(|expected| label.is_some_and(|label| label.eq_ignore_ascii_case(expected)))
}

/// The exchanges that a trigger counts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Calls {
    /// The calling program group or instance.
    pub client: String,
    /// The called program group or instance.
    pub server: String,
    /// The label of the request; `None` for any.
    pub label: Option<String>,
}

impl Calls {
    pub fn new(client: String, server: String, label: Option<String>) -> Calls {
        Calls { client, server, label }
    }

    /// Whether an exchange between two instances matches.
    pub fn matches(&self, client: &str, server: &str, label: Option<&str>) -> bool {
        let names = |expected: &str, instance: &str| expected == instance || expected == group_of(instance);
        names(&self.client, client) && names(&self.server, server) && has_label(self.label.as_deref(), label)
    }

    pub(super) fn parse(arguments: &str) -> Option<Calls> {
        let mut arguments = arguments.splitn(3, ',').map(str::trim);
        let is_name = |name: &&str| !name.is_empty() && !name.contains(['(', ')', ' ', '\t']);
        let client = arguments.next().filter(is_name)?;
        let server = arguments.next().filter(is_name)?;
        let label = arguments.next().filter(|label| *label != ANY);
        (label != Some("")).then(|| Calls::new(client.to_owned(), server.to_owned(), label.map(str::to_owned)))
    }

    pub(super) fn can_happen(&self, scenario: &FaultContext) -> Result<(), HintedError> {
        for name in [&self.client, &self.server] {
            is_program(scenario, name)?;
            if name != group_of(name) {
                scenario.client_exists(name)?;
            }
        }
        needs_virtual_time(scenario)
    }
}

impl fmt::Display for Calls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {}", self.client, self.server)?;
        self.label.iter().try_for_each(|label| write!(f, ", {label}"))
    }
}

/// The group part of a target, which names an instance as `GROUP/NUMBER`.
fn group_of(target: &str) -> &str {
    target.split_once('/').map_or(target, |(group, _)| group)
}

pub(super) fn is_program(scenario: &FaultContext, name: &str) -> Result<(), HintedError> {
    let groups = || scenario.programs.iter().map(|group| &*group.name).chain([EXTERNAL]);
    if groups().any(|group| group == group_of(name)) {
        return Ok(());
    }
    Err((
        format!("`{name}` is not one of the `[[programs]]`"),
        did_you_mean(group_of(name), groups(), "only real programs have exchanges"),
    ))
}

fn needs_virtual_time(scenario: &FaultContext) -> Result<(), HintedError> {
    if scenario.has_virtual_time {
        return Ok(());
    }
    Err((
        "in real time, Trial does not see the connections between programs".to_owned(),
        "set `time = \"virtual\"`, or `pause` or `kill` the program instead".to_owned(),
    ))
}
