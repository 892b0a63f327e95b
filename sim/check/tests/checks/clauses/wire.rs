//! The clauses for clients that are judged from the wire.

use broker_core::trace::Event;
use broker_core::types::NodeId;
use sim_check::{Checks, Derived, Judged};
use sim_events::checks::{Check, Clause, Findings};
use sim_events::history::{At, Entry, FIRST_CLIENT, Link, Observer, Traffic};
use sim_scenario::scenario::parse::parse;
use sim_world::world;

use super::{History, Kind, Pair};
use crate::altered::{judge, run};
use crate::operators::reset_of_pipeline;

/// A service starts late, and gives each poison record an output.
const LATE: &str = r#"duration = "5s"
    cluster = { brokers = 1, config = { "offsets.topic.num.partitions" = 1, "offsets.topic.replication.factor" = 1, "group.initial.rebalance.delay.ms" = 0 } }
    topics = [{ name = "orders", replication_factor = 1 }, { name = "dead", replication_factor = 1 }]
    producers = [
        { name = "old", topic = "orders", rate = 5, stop = "2s", keys = { distribution = "uniform", count = 100000 } },
        { name = "new", topic = "orders", rate = 20, start = "4s", keys = { distribution = "uniform", count = 100000 } },
    ]
    workers = [{ name = "billing", start = "3s", topics = ["orders"], program = "blocking-retry", attempts = 1, dead_letter_topic = "dead", poison = 1.0, consumer = { "auto.offset.reset" = "latest" } }]
    pipelines = [
        { input = "orders", outputs = ["dead"], match = "key", group = "billing" },
        { input = "orders", outputs = ["dead"], match = "key", group = "billing", aggregate = { function = "last", of = "key", result = "key" } },
    ]
    faults = []"#;

/// For a second the leader refuses every batch, and the producer retries at once.
const REFUSED: &str = r#"duration = "5s"
    evidence = "wire"
    cluster = { brokers = 2, dedicated_controllers = 1, network = { latency_mean = "1ms" } }
    topics = [{ name = "orders", replication_factor = 2, config = { "min.insync.replicas" = 2 } }]
    producers = [{ name = "shop", topic = "orders", start = "3s", rate = 100, config = { "enable.idempotence" = false, "retry.backoff.ms" = 0, "max.in.flight.requests.per.connection" = 5 } }]
    faults = [
        { at = "2s", stop = "a follower of orders/0" },
        { at = "4s", alter_config = { topic = "orders", config = { "min.insync.replicas" = 1 } } },
    ]"#;

/// A consumer that has fallen behind seeks to the end.
const SEEKING: &str = r#"duration = "4s"
    evidence = "wire"
    cluster = { brokers = 1 }
    topics = [{ name = "orders", replication_factor = 1 }]
    producers = [{ name = "shop", topic = "orders", rate = 10 }]
    consumers = [{ name = "audit", topic = "orders", schedule = [{ at = "2s", pause = "all" }, { at = "3s", seek = "end" }, { at = "3100ms", resume = "all" }] }]"#;

/// A member resets its position after an error that it should retry.
const RESET: &str = r#"duration = "7s"
    evidence = "wire"
    quirks = ["reset-on-transient-error"]
    cluster = { brokers = 2, dedicated_controllers = 1, config = { "offsets.topic.num.partitions" = 1, "offsets.topic.replication.factor" = 2, "broker.session.timeout.ms" = 3000, "group.initial.rebalance.delay.ms" = 0 } }
    topics = [{ name = "orders", replication_factor = 1 }]
    producers = [{ name = "shop", topic = "orders", rate = 5 }]
    workers = [{ name = "billing", topics = ["orders"], consumer = { "auto.offset.reset" = "earliest" } }]
    faults = [{ at = "4s", for = "1s", stop = "leader of orders/0" }]"#;

/// A batch is sent again and stored twice.
const RETRIED: &str = r#"duration = "7s"
    evidence = "wire"
    quirks = ["pid-dropped-with-retention"]
    cluster = { brokers = 3, config = { "log.initial.task.delay.ms" = 100, "log.retention.check.interval.ms" = 100 } }
    topics = [{ name = "orders", config = { "retention.ms" = 200, "segment.ms" = 100 } }]
    producers = [{ name = "shop", topic = "orders", rate = 20, config = { "enable.idempotence" = false, "request.timeout.ms" = 2500 } }]
    faults = [{ at = "4s", for = "2s", drop = { from = "all", to = "client shop/1", api = "Produce", response = true } }]"#;

