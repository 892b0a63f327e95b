//! setting-not-kept: a coordinator's first scan after `transaction.timeout.ms` aborts a transaction, and its first
//! after `transactional.id.expiration.ms` removes an idle id. The timeout counts from the first partition, also across
//! a failover.

use broker_core::config::millis;
use broker_core::sorted::SortedMap;
use broker_core::trace::{Event, TransactionPhase as Phase};
use broker_core::types::{LeaderEpoch, NodeId, TopicPartition};

use crate::history::SimTime;
use crate::model::transactions::ids::{Id, Write};
use crate::model::transactions::settled::Settled;
use crate::model::{CLOCKS, Model, Nodes, Scene};
use crate::rule::{Rule, Tier};
use crate::{kafka, settings, words};

#[derive(Default)]
pub(crate) struct TransactionTimers {
    /// When each partition of `__transaction_state` was loaded in each coordinator epoch.
    loaded: SortedMap<(TopicPartition, LeaderEpoch), SimTime>,
}

impl Rule for TransactionTimers {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn fact(&mut self, scene: &mut Scene<'_>, _: &Model, event: &Event) {
        if let Event::TransactionsLoaded(fact) = event {
            self.loaded
                .insert((fact.partition, fact.coordinator_epoch), scene.at.time);
        }
    }

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _: &[NodeId], _: &[NodeId]) {
        for id in model.transactions.ids.values() {
            if let Some(state) = model.settled(scene.nodes, id)
                && let Some(loaded) = self
                    .loaded
                    .get(&(state.coordinator.partition.id, state.coordinator.epoch))
            {
                check(scene, model, id, &state, *loaded);
            }
        }
    }
}

fn check(scene: &mut Scene<'_>, model: &Model, id: &Id, state: &Settled<'_>, loaded: SimTime) {
    let (config, now) = (&model.config, scene.at.time);
    let (setting, from, limit, interval) = match state.entry.phase {
        Phase::PrepareCommit | Phase::PrepareAbort => return,
        // No epoch is left to abort it with, or the abort depends on the controller. L6 judges both.
        Phase::Ongoing
            if state.entry.producer_epoch.0 == i16::MAX
                || kafka::abort_may_need_producer_id(state.entry.producer_epoch, config) =>
        {
            return;
        }
        Phase::Ongoing => (
            settings::TRANSACTION_TIMEOUT,
            start(scene.nodes, id, state),
            state.entry.timeout_ms,
            config.transaction_abort_timed_out_transaction_cleanup_interval_ms,
        ),
        Phase::Empty | Phase::CompleteCommit | Phase::CompleteAbort => (
            settings::ID_EXPIRATION,
            state.write,
            config.transactional_id_expiration_ms,
            config.transaction_remove_expired_transaction_cleanup_interval_ms,
        ),
    };
    // One coordinator's wall clock stamps the state, and another's may judge its age.
    let (node, since) = (state.coordinator.node, from.at.time);
    let skew = scene.nodes.clocks.error([from.node, node], since, now).spread() + CLOCKS / 10;
    let Some(overdue) = now
        .since(since)
        .checked_sub(millis(limit) + millis(skew.unsigned_abs()))
    else {
        return;
    };
    // A scan skips an id whose append is pending.
    let due = scene.ago(overdue).max(state.since).max(loaded);
    scene.observe_timer(setting, (node, due), millis(interval), || {
        let (name, phase) = (
            words::transactional_id(&id.name),
            words::transaction_phase(state.entry.phase),
        );
        format!("{name} has been in state {phase} since {since}, with a limit of {limit} ms")
    });
}

/// The latest write that can have opened the transaction. After a failed append, the coordinator opens it again.
fn start<'a>(nodes: &Nodes, id: &'a Id, state: &Settled<'a>) -> &'a Write {
    let coordinator = state.coordinator;
    let is_part = |write: &&Write| {
        write.entry().is_some_and(|entry| entry.phase == Phase::Ongoing)
            && !write.may_be_unconfirmed(coordinator.partition, nodes)
    };
    let known = id.writes.iter().rev().filter(|write| write.is_in(&coordinator.mirror));
    known.take_while(is_part).last().unwrap_or(state.write)
}
