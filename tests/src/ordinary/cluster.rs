//! Brokers and topics.

use super::mishaps::Mishap;
use super::table::{Table, table};
use super::{Generator, Topic};

impl Generator {
    pub(super) fn cluster(&mut self) -> Table {
        let version = self.pick(&["4.1", "4.4"]);
        let brokers = if self.file.mishap.is_none() && self.chance(0.04) {
            self.pick(&[1, 2])
        } else {
            self.pick(&[3, 3, 3, 3, 4, 5, 6])
        };
        self.file.brokers = brokers;
        self.file.has_share_groups = version == "4.4";
        self.file.has_spare_broker = self.chance(0.1);
        self.file.has_zones = brokers >= 3 && self.chance(0.3);
        self.file.min_isr = if brokers >= 3 { self.pick(&[1, 2, 2]) } else { 1 };
        let mut config = table()
            .with("min.insync.replicas", self.file.min_isr)
            .maybe("unclean.leader.election.enable", self.sometimes(0.08, &[true]))
            .maybe("auto.create.topics.enable", self.sometimes(0.3, &[false]));
        if self.file.mishap == Some(Mishap::Retention) {
            config = config.with("log.retention.check.interval.ms", 3_000);
        }
        if brokers < 3 {
            config = config
                .with("offsets.topic.replication.factor", brokers)
                .with("transaction.state.log.replication.factor", brokers)
                .with("transaction.state.log.min.isr", 1);
            self.file.has_share_groups = false;
        }
        if self.file.has_zones && self.chance(0.3) {
            config = config.with(
                "replica.selector.class",
                "org.apache.kafka.common.replica.RackAwareReplicaSelector",
            );
        }
        let controllers = self.sometimes(0.2, &[1, 3, 3, 3]);
        self.file.has_one_voter = controllers.unwrap_or(brokers) < 3;
        table()
            .with("brokers", brokers)
            .with("version", version)
            .maybe("spare_brokers", self.file.has_spare_broker.then_some(1))
            .maybe("dedicated_controllers", controllers)
            .maybe("zones", self.file.has_zones.then_some(["a", "b", "c"]))
            .maybe(
                "hardware",
                self.sometimes(0.2, &["m5.xlarge", "i3en.2xlarge", "laptop"]),
            )
            .with("config", config)
    }

    pub(super) fn topic(&mut self, name: &str, config: Table) -> Topic {
        let partitions = self.pick(&[1, 2, 3, 3, 4, 6, 6, 12]);
        let mut replicas = self.pick(&[1, 2, 2, 3, 3, 3, 3, 3]).min(self.file.brokers);
        let mut min_isr = self.sometimes(0.5, &[1, 2, 2, 2, 3]);
        if self.file.mishap == Some(Mishap::UncleanElection) {
            (replicas, min_isr) = (2, Some(1));
        }
        let config = self.exposed_topic().unwrap_or(config);
        if min_isr.unwrap_or(self.file.min_isr) > replicas {
            min_isr = Some(replicas);
        }
        let topic = table()
            .with("name", name)
            .with("partitions", partitions)
            .with("replication_factor", replicas)
            .with("config", config.maybe("min.insync.replicas", min_isr));
        self.tables.push(("topics", topic));
        Topic {
            name: name.to_owned(),
            partitions,
            replicas,
            allows_deletion: true,
        }
    }

    /// Generates the input topics and their producers.
    pub(super) fn inputs(&mut self) {
        let count = self.pick(&[1, 1, 1, 2]);
        for (name, producer) in [("orders", "shop"), ("clicks", "web")].into_iter().take(count) {
            let policy = self.sometimes(0.1, &["compact", "compact,delete"]);
            let config = table()
                .maybe("cleanup.policy", policy)
                .maybe("retention.ms", self.sometimes(0.1, &[20_000, 60_000, 3_600_000]))
                .maybe("segment.ms", self.sometimes(0.1, &[10_000, 60_000]))
                .maybe("message.timestamp.type", self.sometimes(0.04, &["LogAppendTime"]))
                .maybe("flush.messages", self.sometimes(0.04, &[1]));
            let mut topic = self.topic(name, config);
            topic.allows_deletion = policy != Some("compact");
            self.file.inputs.push(topic);
            self.producers(producer, name);
        }
        if self.chance(0.15) || self.mixed_chance(0.2) {
            self.producers("backfill", "orders");
        }
    }
}
