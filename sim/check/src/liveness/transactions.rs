//! The transactions that a trial must wait for before it ends.

use broker_core::trace::TransactionPhase;
use sim_events::describe;

use super::wait::{Wait, WaitTarget};
use crate::model::transactions::ids::is_unfinished;
use crate::model::{Model, Nodes, Partition};
use crate::verdict::Check;

/// Adds the transactions that a coordinator has yet to end. Real programs may leave theirs open.
pub(super) fn waits(model: &Model, nodes: &Nodes, waits: &mut Vec<Wait>) {
    for id in model
        .transactions
        .ids
        .values()
        .filter(|_| model.contract.real_clients.is_empty())
    {
        let log = &model.partitions[id.log];
        let Some(entry) = id.current(log).and_then(|write| write.entry()) else {
            continue;
        };
        let is_open_in = |partition: &Partition| {
            let mut open = partition.committed_log.transactions.open();
            partition.deleted.is_none() && open.any(|span| span.producer == entry.producer_id)
        };
        let is_awaited = match entry.phase {
            TransactionPhase::Ongoing => entry.partitions.iter().filter_map(|id| model.find(*id)).any(is_open_in),
            phase => is_unfinished(phase),
        };
        if is_awaited && !model.is_exhausted(nodes, id) {
            let (name, phase) = (
                describe::transactional_id(&id.name),
                describe::transaction_phase(entry.phase),
            );
            let text = format!("{name} is in state {phase}");
            waits.push(Wait::new(Check::L6, WaitTarget::Transaction(id.name.clone()), text));
        }
    }
}

/// Whether a client is waiting for a transaction that will never end, which another rule reports.
pub(super) fn is_blocked(model: &Model, nodes: &Nodes, wait: &Wait) -> bool {
    let has_hanging = |log: &Partition| {
        log.committed_log
            .transactions
            .open()
            .any(|span| model.is_hanging(nodes, log, span))
    };
    let log = match &wait.target {
        WaitTarget::Group(id, _) => model.groups.named(&id.0).and_then(|group| group.log(model)),
        WaitTarget::Send(_) => None,
        _ => return false,
    };
    model.has_stuck_producer(nodes) || log.is_some_and(has_hanging)
}