/// A service copies each order. A second one can do so too.
const COPIED: &str = r#"duration = "30s"
    cluster = { brokers = 1, config = { "offsets.topic.num.partitions" = 1, "offsets.topic.replication.factor" = 1, "group.initial.rebalance.delay.ms" = 0 } }
    topics = [{ name = "orders", replication_factor = 1 }, { name = "copies", partitions = 3, replication_factor = 1 }, { name = "other", replication_factor = 1 }]
    producers = [{ name = "shop", topic = "orders", rate = 2, headers = 1, keys = { distribution = "uniform", count = 1 } }]
    workers = [
        { name = "billing", topics = ["orders"], program = "blocking-retry", attempts = 1, poison = 1.0, dead_letter_topic = "copies", producer = {} },
        { name = "audit", start = "26s", topics = ["orders"], program = "blocking-retry", attempts = 1, poison = 1.0, dead_letter_topic = "other", consumer = { "auto.offset.reset" = "latest" } },
    ]
    pipelines = [{ input = "orders", outputs = ["copies"], match = "header:header-1", group = "billing", order = "key" }]"#;

/// A service sends each order to a topic that its pipeline does not list.
const DECLINING: &str = r#"duration = "5s"
    cluster = { brokers = 1, config = { "offsets.topic.num.partitions" = 1, "offsets.topic.replication.factor" = 1, "group.initial.rebalance.delay.ms" = 0 } }
    topics = [{ name = "orders", replication_factor = 1 }, { name = "invoices", replication_factor = 1 }, { name = "rejected", replication_factor = 1 }]
    producers = [{ name = "shop", topic = "orders", rate = 5, headers = 1 }]
    workers = [{ name = "billing", topics = ["orders"], program = "blocking-retry", attempts = 1, poison = 1.0, dead_letter_topic = "rejected" }]
    pipelines = [{ input = "orders", outputs = ["invoices"], match = "header:header-1", group = "billing" }]"#;

/// A worker commits when it is stopped, and otherwise once an hour.
const STUCK: &str = r#"duration = "30s"
    settle = "90s"
    evidence = "wire"
    cluster = { brokers = 1, config = { "offsets.topic.num.partitions" = 1, "offsets.topic.replication.factor" = 1, "group.initial.rebalance.delay.ms" = 0 } }
    topics = [{ name = "orders", replication_factor = 1 }]
    producers = [{ name = "shop", topic = "orders", rate = 2 }]
    workers = [{ name = "billing", topics = ["orders"], commit = "auto", consumer = { "auto.commit.interval.ms" = 3600000 } }]
    faults = [{ at = "5s", for = "1s", stop = "client billing/1" }]"#;

/// A worker backs off for much longer than its service was down.
const BACKING_OFF: &str = r#"duration = "20s"
    settle = "150s"
    evidence = "wire"
    cluster = { brokers = 1, config = { "offsets.topic.num.partitions" = 1, "offsets.topic.replication.factor" = 1, "group.initial.rebalance.delay.ms" = 0 } }
    topics = [{ name = "orders", replication_factor = 1 }]
    producers = [{ name = "shop", topic = "orders", rate = 5 }]
    services = [{ name = "ledger" }]
    workers = [{ name = "billing", topics = ["orders"], program = "blocking-retry", service = "ledger", backoff = "90s" }]
    faults = [{ at = "5s", for = "2s", service_down = "ledger" }, { at = "5s", for = "1s", pause = "client billing/1" }]"#;

