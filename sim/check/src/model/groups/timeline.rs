//! The events of a group that witnesses show.

use broker_core::trace::{Event, ResetCause};
use broker_core::types::TopicPartition;
use sim_events::describe;

use super::Group;
use crate::model::witness::{GroupEvent, NoteKind};
use crate::model::{Context, Model};

impl Model {
    /// Adds an event on `context.node` to a group's witness notes. If `partitions` is empty, it concerns the whole
    /// group.
    pub(super) fn note(
        &mut self,
        ctx: &Context<'_>,
        group: usize,
        what: GroupEvent,
        partitions: &[TopicPartition],
        text: String,
    ) {
        let partitions = partitions.to_vec();
        let noted = NoteKind::GroupEvent { what, partitions, text };
        self.groups.list[group].notes.add(ctx.at, ctx.node, noted);
    }

    /// Formats at most eight partition names, as in `orders/0, orders/1`.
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

    /// The kind, partitions and text of the witness note for an event. `None` if witnesses omit the event.
    pub(super) fn describe<'a>(
        &self,
        ctx: &Context<'_>,
        group: &Group,
        event: &'a Event,
    ) -> Option<(GroupEvent, &'a [TopicPartition], String)> {
        let (id, node, one) = (&group.id, ctx.name(), core::slice::from_ref);
        let name = |member| group.owners.name(ctx.nodes, member);
        Some(match event {
            Event::CoordinatorLoaded(event) => {
                let text = format!(
                    "{node} became the coordinator and loaded the log up to offset {}",
                    event.end
                );
                (GroupEvent::Loaded, &[], text)
            }
            Event::GroupChanged(event) => {
                let (state, epoch) = (describe::group_state(event.state), event.epoch);
                let members = reports::numbers::counted(event.members.into(), "member");
                (
                    GroupEvent::StateChanged,
                    &[],
                    format!("group {id} entered state {state} (epoch {epoch}, {members})"),
                )
            }
            Event::MemberChanged(event) => {
                let (assigned, member, epoch) = (self.labels(&event.assigned), name(&event.member), event.epoch);
                let mut text = format!("coordinator {node} assigned {assigned} to {member} in epoch {epoch}");
                if !event.revoking.is_empty() {
                    text += &format!(", which must first revoke {}", self.labels(&event.revoking));
                }
                (GroupEvent::Assigned, &event.assigned, text)
            }
            Event::MemberRemoved(event) => {
                let (member, cause) = (name(&event.member), describe::removal(event.cause));
                (
                    GroupEvent::Removed,
                    &[],
                    format!("{node} removed {member} from group {id}: {cause}"),
                )
            }
            Event::OffsetExpired(event) => {
                let (label, minutes) = (self.label(event.partition), self.config.offsets_retention_minutes);
                let text = format!("the committed offset of {label} expired (offsets.retention.minutes={minutes})");
                (GroupEvent::Expired, one(&event.partition), text)
            }
            Event::OffsetDeleted(event) => {
                let text = format!(
                    "the committed offset of {} was deleted with its topic",
                    self.label(event.partition)
                );
                (GroupEvent::Expired, one(&event.partition), text)
            }
            Event::PartitionsAssigned(event) => {
                let (labels, epoch) = (self.labels(&event.partitions), event.epoch);
                let text = format!("{node} took ownership of {labels} in epoch {epoch} of group {id}");
                (GroupEvent::TookOwnership, &event.partitions, text)
            }
            Event::PartitionsRevoked(event) => (
                GroupEvent::Released,
                &event.partitions,
                format!("{node} revoked {}", self.labels(&event.partitions)),
            ),
            Event::PartitionsLost(event) => (
                GroupEvent::Lost,
                &event.partitions,
                format!("{node} lost {}", self.labels(&event.partitions)),
            ),
            Event::PositionReset(event) => {
                let (what, why) = match event.cause {
                    ResetCause::NoPosition => (GroupEvent::PositionSet, "it found no committed offset"),
                    ResetCause::Committed => (GroupEvent::PositionSet, "that is the committed offset"),
                    ResetCause::Seek => (GroupEvent::PositionSet, "the application called seek"),
                    ResetCause::Recreated => (GroupEvent::Reset, "that was its position in the deleted topic"),
                    ResetCause::OutOfRange => (GroupEvent::Reset, "its position was out of range"),
                    ResetCause::Truncated => (GroupEvent::Reset, "the log was truncated below its position"),
                };
                let text = format!(
                    "{node} moved to offset {} of {}: {why}",
                    event.to,
                    self.label(event.partition)
                );
                (what, one(&event.partition), text)
            }
            _ => return None,
        })
    }
}
