//! `link`: a degraded link between two nodes, both ways.

use core::time::Duration;

use super::active_fault::Links;
use super::kind_keys::{kind, weight};
use super::primitives::Degradation;
use super::{
    ActiveFault, Applied, Disposition, Draw, Ends, Entry, Fault, FaultContext, FaultKind, Filter, Node, PassingBytes,
    PassingMessage, Primitives, Target, below,
};
use crate::toml_file::keys::{Default::*, Rule, Section, Type, key};
use crate::toml_file::reader;
use crate::toml_file::writer::{duration, float};

pub const ENTRY: Entry = Entry {
    key: kind(
        "link",
        Type::Table(&SECTION),
        "drops, delays or stalls the messages between two nodes, in both directions",
    ),
    allows: "a producer retries sends whose responses are lost or late; with `enable.idempotence` = false that can \
             duplicate or reorder records (`duplicate`, `nonmonotonic-send`). A node or group member whose \
             heartbeats arrive too late is replaced, as with `pause`",
    examples: &[
        "{ from = \"broker 1\", to = \"broker 2\", drop = 0.01, delay = \"5ms\" }",
        "{ from = \"client app/1\", to = \"broker 2\", stall = true }",
    ],
    read,
    drawn: &[
        weight("link", "1", "drop and delay messages between two nodes")
            .on_nodes(|draw| Some(between(draw, draw.two_nodes()?))),
        weight(
            "link_client",
            "0",
            "drop and delay messages between a client and all nodes",
        )
        .on_others(|draw| Some(between(draw, (draw.client_or_program()?, Target::All)))),
    ],
};

const SECTION: Section = Section {
    name: "faults.link",
    meaning: "a degraded link between two nodes, in both directions, within what TCP allows",
    rules: &[
        Rule::Excludes("stall", &["drop", "delay"]),
        Rule::Refused(&[(
            "duplicate",
            "TCP delivers nothing twice: a link has no `duplicate`",
            "a retry doubles records by itself when its request times out while the first copy still waits: `hold` the request, \
             or `stall` the link, for longer than `request.timeout.ms`",
        )]),
    ],
    keys: &[
        key("from", Type::Target, Required, "one end"),
        key("to", Type::Target, Required, "the other end"),
        key(
            "drop",
            Type::Probability,
            Value("0.0"),
            "probability that a message is lost, which breaks the connection",
        ),
        key(
            "delay",
            Type::Duration,
            Value("\"0ms\""),
            "added to the latency of each message",
        ),
        key(
            "stall",
            Type::Boolean,
            Value("false"),
            "hold all messages until the fault ends, then deliver them in order",
        ),
    ],
};

/// Degrades the link between two nodes in both directions. As with TCP, the messages of a connection stay in order and
/// are never duplicated.
#[derive(Clone, PartialEq, Debug)]
pub struct Link {
    pub ends: Ends,
    /// Probability that a message is lost. A lost message breaks the connection (TCP).
    pub drop: f64,
    /// Added to the latency of each message.
    pub delay: Duration,
    /// Whether all messages are held until the fault ends.
    pub stall: bool,
}

impl FaultKind for Link {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        let ends = self.ends.write();
        match self.stall {
            true => format!("{{ {ends}, stall = true }}"),
            false => format!(
                "{{ {ends}, drop = {}, delay = {} }}",
                float(self.drop),
                duration(self.delay)
            ),
        }
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        let what = if self.stall { "stall" } else { "trouble" };
        format!("{what} between {} and {}", name(&self.ends.from), name(&self.ends.to))
    }

    fn ends(&self) -> Option<&Ends> {
        Some(&self.ends)
    }

    fn never_fires(&self, scenario: &FaultContext) -> Option<String> {
        if self.ends.is_same_node() {
            return Some("both ends are the same node".to_owned());
        }
        if self.drop == 0.0 && self.delay.is_zero() && !self.stall {
            return Some("it drops, delays and stalls nothing".to_owned());
        }
        let mut ends = [&self.ends.from, &self.ends.to].into_iter();
        ends.find_map(|end| scenario.too_few_replicas(end))
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let mut pairs = world.pairs(&self.ends.from, &self.ends.to);
        pairs.extend(world.pairs(&self.ends.to, &self.ends.from));
        // If both ends resolve to several nodes, the same link can appear twice.
        pairs.sort_unstable();
        pairs.dedup();
        if self.stall {
            world.filter(Box::new(Stalled(pairs.clone())));
        }
        let degradation = Degradation {
            drop: self.drop,
            delay: self.delay.as_nanos() as u64,
        };
        for (from, to) in &pairs {
            world.degrade(*from, *to, degradation);
        }
        Applied::ActiveFault(Box::new(DegradedLinks(Links::new(world, pairs))))
    }
}

struct DegradedLinks(Links);

impl ActiveFault for DegradedLinks {
    fn has_effect(&self, world: &dyn Primitives) -> bool {
        self.0.affected_traffic(world, 0)
    }

    fn undo(self: Box<Self>, world: &mut dyn Primitives) {
        world.end_filters();
        for (from, to) in self.0.pairs {
            world.restore_link(from, to);
        }
    }
}

/// A filter that holds every message on these (from, to) links.
struct Stalled(Vec<(Node, Node)>);

impl Filter for Stalled {
    fn pass(&mut self, message: &mut PassingMessage<'_>) -> Disposition {
        match !message.is_held && self.0.contains(&(message.from, message.to)) {
            true => Disposition::Held,
            false => Disposition::Sent,
        }
    }

    fn pass_bytes(&mut self, bytes: &PassingBytes<'_>) -> Disposition {
        if self.0.contains(&(bytes.from, bytes.to)) {
            Disposition::Held
        } else {
            Disposition::Sent
        }
    }
}

fn read(value: &reader::Value<'_>) -> Option<Fault> {
    let table = value.table()?;
    let ends = Ends::read(&table);
    let drop = table.get("drop");
    let delay = table.get("delay");
    let stall = table.get("stall");
    if let Some(stall) = stall.as_ref().filter(|_| drop.is_some() || delay.is_some()) {
        return stall.reject(
            "what stalls is neither lost nor late: `stall` excludes `drop` and `delay`",
            "write a `[[faults]]` for each",
        );
    }
    let drop = drop.map_or(Some(0.0), |value| value.number());
    let delay = delay.map_or(Some(Duration::ZERO), |value| value.duration());
    let stall = stall.map_or(Some(false), |value| value.boolean());
    let link = Link {
        ends: ends?,
        drop: drop?,
        delay: delay?,
        stall: stall?,
    };
    Some(link.into())
}

fn between(draw: &Draw<'_>, (from, to): (Target, Target)) -> Fault {
    let link = Link {
        ends: Ends { from, to },
        drop: draw.severity * 0.2,
        delay: Duration::from_micros(below(draw.other_bits, 50_000)),
        stall: false,
    };
    link.into()
}
