//! The events of a group that witnesses show.

use broker_core::trace::{Event, ResetCause};
use broker_core::types::TopicPartition;
use sim_events::words;

use super::Group;
use crate::model::witness::{Noted, OfGroup};
use crate::model::{Model, Scene};

impl Model {
    /// Adds an event of the scene's node to a group's notes. Without `partitions` it is about the whole group.
    pub(super) fn note(
        &mut self,
        scene: &Scene<'_>,
        group: usize,
        what: OfGroup,
        partitions: &[TopicPartition],
        words: String,
    ) {
        let partitions = partitions.to_vec();
        let noted = Noted::OfGroup {
            what,
            partitions,
            words,
        };
        self.groups.list[group].notes.add(scene.at, scene.node, noted);
    }

    /// `orders/0, orders/1`, with at most eight names.
    fn labels(&self, partitions: &[TopicPartition]) -> String {
        let labels: Vec<String> = partitions
            .iter()
            .take(8)
            .map(|partition| self.label(*partition))
            .collect();
        match partitions.len() {
            0 => "no partitions".to_owned(),
            1..=8 => labels.join(", "),
            count => format!("{} and {} more", labels.join(", "), count - 8),
        }
    }

    /// What a fact means for a group, if witnesses show it.
    pub(super) fn describe<'a>(
        &self,
        scene: &Scene<'_>,
        group: &Group,
        event: &'a Event,
    ) -> Option<(OfGroup, &'a [TopicPartition], String)> {
        let (id, node, one) = (&group.id, scene.name(), core::slice::from_ref);
        let name = |member| group.owners.name(scene.nodes, member);
        Some(match event {
            Event::CoordinatorLoaded(fact) => {
                let words = format!(
                    "{node} became the coordinator and loaded the log up to offset {}",
                    fact.end
                );
                (OfGroup::Loaded, &[], words)
            }
            Event::GroupChanged(fact) => {
                let (state, epoch) = (words::group_state(fact.state), fact.epoch);
                let members = reports::numbers::counted(fact.members.into(), "member");
                (
                    OfGroup::Became,
                    &[],
                    format!("group {id} entered state {state} (epoch {epoch}, {members})"),
                )
            }
            Event::MemberChanged(fact) => {
                let (assigned, member, epoch) = (self.labels(&fact.assigned), name(&fact.member), fact.epoch);
                let mut words = format!("coordinator {node} assigned {assigned} to {member} in epoch {epoch}");
                if !fact.revoking.is_empty() {
                    words += &format!(", which must first revoke {}", self.labels(&fact.revoking));
                }
                (OfGroup::Gave, &fact.assigned, words)
            }
            Event::MemberRemoved(fact) => {
                let (member, cause) = (name(&fact.member), words::removal(fact.cause));
                (
                    OfGroup::Removed,
                    &[],
                    format!("{node} removed {member} from group {id}: {cause}"),
                )
            }
            Event::OffsetExpired(fact) => {
                let (label, minutes) = (self.label(fact.partition), self.config.offsets_retention_minutes);
                let words = format!("the committed offset of {label} expired (offsets.retention.minutes={minutes})");
                (OfGroup::Expired, one(&fact.partition), words)
            }
            Event::OffsetDeleted(fact) => {
                let words = format!(
                    "the committed offset of {} was deleted with its topic",
                    self.label(fact.partition)
                );
                (OfGroup::Expired, one(&fact.partition), words)
            }
            Event::PartitionsAssigned(fact) => {
                let (labels, epoch) = (self.labels(&fact.partitions), fact.epoch);
                let words = format!("{node} took ownership of {labels} in epoch {epoch} of group {id}");
                (OfGroup::Owns, &fact.partitions, words)
            }
            Event::PartitionsRevoked(fact) => (
                OfGroup::Released,
                &fact.partitions,
                format!("{node} revoked {}", self.labels(&fact.partitions)),
            ),
            Event::PartitionsLost(fact) => (
                OfGroup::Lost,
                &fact.partitions,
                format!("{node} lost {}", self.labels(&fact.partitions)),
            ),
            Event::PositionReset(fact) => {
                let (what, why) = match fact.cause {
                    ResetCause::NoPosition => (OfGroup::Moved, "it found no committed offset"),
                    ResetCause::Committed => (OfGroup::Moved, "that is the committed offset"),
                    ResetCause::Seek => (OfGroup::Moved, "the application called seek"),
                    ResetCause::Recreated => (OfGroup::Reset, "that was its position in the deleted topic"),
                    ResetCause::OutOfRange => (OfGroup::Reset, "its position was out of range"),
                    ResetCause::Truncated => (OfGroup::Reset, "the log was truncated below its position"),
                };
                let words = format!(
                    "{node} moved to offset {} of {}: {why}",
                    fact.to,
                    self.label(fact.partition)
                );
                (what, one(&fact.partition), words)
            }
            _ => return None,
        })
    }
}
