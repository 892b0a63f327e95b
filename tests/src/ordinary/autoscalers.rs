//! Generates autoscalers. They are drawn last, so the rest of a file is the same with and without them.

use super::Generator;
use super::table::{Table, table};

/// KEDA rejects this option without a `topic`.
const EVEN_DISTRIBUTION: &str = "ensureEvenDistributionOfPartitions";

impl Generator {
    /// Gives this share of the consumer groups an autoscaler.
    pub(super) fn autoscalers(&mut self, share: f64) {
        let faults = self.tables.iter().filter(|(list, _)| *list == "faults");
        let restarts_workers = faults
            .flat_map(|(_, fault)| fault.settings())
            .any(|(_, value)| value.contains("workers ="));
        for index in 0..self.tables.len() {
            let (list, workers) = self.tables[index].clone();
            let value = |key| {
                workers
                    .settings()
                    .find(|(name, _)| *name == key)
                    .map(|(_, value)| value)
            };
            if list != "workers" || value("share").or(value("stagger")).is_some() || !self.chance(share) {
                continue;
            }
            let count = value("count")
                .and_then(|count| count.parse().ok())
                .expect("workers have a count");
            // A rolling restart takes one step for each worker that may be running, and must finish before the load
            // ends. So do not let the group grow if its workers are restarted.
            let max_replicas = if restarts_workers {
                count
            } else {
                count + self.pick(&[0, 2, 6])
            };
            let mut autoscale = self.autoscaler(count).with("maxReplicaCount", max_replicas);
            let subscribed = value("topics").expect("workers have topics");
            let mut topics = Vec::from_iter(
                subscribed
                    .split(',')
                    .map(|topic| topic.trim_matches(['[', ']', ' ', '"'])),
            );
            topics.extend(value("retry_topic"));
            // Without a `topic`, KEDA misses the records of a topic that has no committed offset, which is a true
            // violation.
            if topics.len() > 1 {
                autoscale = autoscale.with("type", "apache-kafka");
            }
            if topics.len() > 1 || autoscale.settings().any(|(key, _)| key == EVEN_DISTRIBUTION) {
                autoscale = autoscale.with("topic", topics.join(","));
            }
            self.tables[index].1 = workers.with("autoscale", autoscale);
        }
    }

    /// Generates an `autoscale` table. Trials are short, so most autoscalers scale down sooner than by default.
    fn autoscaler(&mut self, count: u64) -> Table {
        let activation = self.sometimes(0.2, &[5, 50]);
        let mut autoscale = table()
            .maybe("lagThreshold", self.sometimes(0.6, &[2, 5, 100]))
            .maybe("activationLagThreshold", activation)
            .maybe("minReplicaCount", self.sometimes(0.3, &[1, count]))
            .maybe("pollingInterval", self.sometimes(0.7, &["1s", "5s", "10s"]))
            .maybe("cooldownPeriod", self.sometimes(0.7, &["0s", "5s", "20s"]))
            .maybe("startupDelay", self.sometimes(0.5, &["0s", "3s", "30s"]))
            .maybe("terminationGracePeriodSeconds", self.sometimes(0.4, &[0, 1, 5]))
            .maybe("excludePersistentLag", self.sometimes(0.15, &[true]));
        // Under `latest`, a group without commits may never reach its activation threshold, which is a true violation.
        if activation.is_some() || self.chance(0.4) {
            autoscale = autoscale.with("offsetResetPolicy", "earliest");
        }
        if let Some(key) = self.sometimes(0.3, &["allowIdleConsumers", EVEN_DISTRIBUTION]) {
            autoscale = autoscale.with(key, true);
        }
        let window = self.sometimes(0.7, &[0, 20]);
        autoscale.maybe(
            "scaleDown",
            window.map(|seconds| table().with("stabilizationWindowSeconds", seconds)),
        )
    }
}
