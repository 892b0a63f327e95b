//! Correct share groups under faults that resemble a defect, each with a near miss that is one.

use broker_core::trace::Event;

use super::altered::Altered;
use super::omissions::assert_found;

const CLUSTER: &str = r#"
cluster.version = "4.4"
cluster.dedicated_controllers = 1
[cluster.config]
"offsets.topic.num.partitions" = 1
"share.coordinator.state.topic.num.partitions" = 1
"share.coordinator.state.topic.prune.interval.ms" = 1000
"share.coordinator.snapshot.update.records.per.snapshot" = 1
"group.share.min.heartbeat.interval.ms" = 500
"group.share.heartbeat.interval.ms" = 500"#;

#[test]
fn pruning_waits_for_earlier_writes_to_commit() {
    let scenario = r#"duration = "14s"
topics = [{ name = "jobs", partitions = 3 }]
producers = [{ name = "web", topic = "jobs", rate = 20, stop = "7s", keys = { distribution = "uniform", count = 100 }, config = { acks = "1" } }]
workers = [{ name = "crew", topics = ["jobs"], share = {}, processing = "50ms", consumer = { "max.poll.records" = 1 } }]
faults = [{ at = "6s", for = "200ms", kill = "follower of __share_group_state/0" }]"#;
    let never_pruned = Altered::Facts(|event| {
        if let Event::LogStartRaised(fact) = event {
            fact.to = fact.from;
        }
    });
    assert_found(&[scenario, CLUSTER].concat(), &[(never_pruned, "is not pruned")]);
}
