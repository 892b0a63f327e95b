//! The history of a transactional id, from its first epoch to its expiry.

use broker_core::trace::*;

use super::{Harmless, Vary, hunt_in};
use crate::transactions::script::{judge, steps};
use crate::transactions::{EVERYTHING, V2};

/// Implements `Vary` for structs by mutating one field at a time.
macro_rules! vary_fields {
    ($($kind:ty { $($field:ident),+ })*) => {
        $(impl Vary for $kind {
            fn varied(&self) -> Vec<(&'static str, Self)> {
                let mut all = Vec::new();
                $(for (_, value) in self.$field.varied() {
                    let mut copy = self.clone();
                    copy.$field = value;
                    all.push((concat!(".", stringify!($field)), copy));
                })+
                all
            }
        })*
    };
}

vary_fields! {
    TransactionEntry { producer_id, producer_epoch, phase, partitions }
    TransactionChanged { entry, coordinator_epoch, at }
    OffsetCommitted { group, partition, offset, at }
    TxnOffsetCommitted { commit, producer_id }
}

impl Vary for TransactionPhase {
    fn varied(&self) -> Vec<(&'static str, Self)> {
        use TransactionPhase::{CompleteAbort, CompleteCommit, Empty, Ongoing, PrepareAbort, PrepareCommit};
        let all = [
            Empty,
            Ongoing,
            PrepareCommit,
            PrepareAbort,
            CompleteCommit,
            CompleteAbort,
        ];
        all.into_iter()
            .filter(|other| other != self)
            .map(|other| ("~", other))
            .collect()
    }
}

impl Vary for Vec<TransactionEntry> {
    fn varied(&self) -> Vec<(&'static str, Self)> {
        super::one_varied(self)
    }
}

/// The mutations of the events whose payload is boxed.
pub(super) fn of_event(event: &Event) -> Vec<(String, Event)> {
    match event {
        Event::TransactionChanged(event) => {
            let changed = |(suffix, event)| {
                (
                    format!("TransactionChanged{suffix}"),
                    Event::TransactionChanged(Box::new(event)),
                )
            };
            event.varied().into_iter().map(changed).collect()
        }
        Event::TxnOffsetCommitted(event) => {
            let changed = |(suffix, event)| {
                (
                    format!("TxnOffsetCommitted{suffix}"),
                    Event::TxnOffsetCommitted(Box::new(event)),
                )
            };
            event.varied().into_iter().map(changed).collect()
        }
        _ => Vec::new(),
    }
}

/// Whether the name of a mutation, or of a kind of step, concerns transactions.
pub(super) fn is_of_transactions(name: &str) -> bool {
    ["Trans", "TxnOffset", "LastStableOffset"]
        .iter()
        .any(|kind| name.starts_with(kind))
}

const AS_GOOD: Harmless = &[
    ("LastStableOffsetChanged.node", "a node without a replica serves nobody"),
    ("TransactionalIdExpired.at-", "tombstones share a batch"),
];

#[test]
fn every_change_of_a_transaction_is_caught_or_as_good() {
    let caught = hunt_in(
        &steps(EVERYTHING, V2),
        |steps| judge(steps, V2).findings,
        is_of_transactions,
        AS_GOOD,
    );
    assert!(caught > 200, "{caught}");
}