pub(super) fn pairs() -> Vec<Pair> {
    let outputs = [Check::MissingOutput, Check::WrongAggregate];
    let deleted = LATE
        .replace("latest", "earliest")
        .replace("[]", r#"[{ at = "2500ms", delete_records = { topic = "orders" } }]"#);
    let suspected = |text: &str, check| {
        History::new(Kind::Wire, text)
            .allows(Clause::Suspected, check)
            .finding_nothing()
    };
    vec![
        // In the near miss, records after the reset lack their outputs too.
        History::new(Kind::Wire, LATE)
            .allows_all(Clause::ResetToLatest, &outputs)
            .unless("poison = 1.0", "poison = 0.5"),
        History::new(Kind::Wire, &reset_of_pipeline())
            .allows_all(Clause::SkippedByOperator, &outputs)
            .unless("poison = 1.0", "poison = 0.5"),
        History::new(Kind::Wire, &deleted)
            .allows_all(Clause::DeletionIgnoresConsumers, &outputs)
            .unless("poison = 1.0", "poison = 0.5"),
        suspected(REFUSED, Check::L11).unless("ms\" = 0", "ms\" = 50"),
        suspected(&REFUSED.replace("1ms", "20ms"), Check::NonmonotonicSend)
            .unless("connection\" = 5", "connection\" = 1"),
        suspected(SEEKING, Check::PollSkip).unless("end", "beginning"),
        suspected(RESET, Check::UnexplainedReset).unless("quirks", "# quirks"),
        suspected(
            &COPIED.replace("topic = \"other", "topic = \"copies"),
            Check::NeedlessRepeat,
        )
        .unless("copies\", consumer", "other\", consumer"),
        suspected(
            &COPIED.replace("30s", "90s").replace("producer = {}", "commit = 'none'"),
            Check::OverdueCommit,
        )
        .unless("none", "after"),
        suspected(
            &COPIED.replace("{}", "{ 'partitioner.ignore.keys' = true, 'batch.size' = 100 }"),
            Check::ScatteredKey,
        )
        .unless("true", "false"),
        suspected(STUCK, Check::StuckCommit).unless("3600000", "60000"),
        suspected(BACKING_OFF, Check::LateFailure).unless("90s", "50s"),
        History::new(Kind::Wire, DECLINING)
            .allows(Clause::Assumed, Check::MissingOutput)
            .unless("group = ", "declined = [], group = "),
        History::new(Kind::ShrinkingSink, "sink = 'cat pending.txt'")
            .allows(Clause::Assumed, Check::VanishedRow)
            .unless("sink", "transient = false, sink"),
        // In the near miss, sequence numbers prove that both copies are the same batch.
        History::new(Kind::Wire, RETRIED)
            .allows(Clause::Suspected, Check::Duplicate)
            .unless("= false", "= true"),
    ]
}

pub(crate) fn findings(text: &str) -> Findings {
    judged(text).findings
}

pub(crate) fn judged(text: &str) -> Judged {
    judged_with(text, |_| {})
}

pub(crate) fn judged_with(text: &str, alter: fn(&mut sim_check::Contract)) -> Judged {
    judged_through(text, alter, &mut |traffic, show| show(traffic))
}

/// Receives a client's traffic, and calls its second argument with whatever the checks should see.
type Relay<'a> = &'a mut dyn FnMut(Traffic<'_>, &mut dyn FnMut(Traffic<'_>));

pub(crate) fn judged_through(text: &str, alter: fn(&mut sim_check::Contract), relay: Relay<'_>) -> Judged {
    let scenario = parse("wire", "wire.toml", text).expect("it is valid").scenario;
    let mut contract = sim_check::Contract::of(&scenario, &world::names(&scenario, &[]));
    alter(&mut contract);
    // The `share_state` rule needs the traffic between brokers, which is not shown here.
    let checks = Checks::of(&contract).with_rules(|rule| rule.name != "share_state");
    let (report, mut wire) = run(&scenario, 0, Wire(checks, relay));
    wire.0.close_wire();
    wire.pass_on_derived();
    judge(wire.0, &report)
}

/// Shows the checks the events of servers and the traffic of clients.
struct Wire<'a>(Checks, Relay<'a>);

impl Wire<'_> {
    fn pass_on_derived(&mut self) {
        for derived in self.0.take_derived() {
            match derived {
                Derived::Entry(entry) => self.0.entry(&entry),
                Derived::Stamp(..) => {}
                Derived::Event(at, node, event) => self.0.event(at, node, &event),
            }
        }
    }
}

impl Observer for Wire<'_> {
    fn event(&mut self, at: At, node: NodeId, event: &Event) {
        if node.0 < FIRST_CLIENT {
            self.0.server_event(at, node, event);
            self.0.event(at, node, event);
            self.pass_on_derived();
        }
    }

    fn entry(&mut self, entry: &Entry) {
        self.0.entry(entry);
        self.pass_on_derived();
    }

    fn traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        if link.client.0 >= FIRST_CLIENT {
            (self.1)(traffic, &mut |traffic| self.0.client_traffic(at, link, traffic));
            self.pass_on_derived();
        }
    }

    fn tick(&mut self, at: At, _: &[NodeId], hindered: &[NodeId]) {
        self.0.tick(at, &[], hindered);
    }

    fn settled(&self, _: At) -> Result<(), Vec<String>> {
        self.0.settled()
    }
}
