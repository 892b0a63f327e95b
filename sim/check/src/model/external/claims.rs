//! The partitions that each group consumes (its claims), and the work left in them.

use broker_core::protocol::Request;
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::Event;
use broker_core::types::{GroupId, MemberId, NodeId, Offset, TopicId, TopicPartition};
use sim_events::history::At;

use super::Reads;
use crate::model::groups::owners::Owners;
use crate::model::{Context, Model, Partition};

#[derive(Default)]
pub struct Claims {
    claims: SortedMap<(GroupId, TopicPartition), Claim>,
    /// The partitions assigned to the members of each group.
    pub(crate) owners: SortedMap<GroupId, Owners>,
    /// The nodes that have joined each group, or have committed for it.
    users: SortedMap<GroupId, SortedSet<NodeId>>,
    /// The topics for which each group has tried to commit.
    committing: SortedSet<(GroupId, TopicId)>,
    /// The nodes that have sent records to each topic.
    pub writers: SortedMap<TopicId, SortedSet<NodeId>>,
}

/// The latest owner of a partition in a group.
pub struct Claim {
    pub group: GroupId,
    pub partition: TopicPartition,
    pub node: NodeId,
    /// `None` for a consumer that assigns itself partitions, and only commits for the group.
    pub member: Option<MemberId>,
    pub since: At,
    pub released: Option<At>,
}

impl Claims {
    pub fn all(&self) -> impl Iterator<Item = &Claim> {
        self.claims.values()
    }

    pub(crate) fn of(&self, node: NodeId) -> impl Iterator<Item = &Claim> {
        self.all().filter(move |claim| claim.node == node)
    }

    pub fn users(&self, group: &GroupId) -> impl Iterator<Item = NodeId> {
        self.users.get(group).into_iter().flatten().copied()
    }

    /// The nodes that share a group with `node`, including `node` itself.
    pub fn group_peers(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        self.users
            .values()
            .filter(move |users| users.contains(&node))
            .flatten()
            .copied()
    }

    pub(super) fn on_request(&mut self, ctx: &Context<'_>, reads: &Reads, request: &Request) {
        let (group, offsets) = match request {
            Request::Produce(body) => {
                for (partition, _) in &body.partitions {
                    self.writers.entry(partition.topic).or_default().insert(ctx.node);
                }
                return;
            }
            Request::JoinGroup(body) => (&body.group, &[][..]),
            Request::ConsumerGroupHeartbeat(body) => (&body.group, &[][..]),
            Request::ShareGroupHeartbeat(body) => (&body.group, &[][..]),
            Request::OffsetCommit(body) => (&body.group, &body.partitions[..]),
            Request::TxnOffsetCommit(body) => (&body.group, &body.partitions[..]),
            _ => return,
        };
        self.users.entry(group.clone()).or_default().insert(ctx.node);
        for (partition, _) in offsets {
            self.committing.insert((group.clone(), partition.topic));
            let claim = self.claims.get(&(group.clone(), *partition));
            if claim.is_none_or(|claim| claim.member.is_none() && claim.node != ctx.node)
                && reads.cursor(ctx.node, *partition).position.is_some()
            {
                self.claim(ctx, group, None, *partition);
            }
        }
    }

    /// Applies an event derived from network traffic.
    pub(crate) fn apply(&mut self, ctx: &Context<'_>, event: &Event) {
        match event {
            Event::PartitionsAssigned(event) => {
                self.owners.entry(event.group.clone()).or_default().assigned(ctx, event);
                for partition in &event.partitions {
                    self.claim(ctx, &event.group, Some(event.member.clone()), *partition);
                }
            }
            Event::PartitionsRevoked(event) => {
                let owners = self.owners.entry(event.group.clone()).or_default();
                for partition in &event.partitions {
                    owners.released(ctx.at, ctx.node, *partition);
                    let claim = self.claims.get_mut(&(event.group.clone(), *partition));
                    if let Some(claim) = claim.filter(|claim| claim.member.as_ref() == Some(&event.member)) {
                        claim.released = Some(ctx.at);
                    }
                }
            }
            _ => {}
        }
    }

    fn claim(&mut self, ctx: &Context<'_>, group: &GroupId, member: Option<MemberId>, partition: TopicPartition) {
        let claim = Claim {
            group: group.clone(),
            partition,
            node: ctx.node,
            member,
            since: ctx.at,
            released: None,
        };
        self.claims.insert((group.clone(), partition), claim);
    }
}

impl Model {
    /// Sets a group's start offset to the first fetch offset of the partition's owner, since offset resets are not
    /// visible on the wire.
    pub(super) fn begin_groups(&mut self, ctx: &Context<'_>, partition: TopicPartition, offset: Offset) {
        for (group, owners) in &self.external.claims.owners {
            if owners.owner(ctx.nodes, partition) == Some(ctx.node) {
                self.positions.begin(group, partition, offset);
            }
        }
    }

