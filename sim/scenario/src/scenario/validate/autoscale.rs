//! Validates workers that scale with their lag.

use core::time::Duration;

use super::Validator;
use crate::scenario::{Autoscale, CommitMode, WorkerGroup};

impl Validator<'_> {
    pub(super) fn autoscalers(&mut self) {
        for (index, workers) in self.scenario.workers.iter().enumerate() {
            let Some(autoscale) = &workers.autoscale else { continue };
            let path = format!("workers.{index}");
            self.scaled_workers(&path, workers);
            self.replica_counts(&path, workers.count, autoscale);
            self.trigger(&format!("{path}.autoscale"), workers, autoscale);
        }
    }

    fn scaled_workers(&mut self, path: &str, workers: &WorkerGroup) {
        let mut others = self.scenario.workers.iter();
        if let Some(other) = others.find(|other| other.group == workers.group && other.name != workers.name) {
            let message = format!("`{}` is also the group of `{}`", workers.group, other.name);
            let hint = "give workers with `autoscale` a `group` of their own";
            self.add(&format!("{path}.autoscale"), message, hint);
        }
        let reads_offsets = "the autoscaler reads committed offsets";
        if workers.is_share() {
            let message = format!("{reads_offsets}, and a share group has none");
            self.add(&format!("{path}.share"), message, "remove `share` or `autoscale`");
        } else if workers.commit == CommitMode::None {
            let message = format!("{reads_offsets}, and these workers never commit");
            self.add(
                &format!("{path}.commit"),
                message,
                "commit `after`, or remove `autoscale`",
            );
        }
        if !workers.stagger.is_zero() {
            let hint = "remove `stagger`; `autoscale.startupDelay` says how long a start takes";
            self.add(
                &format!("{path}.stagger"),
                "the autoscaler decides when workers start",
                hint,
            );
        }
        if workers.stop.is_some() {
            let hint = "remove `stop`, or stop the producers instead";
            self.add(
                &format!("{path}.stop"),
                "the autoscaler decides when workers stop",
                hint,
            );
        }
    }

    fn replica_counts(&mut self, path: &str, count: u32, autoscale: &Autoscale) {
        let (min, max) = (autoscale.min_replica_count, autoscale.max_replica_count);
        if min > max {
            self.add(
                &format!("{path}.autoscale.minReplicaCount"),
                format!("`minReplicaCount` is above `maxReplicaCount`, which is {max}"),
                format!("lower it, or raise `maxReplicaCount` to {min}"),
            );
        } else if !(min..=max).contains(&count) {
            self.add(
                &format!("{path}.count"),
                format!("the group would begin with {count}, but its autoscaler allows {min} to {max} workers"),
                "remove `count`, or change `minReplicaCount` or `maxReplicaCount`",
            );
        }
    }

    /// Reports trigger settings that KEDA would reject.
    fn trigger(&mut self, path: &str, workers: &WorkerGroup, autoscale: &Autoscale) {
        let topics = Vec::from_iter(workers.subscription());
        let choice = format!("set `topic` to one of {}", topics.join(", "));
        if let Some(topic) = autoscale.topics().find(|topic| !topics.contains(topic)) {
            let message = format!("these workers do not read `{topic}`");
            self.add(&format!("{path}.topic"), message, &choice);
        }
        if autoscale.polling_interval < Duration::from_secs(1) {
            let key_path = format!("{path}.pollingInterval");
            self.add(&key_path, "KEDA polls at most once a second", "write \"1s\" or more");
        }
        let limited = ("limitToPartitionsWithLag", autoscale.limit_to_partitions_with_lag);
        let idle = ("allowIdleConsumers", autoscale.allow_idle_consumers);
        // KEDA's `apache-kafka` trigger allows this key with any other, so treat it as unset in the checks below.
        let even = (
            "ensureEvenDistributionOfPartitions",
            autoscale.ensure_even_distribution && !autoscale.is_apache_kafka(),
        );
        for (key, _) in [idle, even].into_iter().filter(|(_, is_set)| *is_set && limited.1) {
            let message = format!("KEDA refuses `{}` together with `{key}`", limited.0);
            self.add(&format!("{path}.{}", limited.0), message, "remove one of the two");
        }
        for (key, is_set) in [limited, even] {
            if is_set && autoscale.topic.is_none() {
                let message = format!("KEDA refuses `{key}` without a `topic`");
                self.add(&format!("{path}.{key}"), message, &choice);
            }
        }
    }
}
