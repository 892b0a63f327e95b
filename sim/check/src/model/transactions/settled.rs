//! Determines when a transaction coordinator's in-memory state must equal its log.

use broker_core::trace::TransactionEntry;
use sim_events::history::SimTime;

use super::ids::{Id, Write};
use crate::model::{Model, Nodes, ReplicaRef};

/// The state of a transactional id on its current coordinator, which has no append for it pending or failed.
pub(crate) struct Settled<'a> {
    pub coordinator: ReplicaRef<'a>,
    pub write: &'a Write,
    pub entry: &'a TransactionEntry,
    /// The time since which the write has been committed and the coordinator has been leader.
    pub since: SimTime,
}

impl Model {
    /// The settled state of an id. `None` if the id has expired, or if the coordinator's memory may differ from the
    /// log.
    pub fn settled<'a>(&'a self, nodes: &Nodes, id: &'a Id) -> Option<Settled<'a>> {
        let log = &self.partitions[id.log];
        let coordinator = log.replica(log.state.as_ref()?.leader?);
        let leading = coordinator.leading_in(log.newest_epoch())?;
        let write = id.writes.iter().rfind(|write| write.is_in(&coordinator.replica_log))?;
        // An append that is refused for lack of replicas leaves no trace in the log, so rule out a small ISR.
        let is_certain = log.is_live(coordinator.slot, nodes)
            && !coordinator.may_have_compacted(None, write.at.time)
            && !log.had_small_isr_since(write.at.time)
            && !write.may_have_failed(log, nodes);
        is_certain.then_some(Settled {
            coordinator,
            write,
            entry: write.entry()?,
            since: write.commit(log)?.at.time.max(leading.since),
        })
    }
}
