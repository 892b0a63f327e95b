//! Attempts that leave gaps in the offsets of a program's input, through transactions or compaction.

use core::time::Duration;

use sim_scenario::faults::alter_config::AlterConfig;
use sim_scenario::faults::stop::Stop;
use sim_scenario::scenario::ProducerGroup;

use super::{Catalog, NOW, lasting, once};
use crate::derived::attempt::{Attempt, Importance, Transactional};
use crate::derived::kinds::Kind;
use crate::derived::seconds;
use crate::derived::subjects::Subject;

/// Long enough for a few commits at the usual interval of 5 s.
const SPAN: Duration = seconds(15);
/// How long the consumers are stopped, so that one fetch's worth of transactions piles up.
const ABSENCE: Duration = seconds(5);
const ABORT_RATE: f64 = 0.3;

impl Catalog<'_> {
    pub(super) fn add_offset_gaps(&mut self) {
        for (index, group) in self.scenario.producers.iter().enumerate() {
            let readers = Vec::from_iter(self.subjects.all.iter().filter(|subject| subject.is_fed_by(group)));
            if !readers.is_empty() {
                let target = format!("the records of {}", group.name);
                self.add_transactions(&target, index, &readers);
                self.add_compaction(&target, group, &readers);
            }
        }
    }

    fn add_transactions(&mut self, target: &str, producers: usize, readers: &[&Subject]) {
        let group = &self.scenario.producers[producers];
        if group.transactions.is_some() {
            return;
        }
        let cluster = &self.scenario.cluster;
        let obstacle = if !group.config.enable_idempotence {
            Some("they are not idempotent")
        } else if self.scenario.authorizer.is_some() {
            Some("`[authorizer]` may deny them a transactional id")
        } else if u64::from(cluster.config.transaction_state_log_replication_factor) > u64::from(cluster.brokers) {
            Some("`transaction.state.log.replication.factor` exceeds the number of brokers")
        } else {
            None
        };
        if let Some(reason) = obstacle {
            return self.omit(&format!("transactions of the producers {}", group.name), reason);
        }
        // Do not abort if a consumer reads uncommitted records, since it would be right to process them. Share groups
        // do so by default.
        let sees_aborts = readers
            .iter()
            .any(|reader| reader.client.reads_uncommitted || !reader.client.share_groups.is_empty());
        let abort_rate = if sees_aborts { 0.0 } else { ABORT_RATE };
        let live = Attempt::new(Kind::OffsetGaps, target, Vec::new()).variant("transactions");
        let backlog = while_away(target, readers, ABSENCE).variant("a backlog of transactions");
        for attempt in [live, backlog.at_most(Importance::Secondary)] {
            self.add(Attempt {
                transactional: Some(Transactional { producers, abort_rate }),
                ..attempt.waiting(SPAN)
            });
        }
    }

    /// Adds attempts in which the log cleaner overtakes the consumers of a topic that is already compacted.
    fn add_compaction(&mut self, target: &str, group: &ProducerGroup, readers: &[&Subject]) {
        let backoff = Duration::from_millis(self.scenario.cluster.config.log_cleaner_backoff_ms);
        for topic in &self.scenario.topics {
            if group.topics.contains(&topic.name) && topic.config.cleanup_policy.compacts() {
                let mut attempt = while_away(target, readers, ABSENCE * 2 + backoff);
                attempt
                    .faults
                    .push(once(NOW, AlterConfig::eager_compaction(&topic.name)));
                self.add(attempt.variant(format!("compaction of {}", topic.name)).waiting(SPAN));
            }
        }
    }
}

fn while_away(target: &str, readers: &[&Subject], length: Duration) -> Attempt {
    let instances = readers.iter().flat_map(|reader| reader.targets());
    let stops = instances.map(|instance| lasting(NOW, length, Stop(instance)));
    Attempt::new(Kind::OffsetGaps, target, stops.collect())
}
