//! How leaders, ISRs and high watermarks change. This is where the ledger grows, and where it loses records.

use core::mem::replace;
use core::ops::Range;

use broker_core::protocol::{Acks, ErrorCode};
use broker_core::trace::{
    BecameFollower, BecameLeader, FollowerFetched, HighWatermarkChanged, IsrChanged, IsrProposalRejected, IsrProposed,
    PartitionChanged, ProduceAnswered, ReplicaRole,
};
use broker_core::types::{LeaderEpoch, Offset};

use super::change::{FollowerFetch, RoleChange, Update, Watermark};
use super::late_expansion::Dropped;
use super::{
    Commit, ControllerState, Election, Fetched, Harm, LeaderAck, Leading, Noted, Partition, Proposal, Scene, grown,
};
use crate::model::blame;
use crate::verdict::Clause;

impl<'a> Partition {
    /// The controller committed a state. Returns the previous one.
    pub(super) fn set_state(&mut self, scene: &Scene<'_>, fact: &PartitionChanged) -> Option<ControllerState> {
        let last_leader = self.state.as_ref().and_then(|of| of.leader.or(of.last_known_leader));
        let (adding, removing) = self.moves.at(fact.offset);
        let state = ControllerState {
            adding,
            removing,
            elr: self.set(&fact.elr),
            last_known_leader: last_leader.filter(|_| self.has_elr && fact.leader.is_none()),
            since: scene.at,
            replicas: self.set(&fact.replicas),
            isr: self.set(&fact.isr),
            leader: fact.leader.map(|leader| self.slot(leader)),
            leader_epoch: fact.leader_epoch,
            partition_epoch: fact.partition_epoch,
        };
        let before = self.state.replace(state.clone());
        self.created.get_or_insert(scene.at.time);
        self.isrs.insert(state.partition_epoch, state.isr);
        if let Some(leader) = state.leader {
            self.leaders.entry(state.leader_epoch).or_insert(leader);
        }
        let (leader, epoch, isr) = (fact.leader, state.leader_epoch, self.members(&state));
        let is_election = before.as_ref().is_none_or(|before| before.leader_epoch != epoch);
        let noted = match is_election {
            true => Noted::Elected { leader, epoch, isr },
            false => Noted::IsrCommitted { isr },
        };
        scene.note(&mut self.notes, noted);
        let before = before?;
        let joined = before.expansion_to(&state);
        self.track_dropped_eligible(&state, joined);
        // The proposal that completes a reassignment may include the replicas that go.
        let (proposed_in, dropped) = match joined.len() {
            0 => (epoch, Default::default()),
            _ => (before.leader_epoch, before.replicas.without(state.replicas)),
        };
        self.dropped_expansions.committed(
            (proposed_in, dropped),
            state.isr,
            state.elr,
            state.isr.without(before.isr),
        );
        if before.isr.len() < self.effective_min_isr() {
            self.left_small_isr = Some(scene.at);
        }
        if state.replicas != before.replicas {
            self.change_replicas(scene, &before, &state);
        }
        if is_election {
            let election = state.leader.map(|leader| before.election_of(leader, &state));
            // The last known leader needs an unclean election too, while another replica is eligible.
            let may_be_forced = before.leader.is_none()
                && (election == Some(Election::Unclean)
                    || election == Some(Election::LastKnownLeader) && before.elr.len() > 0);
            let is_forced = may_be_forced && self.requested_elections.pop().is_some();
            if is_forced {
                self.promise.may_elect_unclean = true;
                self.unclean_clause = Clause::ForcedElection;
            }
            self.unclean_pending |= is_forced || election == Some(Election::Unclean);
            self.last_known_pending |= election == Some(Election::LastKnownLeader);
        }
        for joined in joined.iter() {
            self.replicas[joined].has_new_folder = false;
        }
        Some(before)
    }

    pub(super) fn lead(&mut self, scene: &Scene<'_>, slot: usize, fact: &'a BecameLeader) -> Update<'a> {
        let (epoch, high_watermark) = (fact.leader_epoch, fact.high_watermark);
        self.leaders.entry(epoch).or_insert(slot);
        let isr = self.set(&fact.isr);
        let replica = &mut self.replicas[slot];
        let end = replica.mirror.end();
        let was_leading = replica.leading.is_some();
        let mut leading = Leading::new(isr, end, scene.at.time);
        if let Some(previous) = replica.leading.take().filter(|_| replica.epoch.0 + 1 == epoch.0) {
            leading.continue_from(previous);
        }
        replica.leading = Some(leading);
        replica.start_as_leader = Some((epoch, replica.mirror.start));
        let epoch_before = replace(&mut replica.epoch, epoch);
        (replica.high_watermark, replica.is_removed) = (high_watermark, false);
        self.adopt_replicas(scene, slot, fact.partition_epoch);
        let noted = Noted::BecameLeader {
            epoch,
            end,
            high_watermark,
        };
        scene.note(&mut self.notes, noted);
        self.track_stale_epochs(scene, slot, &fact.log);
        let ever_committed = self.ledger.ever_end;
        let has_lost = epoch >= self.newest_epoch() && self.take_over(scene, slot, epoch);
        Update::Role(RoleChange {
            epoch_before,
            reported_end: (!was_leading || epoch_before != epoch).then_some(fact.epoch_start_offset),
            log: &fact.log,
            state: Some((fact.partition_epoch, isr)),
            ever_committed,
            has_lost,
            committed: match high_watermark > self.ledger.end() {
                true => self.commit(scene, slot, epoch, high_watermark),
                false => 0..0,
            },
        })
    }

    /// The newest leader starts. What it lacks is no longer committed, and other records may take those offsets. Returns
    /// whether it lacks anything.
    fn take_over(&mut self, scene: &Scene<'_>, slot: usize, epoch: LeaderEpoch) -> bool {
        let held = self.replicas[slot].mirror.common(&self.ledger.batches);
        let first_lost = self.ledger.batches.get(held).map(|batch| batch.base);
        if let Some(from) = first_lost {
            let commits = self.ledger.commits.range(held..self.ledger.commits.len());
            let lost = self.ledger.batches[held..].iter().zip(commits);
            let blame = lost.map(|(batch, commit)| {
                let ruling = blame::committed_loss(self, scene.nodes, slot, batch, commit);
                let cause = blame::cause_of_committed_loss(self, scene.nodes, slot, (batch, commit), &ruling);
                (ruling, cause)
            });
            let blame = blame.collect();
            let notes = self.notes.since(self.ledger.commits.at(held).at).cloned().collect();
            self.ledger.lose(held, blame, scene.at, notes, epoch);
            for replica in &mut self.replicas {
                let still_committed = replica.mirror.lost.take().map(|lost| lost.start..lost.end.min(from));
                replica.mirror.lost = still_committed.filter(|lost| !lost.is_empty());
            }
        } else if self.unclean_pending && self.promise.may_elect_unclean {
            self.ledger.abandon(self.unclean_clause.into(), scene.at, epoch);
        }
        // An administrator's request permits one election.
        if self.unclean_pending && self.promise.since <= scene.at.time {
            self.promise.may_elect_unclean = self.promise.unclean_leader_election_enable;
        }
        (self.unclean_pending, self.last_known_pending) = (false, false);
        self.unclean_clause = Clause::UncleanElection;
        self.replicas[slot].has_new_folder = false;
        self.end_damage(Harm::DroppedEligible.ongoing().node(scene.node), scene.at.time);
        first_lost.is_some()
    }

    pub(super) fn follow(&mut self, scene: &Scene<'_>, slot: usize, fact: &'a BecameFollower) -> Update<'a> {
        let replica = &mut self.replicas[slot];
        (replica.high_watermark, replica.leading, replica.is_removed) = (fact.high_watermark, None, false);
        let epoch_before = replace(&mut replica.epoch, fact.leader_epoch);
        self.track_stale_epochs(scene, slot, &fact.log);
        Update::Role(RoleChange {
            epoch_before,
            reported_end: Some(fact.log_end_offset),
            log: &fact.log,
            state: None,
            ever_committed: self.ledger.ever_end,
            has_lost: false,
            committed: 0..0,
        })
    }

    #[inline]
    pub(super) fn set_high_watermark(
        &mut self,
        scene: &Scene<'_>,
        slot: usize,
        fact: &'a HighWatermarkChanged,
    ) -> Update<'a> {
        let (role, epoch, to) = (fact.role, fact.leader_epoch, fact.to);
        let replica = &mut self.replicas[slot];
        let before = replace(&mut replica.high_watermark, to).max(fact.from);
        replica.history.record(scene.at.time, to);
        let mut committed = 0..0;
        if to < before {
            scene.note(&mut self.notes, Noted::HighWatermarkFell { role, from: before, to });
        } else if role == ReplicaRole::Leader && self.replica(slot).successor_without(epoch, to).is_none() {
            committed = self.commit(scene, slot, epoch, to);
        }
        Update::HighWatermark(Watermark {
            fact,
            before,
            committed,
        })
    }

    /// Adds to the ledger what a leader's high watermark passed for the first time. Returns the indexes of those batches.
    fn commit(&mut self, scene: &Scene<'_>, slot: usize, epoch: LeaderEpoch, to: Offset) -> Range<usize> {
        let (replica, ledger) = (&self.replicas[slot], &mut self.ledger);
        let (log, first) = (&replica.mirror, ledger.batches.len());
        let from = |first| {
            let batches = log.batches().iter().enumerate().skip(first);
            batches.take_while(|(_, batch)| batch.next <= to)
        };
        if epoch < ledger.floor {
            // A deposed leader that does not know it yet commits what is already lost.
            if let Some((at, next)) = ledger.continued_by(log, epoch) {
                from(next).for_each(|(index, batch)| ledger.freeze_lost(at, batch.clone(), log.records(index)));
            }
        } else if log.shares(&ledger.batches, first) {
            let isr = replica.leading.as_ref().map(|leading| leading.maximal_isr);
            for (index, batch) in from(first) {
                let commit = Commit {
                    at: scene.at,
                    isr: isr.unwrap_or_default(),
                };
                ledger.freeze(batch.clone(), commit, log.records(index));
            }
        }
        let committed = first..ledger.batches.len();
        if !committed.is_empty() {
            for replica in &mut self.replicas {
                replica.mirror.forget_records(&ledger.batches);
            }
        }
        committed
    }

    pub(super) fn record_fetch(&mut self, scene: &Scene<'_>, slot: usize, fact: &'a FollowerFetched) -> Update<'a> {
        let (follower, end) = (self.slot(fact.follower), fact.fetch_offset);
        let replica = &mut self.replicas[slot];
        let leading = replica.leading.as_mut().filter(|_| replica.epoch == fact.leader_epoch);
        let is_current = leading.is_some();
        let before = leading.and_then(|leading| {
            let last = grown(&mut leading.fetched, follower);
            let leader_end = replica.mirror.end();
            let ends = [Some(leader_end), last.map(|last| last.leader_end)];
            let reached_end = ends.into_iter().flatten().find(|leader_end| *leader_end <= end);
            let caught_up = (end == leader_end).then_some(scene.at.time);
            let fetched = Fetched {
                end,
                most: last.map_or(end, |last| last.most.max(end)),
                caught_up: caught_up.or(last.and_then(|last| last.caught_up)),
                leader_end,
                reached_end: reached_end.or(last.and_then(|last| last.reached_end)),
                broker_epoch: fact.broker_epoch,
                high_watermark: last
                    .filter(|last| last.most >= end)
                    .map_or(replica.high_watermark, |last| last.high_watermark),
            };
            last.replace(fetched)
        });
        Update::Fetched(FollowerFetch {
            fact,
            follower,
            before,
            is_current,
        })
    }

    pub(super) fn propose_isr(&mut self, scene: &Scene<'_>, slot: usize, fact: &IsrProposed) -> Update<'a> {
        let (isr, maximal_isr) = (self.set(&fact.isr), self.set(&fact.maximal_isr));
        let Some(leading) = &mut self.replicas[slot].leading else {
            return Update::None;
        };
        leading.maximal_isr = maximal_isr;
        self.dropped_expansions.proposed(isr);
        let (at, partition_epoch) = (scene.at, fact.partition_epoch);
        let proposal = Proposal {
            at,
            partition_epoch,
            isr,
        };
        Update::IsrProposed(proposal, leading.proposal.replace(proposal))
    }

    pub(super) fn adopt_isr(&mut self, scene: &Scene<'_>, slot: usize, fact: &IsrChanged) -> Update<'a> {
        let isr = self.set(&fact.isr);
        if let Some(leading) = &mut self.replicas[slot].leading {
            if replace(&mut leading.isr, isr) != isr {
                leading.isr_since = scene.at.time;
            }
            (leading.maximal_isr, leading.proposal) = (isr, None);
        }
        self.adopt_replicas(scene, slot, fact.partition_epoch);
        if isr.len() < self.effective_min_isr() {
            self.fell_below_min_isr.push(scene.at);
        }
        Update::IsrSettled(Some((fact.partition_epoch, isr)))
    }

    pub(super) fn withdraw_proposal(
        &mut self,
        scene: &Scene<'_>,
        slot: usize,
        fact: &IsrProposalRejected,
    ) -> Update<'a> {
        let replica = &mut self.replicas[slot];
        if let Some(leading) = &mut replica.leading {
            if let (Some(proposal), Some(state)) = (leading.proposal, &self.state)
                && proposal.partition_epoch == state.partition_epoch
                && fact.error == ErrorCode::IneligibleReplica
            {
                self.dropped_expansions.add(Dropped {
                    isr: proposal.isr,
                    leader_epoch: replica.epoch,
                    proposed_at: proposal.at,
                    dropped_at: scene.at,
                });
            }
            (leading.maximal_isr, leading.proposal) = (leading.isr, None);
        }
        Update::IsrSettled(None)
    }

    pub(super) fn record_answer(&mut self, scene: &Scene<'_>, slot: usize, fact: &'a ProduceAnswered) -> Update<'a> {
        if fact.error == ErrorCode::MessageTooLarge {
            let now = scene.at.time;
            self.record_damage(Clause::InFlightWithoutIdempotence, Harm::SplitBatch.during(now, now));
        }
        if let (Some((first, last)), Acks::Leader, ErrorCode::None) = (fact.offsets, fact.acks, fact.error) {
            self.leader_acks.push(LeaderAck {
                at: scene.at,
                slot,
                epoch: fact.leader_epoch,
                first,
                last,
            });
        }
        Update::ProduceAnswered(fact)
    }
}