    /// Splits the claims into those that a group must work through and those in topics that it has paused on purpose.
    ///
    /// Pauses are not visible on the wire. A topic counts as paused if the group makes progress on another topic but
    /// not on this one.
    pub fn active_and_paused_claims(&self) -> (Vec<&Claim>, Vec<&Claim>) {
        let claims = || {
            self.external
                .claims
                .all()
                .filter(|claim| !self.is_deleted(claim.partition))
        };
        // A program that releases a partition and keeps others is finished with it, for example after filling a cache.
        let is_kept = |claim: &Claim| {
            claim
                .released
                .is_none_or(|at| self.external.healed.is_some_and(|healed| healed <= at))
        };
        let busy: SortedSet<NodeId> = claims()
            .filter(|claim| is_kept(claim))
            .map(|claim| claim.node)
            .collect();
        let current = || claims().filter(|claim| is_kept(claim) || !busy.contains(&claim.node));
        let mut topics: SortedMap<&GroupId, SortedSet<TopicId>> = SortedMap::new();
        for claim in current().filter(|claim| claim.is_worked_on(self)) {
            topics.entry(&claim.group).or_default().insert(claim.partition.topic);
        }
        current().partition(|claim| {
            topics
                .get(&claim.group)
                .is_none_or(|topics| topics.contains(&claim.partition.topic))
        })
    }
}

impl Claim {
    /// Whether the owner is processing the partition. Reading only the records that existed at assignment does not
    /// count, because that is how state is restored from a changelog.
    fn is_worked_on(&self, model: &Model) -> bool {
        let (Some(partition), external) = (model.find(self.partition), &model.external) else {
            return false;
        };
        let cursor = external.reads.cursor(self.node, self.partition);
        self.is_pipeline_input(model)
            || cursor.delivered.is_some() && cursor.fetched > partition.committed_log.end_at(self.since.time)
            || partition.committed_log.keys.is_none() && self.committed(model) > Some(Offset::ZERO)
    }

    fn is_pipeline_input(&self, model: &Model) -> bool {
        let mut pipelines = model.external.pipelines.iter();
        let partition = model.find(self.partition);
        partition.is_some_and(|partition| pipelines.any(|pipeline| pipeline.reads(model, partition)))
    }

    /// The highest offset that the group has committed, even if the cluster lost it: a client would not commit it
    /// again.
    pub(crate) fn committed(&self, model: &Model) -> Option<Offset> {
        model
            .external
            .reads
            .highest
            .get(&(self.group.clone(), self.partition))
            .copied()
    }

    /// Whether the group's own programs write to the topic, as with a retry topic. They may delay such records on
    /// purpose.
    ///
    /// Unrelated programs may share a group, so for a pipeline's input only the owner's program counts.
    pub(crate) fn is_self_fed(&self, model: &Model) -> bool {
        let claims = &model.external.claims;
        let is_writer = |node| {
            let mut writers = claims.writers.get(&self.partition.topic).into_iter().flatten();
            writers.any(|writer| model.groups.workers.is_one_program(node, *writer))
        };
        is_writer(self.node) || !self.is_pipeline_input(model) && claims.users(&self.group).any(is_writer)
    }

    /// Whether the group is expected to commit in this partition. Some consumers never commit, and a retry topic may
    /// not have had its first commit yet. With a pipeline, the outputs show whether a retry is outstanding.
    pub(crate) fn is_committing(&self, model: &Model) -> bool {
        let claims = &model.external.claims;
        let commits_elsewhere = || {
            claims
                .committing
                .iter()
                .any(|(group, _)| claims.users(group).any(|user| user == self.node))
        };
        claims.committing.contains(&(self.group.clone(), self.partition.topic))
            || model.external.pipelines.is_empty() && self.is_self_fed(model) && commits_elsewhere()
    }

    /// The partition, if it has uncommitted records at or after the offset where the group started.
    pub(crate) fn uncommitted<'a>(&self, model: &'a Model) -> Option<&'a Partition> {
        let cursor = model.external.reads.cursor(self.node, self.partition);
        let committed = self.committed(model);
        let has_received_more = cursor.delivered.is_some_and(|(next, _)| Some(next) > committed);
        let done = committed.unwrap_or_default();
        let done = if has_received_more {
            done
        } else {
            done.max(cursor.fetched)
        };
        model
            .find(self.partition)
            .filter(|partition| !model.is_caught_up(partition, done, cursor.isolation))
    }

    /// Describes the group's lag in a sentence, if the partition has uncommitted records.
    pub(crate) fn lag(&self, model: &Model) -> Option<String> {
        let partition = self.uncommitted(model)?;
        let committed = self
            .committed(model)
            .map_or("nothing".to_owned(), |offset| format!("offset {offset}"));
        let (group, label, end) = (&self.group, &partition.label, partition.committed_log.end());
        Some(format!(
            "group {group} has committed {committed} of {label}, which ends at offset {end}"
        ))
    }
}
