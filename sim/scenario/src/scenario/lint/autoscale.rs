//! Warnings about an autoscaler that KEDA accepts, but that cannot do what its settings suggest.

use reports::numbers::counted;

use super::Lint;

impl Lint<'_> {
    pub(super) fn autoscalers(&mut self) {
        let scenario = self.scenario;
        for (index, workers) in scenario.workers.iter().enumerate() {
            let Some(autoscale) = &workers.autoscale else { continue };
            let (path, name) = (format!("workers.{index}.autoscale"), &workers.name);
            if autoscale.reads_every_topic() {
                let mut message =
                    "without a `topic`, an `apache-kafka` trigger counts the lag of every topic in the cluster"
                        .to_owned();
                if autoscale.min_replica_count == 0 {
                    message += &format!(", and fails for an empty group, so `{name}` never leaves zero workers");
                }
                self.add(&format!("{path}.type"), message, "give the trigger a `topic`");
                continue;
            }
            // KEDA caps the workers at the partition count of the topics that it watches. `allowIdleConsumers` lifts
            // that cap, and the useful limit is then the partition count of all subscribed topics.
            let (topics, consequence) = match autoscale.allow_idle_consumers {
                true => (Vec::from_iter(workers.subscription()), "further workers are idle"),
                false => (Vec::from_iter(workers.scaled_topics()), "KEDA asks for no more workers"),
            };
            let topics = topics.into_iter().filter_map(|topic| scenario.topic(topic));
            let partitions: u32 = topics.map(|topic| scenario.max_partitions(topic)).sum();
            let (key_path, max) = (format!("{path}.maxReplicaCount"), autoscale.max_replica_count);
            if max > partitions && self.marks.get(&key_path).is_some() {
                let has = counted(partitions.into(), "partition");
                let message = format!("`maxReplicaCount` is {max}, but `{name}` scales on {has}, so {consequence}");
                self.add(
                    &key_path,
                    message,
                    format!("add partitions, or lower it to {partitions}"),
                );
            }
        }
    }
}
