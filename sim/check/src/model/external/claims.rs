//! The partitions that each group has taken on, and what it has left to do in them.

use broker_core::protocol::Request;
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::trace::Event;
use broker_core::types::{GroupId, MemberId, NodeId, Offset, TopicId, TopicPartition};
use sim_events::history::At;

use super::Reads;
use crate::model::groups::owners::Owners;
use crate::model::{Model, Partition, Scene};

#[derive(Default)]
pub struct Claims {
    claims: SortedMap<(GroupId, TopicPartition), Claim>,
    /// What the members of each group have been told to own.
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

    /// The users of all groups that a node uses.
    pub fn fellow_users(&self, node: NodeId) -> impl Iterator<Item = NodeId> {
        self.users
            .values()
            .filter(move |users| users.contains(&node))
            .flatten()
            .copied()
    }

    pub(super) fn asked(&mut self, scene: &Scene<'_>, reads: &Reads, request: &Request) {
        let (group, offsets) = match request {
            Request::Produce(body) => {
                for (partition, _) in &body.partitions {
                    self.writers.entry(partition.topic).or_default().insert(scene.node);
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
        self.users.entry(group.clone()).or_default().insert(scene.node);
        for (partition, _) in offsets {
            self.committing.insert((group.clone(), partition.topic));
            let claim = self.claims.get(&(group.clone(), *partition));
            if claim.is_none_or(|claim| claim.member.is_none() && claim.node != scene.node)
                && reads.cursor(scene.node, *partition).position.is_some()
            {
                self.claim(scene, group, None, *partition);
            }
        }
    }

    /// Applies a fact that was derived from the wire.
    pub(crate) fn apply(&mut self, scene: &Scene<'_>, event: &Event) {
        match event {
            Event::PartitionsAssigned(fact) => {
                self.owners.entry(fact.group.clone()).or_default().assigned(scene, fact);
                for partition in &fact.partitions {
                    self.claim(scene, &fact.group, Some(fact.member.clone()), *partition);
                }
            }
            Event::PartitionsRevoked(fact) => {
                let owners = self.owners.entry(fact.group.clone()).or_default();
                for partition in &fact.partitions {
                    owners.released(scene.at, scene.node, *partition);
                    let claim = self.claims.get_mut(&(fact.group.clone(), *partition));
                    if let Some(claim) = claim.filter(|claim| claim.member.as_ref() == Some(&fact.member)) {
                        claim.released = Some(scene.at);
                    }
                }
            }
            _ => {}
        }
    }

    fn claim(&mut self, scene: &Scene<'_>, group: &GroupId, member: Option<MemberId>, partition: TopicPartition) {
        let claim = Claim {
            group: group.clone(),
            partition,
            node: scene.node,
            member,
            since: scene.at,
            released: None,
        };
        self.claims.insert((group.clone(), partition), claim);
    }
}

impl Model {
    /// The wire shows no reset of a position, so a group begins where the owner of a partition first fetches.
    pub(super) fn begin_groups(&mut self, scene: &Scene<'_>, partition: TopicPartition, offset: Offset) {
        for (group, owners) in &self.external.claims.owners {
            if owners.owner(scene.nodes, partition) == Some(scene.node) {
                self.positions.begin(group, partition, offset);
            }
        }
    }

    /// The claims that groups have to work off, and those of the topics that they have paused on purpose.
    ///
    /// The wire does not show a pause. A group is taken to have paused a topic if it works on another and not on this
    /// one.
    pub fn active_and_paused_claims(&self) -> (Vec<&Claim>, Vec<&Claim>) {
        let claims = || {
            self.external
                .claims
                .all()
                .filter(|claim| !self.is_deleted(claim.partition))
        };
        // A program that gives a partition up and goes on with others is done with it, as after filling a cache.
        let is_kept = |claim: &Claim| {
            claim
                .released
                .is_none_or(|at| self.external.healed.is_some_and(|healed| healed <= at))
        };
        let busy: SortedSet<NodeId> = claims()
            .filter(|claim| is_kept(claim))
            .map(|claim| claim.node)
            .collect();
        let standing = || claims().filter(|claim| is_kept(claim) || !busy.contains(&claim.node));
        let mut topics: SortedMap<&GroupId, SortedSet<TopicId>> = SortedMap::new();
        for claim in standing().filter(|claim| claim.is_worked_on(self)) {
            topics.entry(&claim.group).or_default().insert(claim.partition.topic);
        }
        standing().partition(|claim| {
            topics
                .get(&claim.group)
                .is_none_or(|topics| topics.contains(&claim.partition.topic))
        })
    }
}

impl Claim {
    /// To read what a partition held when it was assigned is not yet work: that is how state is restored from a
    /// changelog.
    fn is_worked_on(&self, model: &Model) -> bool {
        let (Some(partition), external) = (model.find(self.partition), &model.external) else {
            return false;
        };
        let cursor = external.reads.cursor(self.node, self.partition);
        self.is_pipeline_input(model)
            || cursor.delivered.is_some() && cursor.fetched > partition.ledger.end_at(self.since.time)
            || partition.ledger.keys.is_none() && self.committed(model) > Some(Offset::ZERO)
    }

    fn is_pipeline_input(&self, model: &Model) -> bool {
        let mut pipelines = model.external.pipelines.iter();
        let partition = model.find(self.partition);
        partition.is_some_and(|partition| pipelines.any(|pipeline| pipeline.reads(model, partition)))
    }

    /// The highest offset that the group has committed. A client does not repeat a commit that the cluster has lost.
    pub(crate) fn committed(&self, model: &Model) -> Option<Offset> {
        model
            .external
            .reads
            .highest
            .get(&(self.group.clone(), self.partition))
            .copied()
    }

    /// Whether the group's own programs write the topic, as they do a retry topic. They may hold its records back.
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

    /// Whether a commit is to be expected. Some consumers never commit, and a retry topic may not have had its first
    /// yet. With a pipeline, the outputs tell whether a retry is outstanding.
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

    /// The partition, if it has records that the group has neither committed nor started after.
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

    /// The same as a sentence.
    pub(crate) fn lag(&self, model: &Model) -> Option<String> {
        let partition = self.uncommitted(model)?;
        let committed = self
            .committed(model)
            .map_or("nothing".to_owned(), |offset| format!("offset {offset}"));
        let (group, label, end) = (&self.group, &partition.label, partition.ledger.end());
        Some(format!(
            "group {group} has committed {committed} of {label}, which ends at offset {end}"
        ))
    }
}
