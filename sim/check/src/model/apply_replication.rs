//! How leaders, ISRs and high watermarks change. This is where the committed log grows, and where it loses records.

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
    Commit, Context, ControllerState, Election, Fetched, Harm, LeaderAck, Leading, NoteKind, Partition, Proposal,
    get_or_grow,
};
use crate::model::blame;
use crate::verdict::Clause;

impl<'a> Partition {
    /// Applies a partition state that the controller committed, and returns the previous one.
    pub(super) fn set_state(&mut self, ctx: &Context<'_>, event: &PartitionChanged) -> Option<ControllerState> {
        let last_leader = self.state.as_ref().and_then(|of| of.leader.or(of.last_known_leader));
        let (adding, removing) = self.moves.at(event.offset);
        let state = ControllerState {
            adding,
            removing,
            elr: self.set(&event.elr),
            last_known_leader: last_leader.filter(|_| self.has_elr && event.leader.is_none()),
            since: ctx.at,
            replicas: self.set(&event.replicas),
            isr: self.set(&event.isr),
            leader: event.leader.map(|leader| self.slot(leader)),
            leader_epoch: event.leader_epoch,
            partition_epoch: event.partition_epoch,
        };
        let before = self.state.replace(state.clone());
        self.created.get_or_insert(ctx.at.time);
        self.isrs.insert(state.partition_epoch, state.isr);
        if let Some(leader) = state.leader {
            self.leaders.entry(state.leader_epoch).or_insert(leader);
        }
        let (leader, epoch, isr) = (event.leader, state.leader_epoch, self.members(&state));
        let is_election = before.as_ref().is_none_or(|before| before.leader_epoch != epoch);
        let noted = match is_election {
            true => NoteKind::Elected { leader, epoch, isr },
            false => NoteKind::IsrCommitted { isr },
        };
        ctx.note(&mut self.notes, noted);
        let before = before?;
        let joined = before.expansion_to(&state);
        self.track_dropped_eligible(&state, joined);
        // The proposal that completes a reassignment may include the replicas that are being removed.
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
            self.left_small_isr = Some(ctx.at);
        }
        if state.replicas != before.replicas {
            self.change_replicas(ctx, &before, &state);
        }
        if is_election {
            let election = state.leader.map(|leader| before.election_of(leader, &state));
            // Electing the last known leader also needs a requested unclean election if the ELR is not empty.
            let may_be_forced = before.leader.is_none()
                && (election == Some(Election::Unclean)
                    || election == Some(Election::LastKnownLeader) && before.elr.len() > 0);
            let is_forced = may_be_forced && self.requested_elections.pop().is_some();
            if is_forced {
                self.guarantee.may_elect_unclean = true;
                self.unclean_clause = Clause::ForcedElection;
            }
            self.unclean_pending |= is_forced || election == Some(Election::Unclean);
            self.last_known_pending |= election == Some(Election::LastKnownLeader);
        }
        for joined in joined.iter() {
            self.replicas[joined].has_new_log_dir = false;
        }
        Some(before)
    }

    pub(super) fn lead(&mut self, ctx: &Context<'_>, slot: usize, event: &'a BecameLeader) -> Update<'a> {
        let (epoch, high_watermark) = (event.leader_epoch, event.high_watermark);
        self.leaders.entry(epoch).or_insert(slot);
        let isr = self.set(&event.isr);
        let replica = &mut self.replicas[slot];
        let end = replica.replica_log.end();
        let was_leading = replica.leading.is_some();
        let mut leading = Leading::new(isr, end, ctx.at.time);
        if let Some(previous) = replica.leading.take().filter(|_| replica.epoch.0 + 1 == epoch.0) {
            leading.continue_from(previous);
        }
        replica.leading = Some(leading);
        replica.start_as_leader = Some((epoch, replica.replica_log.start));
        let epoch_before = replace(&mut replica.epoch, epoch);
        (replica.high_watermark, replica.is_removed) = (high_watermark, false);
        self.adopt_replicas(ctx, slot, event.partition_epoch);
        let noted = NoteKind::BecameLeader {
            epoch,
            end,
            high_watermark,
        };
        ctx.note(&mut self.notes, noted);
        self.track_stale_epochs(ctx, slot, &event.log);
        let ever_committed = self.committed_log.ever_end;
        let has_lost = epoch >= self.newest_epoch() && self.take_over(ctx, slot, epoch);
        Update::Role(RoleChange {
            epoch_before,
            reported_end: (!was_leading || epoch_before != epoch).then_some(event.epoch_start_offset),
            log: &event.log,
            state: Some((event.partition_epoch, isr)),
            ever_committed,
            has_lost,
            committed: match high_watermark > self.committed_log.end() {
                true => self.commit(ctx, slot, epoch, high_watermark),
                false => 0..0,
            },
        })
    }

    /// Applies the start of the newest leader. Records that it lacks are no longer committed, and others may take their
    /// offsets. Returns whether it lacks any.
    fn take_over(&mut self, ctx: &Context<'_>, slot: usize, epoch: LeaderEpoch) -> bool {
        let held = self.replicas[slot].replica_log.common(&self.committed_log.batches);
        let first_lost = self.committed_log.batches.get(held).map(|batch| batch.base);
        if let Some(from) = first_lost {
            let commits = self.committed_log.commits.range(held..self.committed_log.commits.len());
            let lost = self.committed_log.batches[held..].iter().zip(commits);
            let blame = lost.map(|(batch, commit)| {
                let class = blame::committed_loss(self, ctx.nodes, slot, batch, commit);
                let cause = blame::cause_of_committed_loss(self, ctx.nodes, slot, (batch, commit), &class);
                (class, cause)
            });
            let blame = blame.collect();
            let notes = self
                .notes
                .since(self.committed_log.commits.at(held).at)
                .cloned()
                .collect();
            self.committed_log.lose(held, blame, ctx.at, notes, epoch);
            for replica in &mut self.replicas {
                let still_committed = replica
                    .replica_log
                    .lost
                    .take()
                    .map(|lost| lost.start..lost.end.min(from));
                replica.replica_log.lost = still_committed.filter(|lost| !lost.is_empty());
            }
        } else if self.unclean_pending && self.guarantee.may_elect_unclean {
            self.committed_log.abandon(self.unclean_clause.into(), ctx.at, epoch);
        }
        // An administrator's request permits only one unclean election.
        if self.unclean_pending && self.guarantee.since <= ctx.at.time {
            self.guarantee.may_elect_unclean = self.guarantee.unclean_leader_election_enable;
        }
        (self.unclean_pending, self.last_known_pending) = (false, false);
        self.unclean_clause = Clause::UncleanElection;
        self.replicas[slot].has_new_log_dir = false;
        self.end_damage(Harm::DroppedEligible.ongoing().node(ctx.node), ctx.at.time);
        first_lost.is_some()
    }

    pub(super) fn follow(&mut self, ctx: &Context<'_>, slot: usize, event: &'a BecameFollower) -> Update<'a> {
        let replica = &mut self.replicas[slot];
        (replica.high_watermark, replica.leading, replica.is_removed) = (event.high_watermark, None, false);
        let epoch_before = replace(&mut replica.epoch, event.leader_epoch);
        self.track_stale_epochs(ctx, slot, &event.log);
        Update::Role(RoleChange {
            epoch_before,
            reported_end: Some(event.log_end_offset),
            log: &event.log,
            state: None,
            ever_committed: self.committed_log.ever_end,
            has_lost: false,
            committed: 0..0,
        })
    }

    #[inline]
    pub(super) fn set_high_watermark(
        &mut self,
        ctx: &Context<'_>,
        slot: usize,
        event: &'a HighWatermarkChanged,
    ) -> Update<'a> {
        let (role, epoch, to) = (event.role, event.leader_epoch, event.to);
        let replica = &mut self.replicas[slot];
        let before = replace(&mut replica.high_watermark, to).max(event.from);
        replica.history.record(ctx.at.time, to);
        let mut committed = 0..0;
        if to < before {
            ctx.note(&mut self.notes, NoteKind::HighWatermarkFell { role, from: before, to });
        } else if role == ReplicaRole::Leader && self.replica(slot).successor_without(epoch, to).is_none() {
            committed = self.commit(ctx, slot, epoch, to);
        }
        Update::HighWatermark(Watermark {
            event,
            before,
            committed,
        })
    }

    /// Adds the batches that a leader's high watermark passed for the first time to the committed log. Returns their
    /// indexes.
    fn commit(&mut self, ctx: &Context<'_>, slot: usize, epoch: LeaderEpoch, to: Offset) -> Range<usize> {
        let (replica, committed_log) = (&self.replicas[slot], &mut self.committed_log);
        let (log, first) = (&replica.replica_log, committed_log.batches.len());
        let from = |first| {
            let batches = log.batches().iter().enumerate().skip(first);
            batches.take_while(|(_, batch)| batch.next <= to)
        };
        if epoch < committed_log.floor {
            // A leader that does not know yet that it is deposed commits records that are already lost.
            if let Some((at, next)) = committed_log.continued_by(log, epoch) {
                from(next).for_each(|(index, batch)| committed_log.freeze_lost(at, batch.clone(), log.records(index)));
            }
        } else if log.shares(&committed_log.batches, first) {
            let isr = replica.leading.as_ref().map(|leading| leading.maximal_isr);
            for (index, batch) in from(first) {
                let commit = Commit {
                    at: ctx.at,
                    isr: isr.unwrap_or_default(),
                };
                committed_log.freeze(batch.clone(), commit, log.records(index));
            }
        }
        let committed = first..committed_log.batches.len();
        if !committed.is_empty() {
            for replica in &mut self.replicas {
                replica.replica_log.forget_records(&committed_log.batches);
            }
        }
        committed
    }

    pub(super) fn record_fetch(&mut self, ctx: &Context<'_>, slot: usize, event: &'a FollowerFetched) -> Update<'a> {
        let (follower, end) = (self.slot(event.follower), event.fetch_offset);
        let replica = &mut self.replicas[slot];
        let leading = replica.leading.as_mut().filter(|_| replica.epoch == event.leader_epoch);
        let is_current = leading.is_some();
        let before = leading.and_then(|leading| {
            let last = get_or_grow(&mut leading.fetched, follower);
            let leader_end = replica.replica_log.end();
            let ends = [Some(leader_end), last.map(|last| last.leader_end)];
            let reached_end = ends.into_iter().flatten().find(|leader_end| *leader_end <= end);
            let caught_up = (end == leader_end).then_some(ctx.at.time);
            let fetched = Fetched {
                end,
                max_end: last.map_or(end, |last| last.max_end.max(end)),
                caught_up: caught_up.or(last.and_then(|last| last.caught_up)),
                leader_end,
                reached_end: reached_end.or(last.and_then(|last| last.reached_end)),
                broker_epoch: event.broker_epoch,
                high_watermark: last
                    .filter(|last| last.max_end >= end)
                    .map_or(replica.high_watermark, |last| last.high_watermark),
            };
            last.replace(fetched)
        });
        Update::Fetched(FollowerFetch {
            event,
            follower,
            before,
            is_current,
        })
    }

    pub(super) fn propose_isr(&mut self, ctx: &Context<'_>, slot: usize, event: &IsrProposed) -> Update<'a> {
        let (isr, maximal_isr) = (self.set(&event.isr), self.set(&event.maximal_isr));
        let Some(leading) = &mut self.replicas[slot].leading else {
            return Update::None;
        };
        leading.maximal_isr = maximal_isr;
        self.dropped_expansions.proposed(isr);
        let (at, partition_epoch) = (ctx.at, event.partition_epoch);
        let proposal = Proposal {
            at,
            partition_epoch,
            isr,
        };
        Update::IsrProposed(proposal, leading.proposal.replace(proposal))
    }

    pub(super) fn adopt_isr(&mut self, ctx: &Context<'_>, slot: usize, event: &IsrChanged) -> Update<'a> {
        let isr = self.set(&event.isr);
        if let Some(leading) = &mut self.replicas[slot].leading {
            if replace(&mut leading.isr, isr) != isr {
                leading.isr_since = ctx.at.time;
            }
            (leading.maximal_isr, leading.proposal) = (isr, None);
        }
        self.adopt_replicas(ctx, slot, event.partition_epoch);
        if isr.len() < self.effective_min_isr() {
            self.fell_below_min_isr.push(ctx.at);
        }
        Update::IsrSettled(Some((event.partition_epoch, isr)))
    }

    pub(super) fn withdraw_proposal(
        &mut self,
        ctx: &Context<'_>,
        slot: usize,
        event: &IsrProposalRejected,
    ) -> Update<'a> {
        let replica = &mut self.replicas[slot];
        if let Some(leading) = &mut replica.leading {
            if let (Some(proposal), Some(state)) = (leading.proposal, &self.state)
                && proposal.partition_epoch == state.partition_epoch
                && event.error == ErrorCode::IneligibleReplica
            {
                self.dropped_expansions.add(Dropped {
                    isr: proposal.isr,
                    leader_epoch: replica.epoch,
                    proposed_at: proposal.at,
                    dropped_at: ctx.at,
                });
            }
            (leading.maximal_isr, leading.proposal) = (leading.isr, None);
        }
        Update::IsrSettled(None)
    }

    pub(super) fn record_response(&mut self, ctx: &Context<'_>, slot: usize, event: &'a ProduceAnswered) -> Update<'a> {
        if event.error == ErrorCode::MessageTooLarge {
            let now = ctx.at.time;
            self.record_damage(Clause::InFlightWithoutIdempotence, Harm::SplitBatch.during(now, now));
        }
        if let (Some((first, last)), Acks::Leader, ErrorCode::None) = (event.offsets, event.acks, event.error) {
            self.leader_acks.push(LeaderAck {
                at: ctx.at,
                slot,
                epoch: event.leader_epoch,
                first,
                last,
            });
        }
        Update::ProduceResponded(event)
    }
}
