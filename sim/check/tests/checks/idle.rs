//! Periodic checks skip a partition while it is idle, and only then.

use broker_core::trace::Event;
use broker_core::types::{NodeId, Offset, TopicPartition};
use bytes::Bytes;
use sim_check::Checks;
use sim_events::history::{At, Entry, Link, Observer, Traffic};
use sim_scenario::scenario::parse::parse;
use sim_world::world;

use super::altered::run;

const SCENARIO: &str = r#"
duration = "50s"
cluster = { brokers = 3, config = { "leader.imbalance.check.interval.seconds" = 5 } }
topics = [{ name = "quiet", partitions = 30, replication_factor = 3 }]
faults = [{ at = "10s", for = "15s", kill = "broker 3" }]
"#;

/// Wraps the checks, and records how many partitions were active at each tick.
struct Counting(Checks, Vec<usize>);

impl Observer for Counting {
    fn event(&mut self, at: At, node: NodeId, event: &Event) {
        self.0.event(at, node, event);
    }

    fn entry(&mut self, entry: &Entry) {
        self.0.entry(entry);
    }

    fn traffic(&mut self, at: At, link: Link, traffic: Traffic<'_>) {
        self.0.traffic(at, link, traffic);
    }

    fn segments(&mut self, node: NodeId, segments: &[(TopicPartition, Offset, Bytes)]) {
        self.0.segments(node, segments);
    }

    fn tick(&mut self, at: At, awaited: &[NodeId], hindered: &[NodeId]) {
        self.0.tick(at, awaited, hindered);
        let second = (at.time.0 / 1_000_000_000) as usize;
        self.1.resize(second + 1, self.0.active_partitions());
    }
}

#[test]
fn a_partition_without_traffic_is_active_only_while_a_replica_is_out_of_sync() {
    let scenario = parse("idle", "idle.toml", SCENARIO).expect("it is valid").scenario;
    let checks = Checks::new(&scenario, &world::names(&scenario, &[]));
    let (_, Counting(_, active)) = run(&scenario, 0, Counting(checks, Vec::new()));
    assert_eq!([8, 23, 48].map(|second| active[second]), [0, 30, 0], "{active:?}");
}
