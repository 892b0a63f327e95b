//! Exchanges between two real programs, as `hold`, `drop` and triggers name them.

use core::fmt;
use core::time::Duration;

use super::lasting::filtering;
use super::surroundings::Wrong;
use super::target::EXTERNAL;
use super::{
    Applied, Ends, Entry, Fate, Fault, FaultKind, Filter, Messages, Node, Objection, Passing, PassingBytes, Primitives,
    Surroundings, Target, entry_for,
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
    /// Whether it affects the reply instead of the request.
    pub response: bool,
    /// [`Fate::Held`] for `hold`, and [`Fate::Lost`] for `drop`.
    pub fate: Fate,
    /// Whether a `drop` spares all connections but the first that has such a message, as a `hold` always does.
    pub one_connection: bool,
}

impl ExchangeFault {
    /// See the fields.
    pub fn new(ends: Ends, label: Option<String>, response: bool, fate: Fate) -> ExchangeFault {
        ExchangeFault {
            ends,
            label,
            response,
            fate,
            one_connection: false,
        }
    }

    /// The same `drop` for one connection only.
    pub fn on_one_connection(mut self) -> ExchangeFault {
        self.one_connection = true;
        self
    }
}

/// Reads the table of `hold` or `drop`. `for_api` makes the fault if the table names one of Kafka's APIs.
/// It is also told whether the table has `one_connection`.
pub(super) fn read(value: &Value<'_>, fate: Fate, for_api: fn(Messages, bool) -> Fault) -> Option<Fault> {
    let table = value.table()?;
    let one_connection = match fate {
        Fate::Lost => table.get("one_connection").map_or(Some(false), |value| value.boolean()),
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
            let mut fault = ExchangeFault::new(ends?, label, response?, fate);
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
        entry_for(self.fate)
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
        if self.fate == Fate::Held {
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

    fn problems(&self, _: Duration, scenario: &Surroundings) -> Vec<Objection> {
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

/// Why a fault cannot act on the exchanges between its ends. `hint` is for an end that is a node of the cluster.
pub(super) fn between_programs(fault: &dyn FaultKind, scenario: &Surroundings, hint: &str) -> Vec<Objection> {
    let path = format!("{}.exchange", fault.entry().key.name);
    let mut objections = Objection::of(path, needs_virtual_time(scenario));
    for (path, end) in fault.targets() {
        let result = end.each().iter().try_for_each(|target| match target {
            Target::Client(name) => is_program(scenario, name),
            _ => Err((
                format!("`{target}` is not a program, so it has no exchanges"),
                hint.to_owned(),
            )),
        });
        objections.extend(Objection::of(path, result));
    }
    objections
}

struct Matching {
    fault: ExchangeFault,
    /// Senders and receivers. A fault for one connection clears them once it has caught a message.
    pairs: Vec<(Node, Node)>,
}

impl Filter for Matching {
    fn pass(&mut self, _: &mut Passing<'_>) -> Fate {
        Fate::Sent
    }

    fn pass_bytes(&mut self, bytes: &PassingBytes<'_>) -> Fate {
        let matches = bytes.is_first
            && bytes.is_response == self.fault.response
            && has_label(self.fault.label.as_deref(), bytes.label)
            && self.pairs.contains(&(bytes.from, bytes.to));
        if !matches {
            return Fate::Sent;
        }
        if self.fault.fate == Fate::Held || self.fault.one_connection {
            self.pairs.clear();
        }
        self.fault.fate
    }
}

pub(super) fn has_label(wanted: Option<&str>, label: Option<&str>) -> bool {
    wanted.is_none_or(|wanted| label.is_some_and(|label| label.eq_ignore_ascii_case(wanted)))
}

/// The exchanges that a trigger counts.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Calls {
    /// The group or the instance that calls.
    pub client: String,
    /// The group or the instance that is called.
    pub server: String,
    /// The label of the request; `None` for any.
    pub label: Option<String>,
}

impl Calls {
    /// See the fields.
    pub fn new(client: String, server: String, label: Option<String>) -> Calls {
        Calls { client, server, label }
    }

    /// Whether an exchange between two instances is one of these.
    pub fn include(&self, client: &str, server: &str, label: Option<&str>) -> bool {
        let names = |wanted: &str, instance: &str| wanted == instance || wanted == group_of(instance);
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

    pub(super) fn can_happen(&self, scenario: &Surroundings) -> Result<(), Wrong> {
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

/// Targets name an instance as `GROUP/NUMBER`.
fn group_of(target: &str) -> &str {
    target.split_once('/').map_or(target, |(group, _)| group)
}

pub(super) fn is_program(scenario: &Surroundings, name: &str) -> Result<(), Wrong> {
    let groups = || scenario.programs.iter().map(|group| &*group.name).chain([EXTERNAL]);
    if groups().any(|group| group == group_of(name)) {
        return Ok(());
    }
    Err((
        format!("`{name}` is not one of the `[[programs]]`"),
        did_you_mean(group_of(name), groups(), "only real programs have exchanges"),
    ))
}

fn needs_virtual_time(scenario: &Surroundings) -> Result<(), Wrong> {
    if scenario.has_virtual_time {
        return Ok(());
    }
    Err((
        "in real time, Trial does not see the connections between programs".to_owned(),
        "set `time = \"virtual\"`, or `pause` or `kill` the program instead".to_owned(),
    ))
}
