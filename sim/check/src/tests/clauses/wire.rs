//! The clauses for clients that are judged from the wire.

use broker_core::trace::Event;
use broker_core::types::NodeId;
use sim_world::world;

use super::{History, Kind, Pair};
use crate::history::{At, Entry, FIRST_CLIENT, Link, Observer, Traffic};
use crate::scenario::parse::parse;
use crate::tests::altered::{finish, run};
use crate::verdict::{Check, Clause, Findings};
use crate::{Checks, Derived};

/// Only the poison records have an output.
const LOSSY: &str = r#"duration = "8s"
    cluster = { brokers = 3, config = { "offsets.topic.num.partitions" = 1 } }
    topics = [{ name = "orders" }, { name = "dead" }]
    producers = [{ name = "shop", topic = "orders", rate = 5, keys = { distribution = "uniform", count = 100000 } }]
    workers = [{ name = "billing", topics = ["orders"], program = "blocking-retry", attempts = 1, dead_letter_topic = "dead", poison = 0.5 }]
    pipelines = [{ input = "orders", outputs = ["dead"], match = "key", group = "billing", guarantee = "at-most-once" }]"#;

/// A batch is sent again and stored twice.
const RETRIED: &str = r#"duration = "7s"
    evidence = "wire"
    quirks = ["pid-dropped-with-retention"]
    cluster = { brokers = 3, config = { "log.initial.task.delay.ms" = 100, "log.retention.check.interval.ms" = 100 } }
    topics = [{ name = "orders", config = { "retention.ms" = 200, "segment.ms" = 100 } }]
    producers = [{ name = "shop", topic = "orders", rate = 20, config = { "enable.idempotence" = false, "request.timeout.ms" = 2500 } }]
    faults = [{ at = "4s", for = "2s", drop = { from = "all", to = "client shop/1", api = "Produce", response = true } }]"#;

pub(super) fn pairs() -> Vec<Pair> {
    vec![
        History::new(Kind::Wire, LOSSY)
            .allows(Clause::AtMostOncePipeline, Check::MissingOutput)
            .unless("at-most-once", "at-least-once"),
        // Sequence numbers prove that it is the same batch.
        History::new(Kind::Wire, RETRIED)
            .allows(Clause::Suspected, Check::Duplicate)
            .unless("= false", "= true"),
    ]
}

pub(super) fn findings(text: &str) -> Findings {
    let scenario = parse("wire", "wire.toml", text).expect("it is valid").scenario;
    let (report, mut wire) = run(&scenario, 0, Wire(Checks::new(&scenario, &world::names(&scenario))));
    wire.0.close_wire();
    wire.pass_on_derived();
    finish(wire.0, &report)
}

/// Shows the checks the facts of servers and the traffic of clients.
struct Wire(Checks);

impl Wire {
    fn pass_on_derived(&mut self) {
        for derived in self.0.take_derived() {
            match derived {
                Derived::Entry(entry) => self.0.entry(&entry),
                Derived::Fact(at, node, event) => self.0.fact(at, node, &event),
            }
        }
    }
}

impl Observer for Wire {
    fn fact(&mut self, at: At, node: NodeId, event: &Event) {
        if node.0 < FIRST_CLIENT {
            self.0.server_fact(at, node, event);
            self.0.fact(at, node, event);
            self.pass_on_derived();
        }
    }

    fn entry(&mut self, entry: &Entry) {
        self.0.entry(entry);
        self.pass_on_derived();
    }

    fn traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        if link.client.0 >= FIRST_CLIENT {
            self.0.client_traffic(at, link, traffic);
            self.pass_on_derived();
        }
    }

    fn settled(&self, _: At) -> Result<(), Vec<String>> {
        self.0.settled()
    }
}
