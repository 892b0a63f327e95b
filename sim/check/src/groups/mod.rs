//! Rules about consumer groups. Their shared state is in [`crate::model::groups`].
//!
//! | file | checks |
//! |---|---|
//! | [`coordinators`] | G1 |
//! | [`epochs`] | G2, L11 |
//! | [`assignments`], [`assignors`] | G2, G4, G7 |
//! | [`fencing`] | G3, stale-owner-commit |
//! | [`removals`] | G6 |
//! | [`offsets`] | lost-committed-offset, G5 |
//! | [`ownership`] | overlapping-owners, stale-owner-commit, G2 |
//! | [`resets`] | unexplained-reset, poll-skip |
//! | [`skipping`] | skipped-processing, terminal-outcome |
//! | [`reprocessing`] | reprocessed, unexplained-reprocess |
//! | [`key_order`] | retry-key-order |
//! | [`forwarding`] | hop-before-commit, duplicate-hop, provenance, early-retry |
//! | [`progress`], [`lag_causes`] | L7, L8 and L9, or the more specific overload, slow-poll and idle-group |

pub(crate) mod assignments;
pub(crate) mod assignors;
pub(crate) mod coordinators;
pub(crate) mod epochs;
pub(crate) mod fencing;
pub(crate) mod forwarding;
pub(crate) mod key_order;
pub(crate) mod lag_causes;
pub(crate) mod offsets;
pub(crate) mod ownership;
mod progress;
pub(crate) mod removals;
pub(crate) mod reprocessing;
pub(crate) mod resets;
pub(crate) mod skipping;
mod written;

use broker_core::types::{Offset, TopicPartition};
use sim_events::history::{At, SimTime, Uid};

use crate::deadline::slack;
use crate::model::groups::Group;
use crate::model::{Harm, Model, Partition};
use crate::verdict::Classification;

/// Classifies behaviour that implies that a coordinator lost the state it had at `since`. It is allowed if the offsets
/// topic has since lost records of this group in a way that the contract allows.
pub(crate) fn after_state_loss(model: &Model, group: &Group, since: At, now: At) -> Classification {
    // A coordinator's decision from before a loss may reach a member after it.
    let since = SimTime(since.time.0.saturating_sub(slack::RECOVERY.as_nanos() as u64));
    group.log(model).map_or(Classification::Violation, |log| {
        log.excuse(Harm::LostGroupState.during(since, now.time).group(group.index))
    })
}

/// Classifies behaviour that is explained if the record at this offset was lost. A record that reused a lost record's
/// offset is not excused.
fn after_record_loss(model: &Model, partition: TopicPartition, offset: Offset, uid: Option<Uid>) -> Classification {
    let was_lost = |log: &&Partition| {
        log.committed_log
            .ever_at(offset)
            .any(|(record, lost)| lost.is_some() && record.uid == uid)
    };
    Classification::any(
        model
            .find(partition)
            .filter(was_lost)
            .map(|log| log.excuse(Harm::LostRecords.at(offset))),
    )
}

/// `offset 5` or `no offset`.
fn show_offset(offset: Option<Offset>) -> String {
    offset.map_or_else(|| "no offset".to_owned(), |offset| format!("offset {offset}"))
}
