//! The equivalent of `kafka-consumer-groups.sh --reset-offsets --execute`.
//!
//! The tool fetches the committed offsets, looks up both ends of each log, and commits without a member id. A
//! coordinator accepts such a commit only for an empty group.

use broker_core::protocol::{
    ErrorCode, FindCoordinatorRequest, IsolationLevel, ListOffsetsRequest, OffsetAndMetadata, OffsetCommitRequest,
    OffsetFetchRequest, OffsetFetchResponse, OffsetSpec, Response,
};
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{GroupEpoch, GroupId, NodeId, Offset, Timestamp, TopicPartition};
use sim_scenario::faults::{NewOffset, Scope};

use super::tool::{Leaders, Outcome, Step, Tool};

pub(crate) struct OffsetReset {
    group: GroupId,
    to: NewOffset,
    /// `--all-topics`, which leaves out the partitions without a committed offset.
    is_for_all_topics: bool,
    attempt: Attempt,
    /// The new offsets. Kept across attempts, so that a retry does not apply a shift twice.
    planned: Vec<(TopicPartition, OffsetAndMetadata)>,
    changes_any: bool,
}

/// The responses that one attempt has collected.
#[derive(Default)]
struct Attempt {
    leaders: Leaders,
    coordinator: NodeId,
    committed: SortedMap<TopicPartition, Offset>,
    /// The offset lookups that have no response yet. The last one is in flight.
    lookups: Vec<(NodeId, OffsetSpec)>,
    starts: SortedMap<TopicPartition, Offset>,
    ends: SortedMap<TopicPartition, Offset>,
}

impl Tool for OffsetReset {
    fn begin(&mut self, broker: NodeId, leaders: Leaders) -> Step {
        self.attempt = Attempt {
            leaders,
            ..Attempt::default()
        };
        Step::Read(broker, FindCoordinatorRequest::of_group(self.group.clone()).into())
    }

    fn on_response(&mut self, now: Timestamp, response: &Response) -> Step {
        match response.errors().first() {
            Some(ErrorCode::UnknownMemberId) => {
                return Step::no_effect("the group has members; stop them first, or let their sessions expire");
            }
            Some(error) => return Step::after_error(*error),
            None => {}
        }
        match response {
            Response::FindCoordinator(body) => body
                .coordinator
                .map_or(Step::Retry, |(coordinator, _)| self.on_coordinator(coordinator)),
            Response::OffsetFetch(body) => self.on_committed(now, body),
            Response::ListOffsets(body) => {
                let offsets = match self.attempt.lookups.pop() {
                    Some((_, OffsetSpec::Latest)) => &mut self.attempt.ends,
                    _ => &mut self.attempt.starts,
                };
                offsets.extend(
                    body.partitions
                        .iter()
                        .filter_map(|found| Some((found.partition, found.offset?))),
                );
                self.look_up()
            }
            Response::OffsetCommit(_) if self.changes_any => Step::End(Outcome::Done),
            Response::OffsetCommit(_) => Step::no_effect("the group already has these offsets"),
            _ => Step::Retry,
        }
    }
}

impl OffsetReset {
    pub(crate) fn new(group: GroupId, scope: &Scope, to: NewOffset) -> OffsetReset {
        OffsetReset {
            group,
            to,
            is_for_all_topics: *scope == Scope::All,
            attempt: Attempt::default(),
            planned: Vec::new(),
            changes_any: false,
        }
    }

    fn on_coordinator(&mut self, coordinator: NodeId) -> Step {
        self.attempt.coordinator = coordinator;
        if !self.planned.is_empty() {
            return self.commit();
        }
        let request = OffsetFetchRequest {
            group: self.group.clone(),
            member: None,
            member_epoch: GroupEpoch::NONE,
            partitions: Some(self.attempt.leaders.keys().copied().collect()),
            require_stable: false,
        };
        Step::Read(coordinator, request.into())
    }

    fn on_committed(&mut self, now: Timestamp, response: &OffsetFetchResponse) -> Step {
        let Attempt {
            leaders,
            committed,
            lookups,
            ..
        } = &mut self.attempt;
        for (partition, stored) in &response.partitions {
            committed.extend(stored.as_ref().map(|stored| (*partition, stored.offset)));
        }
        if self.is_for_all_topics {
            leaders.retain(|partition, _| committed.contains_key(partition));
        }
        if leaders.is_empty() {
            return Step::no_effect("the group has no committed offsets; name a `topic`");
        }
        let Some(brokers) = leaders.values().copied().collect::<Option<SortedSet<NodeId>>>() else {
            return Step::no_effect("a partition has no leader");
        };
        let start = match self.to {
            NewOffset::Ago(age) => OffsetSpec::AtTimestamp(Timestamp((now.0 - age.as_millis() as i64).max(0))),
            _ => OffsetSpec::Earliest,
        };
        for broker in brokers {
            lookups.extend([(broker, OffsetSpec::Latest), (broker, start)]);
        }
        self.look_up()
    }

    fn look_up(&mut self) -> Step {
        let Some(&(broker, spec)) = self.attempt.lookups.last() else {
            return self.plan();
        };
        let led = self
            .attempt
            .leaders
            .iter()
            .filter(|(_, leader)| **leader == Some(broker));
        let request = ListOffsetsRequest {
            isolation: IsolationLevel::ReadUncommitted,
            partitions: led.map(|(partition, _)| (*partition, None, spec)).collect(),
        };
        Step::Read(broker, request.into())
    }

    fn plan(&mut self) -> Step {
        for (partition, &end) in &self.attempt.ends {
            // A lookup by time finds nothing if all records are older than that time. Use the end of the log then.
            let start = self.attempt.starts.get(partition).copied().unwrap_or(end);
            let committed = self.attempt.committed.get(partition).copied();
            let Some(offset) = self.to.resolve(start..end, committed) else {
                return Step::no_effect("a partition has no committed offset to shift");
            };
            self.changes_any |= committed != Some(offset);
            self.planned.push((*partition, OffsetAndMetadata::at(offset)));
        }
        self.commit()
    }

    fn commit(&self) -> Step {
        let request = OffsetCommitRequest {
            group: self.group.clone(),
            generation_id_or_member_epoch: GroupEpoch::NONE,
            member: None,
            instance: None,
            partitions: self.planned.clone(),
            is_classic_only: false,
        };
        Step::Write(self.attempt.coordinator, request.into())
    }
}
