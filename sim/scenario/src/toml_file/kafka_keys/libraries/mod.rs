//! The tables of each client library's settings, as text. `translation::names` describes their columns.

use core::str::SplitWhitespace;

use broker_core::config::Library;

use super::Kind;
use super::groups::{Effect, SECURITY};

/// The library's table lines for this kind of client, split into cells and without the first column.
pub(crate) fn lines(kind: Kind, library: Library) -> impl Iterator<Item = SplitWhitespace<'static>> {
    const NOT_JAVA: &str = include_str!("not-java.txt");
    const KAFKA_PYTHON: &str = include_str!("kafka-python.txt");
    let files: &'static [&'static str] = match library {
        Library::Java2 => &[include_str!("java-2.txt")],
        Library::Spring => &[include_str!("spring.txt")],
        Library::Librdkafka => &[NOT_JAVA, include_str!("librdkafka.txt")],
        Library::Sarama => &[NOT_JAVA, include_str!("sarama.txt")],
        Library::FranzGo => &[NOT_JAVA, include_str!("franz-go.txt")],
        Library::KafkaGo => &[NOT_JAVA, include_str!("kafka-go.txt")],
        Library::KafkaJs => &[NOT_JAVA, include_str!("kafkajs.txt")],
        Library::KafkaPython => &[NOT_JAVA, KAFKA_PYTHON, include_str!("kafka-python-3.txt")],
        Library::KafkaPython2 => &[NOT_JAVA, KAFKA_PYTHON, include_str!("kafka-python-2.txt")],
        Library::Aiokafka => &[NOT_JAVA, include_str!("aiokafka.txt")],
        _ => &[],
    };
    files.iter().flat_map(|file| file.lines()).filter_map(move |line| {
        let mut cells = line.split_whitespace();
        let owner = cells.next()?;
        (kind.is_client() && (owner == kind.name() || owner == "client")).then_some(cells)
    })
}

/// Whether any library has a setting of this name.
pub(super) fn has_name(kind: Kind, name: &str) -> bool {
    let mut all = Library::ALL.iter().flat_map(|library| lines(kind, *library));
    name != "-" && all.any(|mut cells| cells.next() == Some(name))
}

/// The reason shown for an unmodelled option that has no effect.
pub(crate) const HARMLESS: &str = "it changes nothing for a scenario's programs";
/// The reason shown for an unmodelled option that does have an effect.
pub(crate) const UNMODELLED: &str = "the library's model keeps the default; `trial run --exec` tests the real client";

/// An option of a real client library that Trial's model of it lacks.
#[derive(Clone, Copy, Debug)]
pub struct OtherOption {
    /// The option's name in the library.
    pub name: &'static str,
    /// If set, only this value of the option is unmodelled.
    pub value: Option<&'static str>,
    /// The consequence of ignoring the option.
    pub effect: Effect,
    /// Why the option is not modelled, as shown to users.
    pub reason: &'static str,
}

impl OtherOption {
    /// Whether `name` is this option, or a field of it. TLS and SASL are often set up in nested objects.
    pub(crate) fn includes(&self, name: &str) -> bool {
        let rest = name.strip_prefix(self.name);
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('.') && self.reason == SECURITY)
    }
}

/// The library's options for this kind of client that are not in its table of settings.
pub fn other_options(kind: Kind, library: Library) -> impl Iterator<Item = OtherOption> {
    let of_line = move |line: &'static str| {
        let mut cells = line.split_whitespace();
        cells.next().filter(|name| *name == library.name())?;
        cells
            .next()
            .filter(|owner| kind.is_client() && (*owner == kind.name() || *owner == "client"))?;
        let (effect, reason) = match cells.next()? {
            "harmless" => (Effect::None, HARMLESS),
            "security" => (Effect::None, SECURITY),
            _ => (Effect::Minor, UNMODELLED),
        };
        Some(cells.map(move |cell| OtherOption {
            name: cell.split_once('=').map_or(cell, |(name, _)| name),
            value: cell.split_once('=').map(|(_, value)| value),
            effect,
            reason,
        }))
    };
    let lines = include_str!("other-options.txt").lines();
    lines.filter_map(of_line).flatten()
}
