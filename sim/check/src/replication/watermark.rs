//! What replicas take for committed: R1, R2, R6, R12 and R13, with D5 for what must be durable first. Here the ledger
//! grows.

use core::time::Duration;

use broker_core::protocol::{Acks, ErrorCode};
use broker_core::trace::{FollowerFetched, HighWatermarkChanged, ProduceAnswered, ReplicaRole};
use broker_core::types::{LeaderEpoch, NodeId, Offset};

use crate::deadline::{Excuses, Who};
use crate::history::SimTime;
use crate::model::ledger::Commit;
use crate::model::mirror::count_below;
use crate::model::nodes::DiskLoss;
use crate::model::replica_set::ReplicaSet;
use crate::model::witness::Noted;
use crate::model::{Fetched, LeaderAck, Partition, Replica, Scene};
use crate::units::show_duration;
use crate::verdict::Check;

/// By then a follower has asked its leader again, and has had the answer.
const FOLLOWS: Duration = Duration::from_secs(3);

impl Partition {
    /// stalled-high-watermark: followers learn what is committed, also when nothing new comes.
    pub fn check_followers(&self, scene: &mut Scene<'_>) {
        let patience = FOLLOWS + self.fetch_wait_max;
        let is_calm = scene
            .undisturbed_for(Who::Servers, Excuses::AnyFault)
            .is_some_and(|calm| calm > patience);
        let Some(state) = self.state.as_ref().filter(|_| is_calm && self.deleted.is_none()) else {
            return;
        };
        let Some(leader) = state.leader.filter(|leader| self.is_live(*leader, scene.nodes)) else {
            return;
        };
        let since = SimTime(scene.at.time.0 - patience.as_nanos() as u64);
        let committed = self.replicas[leader].high_watermark_at(since);
        // Who has never learnt anything has other troubles.
        let is_behind = |slot: &usize| {
            let known = self.replicas[*slot].high_watermark;
            Offset::ZERO < known && known < committed && self.is_live(*slot, scene.nodes)
        };
        // Who has just joined the ISR may not have had an answer yet.
        let Some(slot) = state.isr.iter().find(is_behind).filter(|_| state.since.time < since) else {
            return;
        };
        let Replica {
            node, high_watermark, ..
        } = &self.replicas[slot];
        let (node, shape) = (scene.nodes.named(*node), "a follower does not learn what is committed");
        scene.violation(Check::StalledHighWatermark, shape, &self.notes, || {
            format!(
                "the high watermark of {node} in {} is {high_watermark}, and its leader's has been {committed} for {}",
                self.label,
                show_duration(patience)
            )
        });
    }

    /// A replica's high watermark changed.
    pub fn high_watermark_changed(&mut self, scene: &mut Scene<'_>, fact: &HighWatermarkChanged) {
        let (role, epoch, from, to) = (fact.role, fact.leader_epoch, fact.from, fact.to);
        let slot = self.speaker(scene);
        let node = scene.name();
        let replica = &mut self.replicas[slot];
        let end = replica.mirror.end();
        if to > end {
            scene.violation(Check::R2, "a high watermark passed its log's end", &self.notes, || {
                format!(
                    "{node}'s high watermark of {} rose to {to}, but its log ends at {end}",
                    self.label
                )
            });
        }
        let before = from.max(replica.high_watermark);
        replica.high_watermark = to;
        replica.note_high_watermark(scene.at.time);
        if to < before {
            // That was committed all the same.
            replica.most_checkpointed = replica
                .most_checkpointed
                .max((to < end || replica.lowered < scene.at.time).then_some(before));
            self.notes.add(
                scene.at,
                scene.node,
                Noted::HighWatermarkFell { role, from: before, to },
            );
            if role == ReplicaRole::Leader {
                scene.violation(
                    Check::R2,
                    "a leader's high watermark decreased within its epoch",
                    &self.notes,
                    || {
                        format!(
                            "{node}'s high watermark of {} fell from {before} to {to} in epoch {epoch}",
                            self.label
                        )
                    },
                );
            }
            return;
        }
        match role {
            ReplicaRole::Leader => {
                self.check_delay(scene, slot, before);
                self.advance(scene, slot, epoch, to);
            }
            ReplicaRole::Follower => self.check_follower(scene, slot),
        }
        self.check_prefix(scene, slot);
    }

    /// A leader's high watermark rose. R6.
    fn advance(&mut self, scene: &mut Scene<'_>, slot: usize, epoch: LeaderEpoch, to: Offset) {
        let (node, min) = (scene.name(), self.effective_min_isr());
        let replica = &self.replicas[slot];
        let (mirror, leading) = (&replica.mirror, replica.leading.as_ref());
        let leading = leading.filter(|_| replica.epoch == epoch);
        let Some(leading) = leading else {
            // Who led a deleted topic goes on until it hears of that.
            if self.deleted.is_none() {
                let shape = "a replica that does not lead moved the high watermark";
                scene.violation(Check::R6, shape, &self.notes, || {
                    format!(
                        "{node} moved the high watermark of {} to {to} in epoch {epoch} without leading it",
                        self.label
                    )
                });
            }
            return self.commit(scene, slot, epoch, to);
        };
        if leading.isr.len() < min {
            scene.violation(Check::R6, "a high watermark advanced under min.insync.replicas", &self.notes, || {
                format!("{node} moved the high watermark of {} to {to} with in-sync replicas {} but min.insync.replicas={min}", self.label, self.names(leading.isr))
            });
        }
        let newest = self.state.as_ref().filter(|state| state.leader_epoch == epoch);
        let unasked = newest.map_or_else(ReplicaSet::default, |state| state.isr.without(leading.maximal_isr));
        if unasked.len() > 0 {
            let shape = "a high watermark advanced without regard to a committed in-sync replica";
            scene.violation(Check::R6, shape, &self.notes, || {
                format!(
                    "{node} moved the high watermark of {} to {to} and left out in-sync {}",
                    self.label,
                    self.names(unasked)
                )
            });
        }
        if self.promise.flushes_each && to > mirror.flushed {
            scene.violation(
                Check::D5,
                "a leader committed what it had not flushed",
                &self.notes,
                || {
                    let flushed = mirror.flushed;
                    format!(
                        "{node} moved the high watermark of {} to {to}, but only what is below {flushed} was flushed",
                        self.label
                    )
                },
            );
        }
        let count = count_below(mirror.batches(), to);
        // Where records were given up, a follower may have cut what it had fetched before.
        let given_up = self.is_giving_up() || epoch < self.ledger.floor;
        for member in leading.maximal_isr.iter().filter(|member| *member != slot) {
            let fetched = leading.fetched_by(member).map(|fetched| fetched.end);
            let follower = &self.replicas[member];
            let has = follower.mirror.shares(mirror.batches(), count);
            // A member may lose power between its fetch and the leader's taking note of it.
            let has_lost = follower.mirror.has_lost(to.plus(-1))
                || scene
                    .nodes
                    .crashes_since(follower.node, follower.mirror.life)
                    .iter()
                    .any(|crash| *crash != DiskLoss::Nothing);
            let shape = if fetched.is_none_or(|fetched| fetched < to) {
                "a high watermark advanced beyond what an in-sync replica had fetched in the epoch"
            } else if !has && !has_lost && !given_up {
                "a high watermark advanced beyond what an in-sync replica holds"
            } else {
                continue;
            };
            scene.violation(Check::R6, shape, &self.notes, || {
                let (member, end) = (scene.nodes.named(follower.node), follower.mirror.end());
                let fetched = fetched.map_or_else(|| "nothing in this epoch".to_owned(), |to| format!("up to {to}"));
                format!("{node} moved the high watermark of {} to {to}; in-sync {member} ends at {end} and was known to have fetched {fetched}", self.label)
            });
        }
        if !given_up && epoch < self.newest_epoch() && !self.heirs_hold(scene, slot, to) {
            return;
        }
        self.commit(scene, slot, epoch, to);
    }

    /// Whether those who decide now have what a deposed leader takes for committed: a leader that was in sync with it
    /// does, or the commit could not have come about.
    fn heirs_hold(&self, scene: &mut Scene<'_>, slot: usize, to: Offset) -> bool {
        let Some(state) = &self.state else { return true };
        let log = &self.replicas[slot].mirror;
        let count = count_below(log.batches(), to);
        let mut heirs = state
            .isr
            .iter()
            .filter(|heir| state.leader.is_none_or(|leader| leader == *heir));
        let Some(lacks) = heirs.find(|heir| !self.replicas[*heir].mirror.shares(log.batches(), count)) else {
            return true;
        };
        if !self.replicas[lacks].mirror.has_lost(to.plus(-1)) {
            scene.violation(Check::R6, "a deposed leader moved the high watermark alone", &self.notes, || {
                let name = |slot: usize| scene.nodes.named(self.replicas[slot].node);
                let (node, heir) = (name(slot), name(lacks));
                format!("{node}, leader of {} in an earlier epoch than {}, moved its high watermark to {to}, but {heir}, which is in sync now, has other records or none", self.label, state.leader_epoch)
            });
        }
        false
    }

    /// Freezes what the leader's high watermark passed for the first time.
    pub fn commit(&mut self, scene: &mut Scene<'_>, slot: usize, epoch: LeaderEpoch, to: Offset) {
        let before = self.ledger.batches.len();
        let replica = &self.replicas[slot];
        let isr = replica
            .leading
            .as_ref()
            .map_or_else(Default::default, |leading| leading.maximal_isr);
        if epoch < self.ledger.floor {
            return self.commit_lost(slot, to);
        }
        if !replica.mirror.shares(&self.ledger.batches, before) {
            return;
        }
        let log = replica.mirror.batches();
        for (index, batch) in log
            .iter()
            .enumerate()
            .skip(before)
            .take_while(|(_, batch)| batch.next <= to)
        {
            let content = replica.mirror.records(index);
            let idempotent = content.is_none_or(|content| content.producer_id().0 >= 0);
            let numbered = batch.numbered;
            // An earlier leader may have taken it.
            let writer = self.leaders.get(&batch.epoch).filter(|writer| **writer != slot);
            if let Some(id) = numbered.map(|numbered| numbered.producer)
                && [slot]
                    .iter()
                    .chain(writer)
                    .any(|slot| self.is_unknown(*slot, id, scene.at) || self.may_lack_producers(*slot))
            {
                self.ledger.numbering.forget(id);
            }
            if let Some((check, shape)) = numbered.and_then(|numbered| self.ledger.numbering.follow(numbered)) {
                let (base, label) = (batch.base, &self.label);
                let said = || format!("{label} has this batch at offset {base}: {numbered:?}");
                scene.violation(check, shape, &self.notes, said);
            }
            self.ledger.freeze(
                *batch,
                Commit {
                    at: scene.at,
                    isr,
                    idempotent,
                },
                content,
            );
        }
        if self.ledger.batches.len() == before {
            return;
        }
        for replica in &mut self.replicas {
            replica.mirror.forget_records(&self.ledger.batches);
        }
        let Some(state) = self.state.as_ref().filter(|state| state.leader_epoch == epoch) else {
            return;
        };
        for member in state.isr.iter() {
            self.check_holds_all(scene, member);
        }
    }

    /// A leader that does not know yet that it was deposed with a loss goes on committing what is lost already.
    fn commit_lost(&mut self, slot: usize, to: Offset) {
        let mirror = &self.replicas[slot].mirror;
        if let Some(last) = self.ledger.next_lost().checked_sub(1) {
            let was_committed = mirror
                .batches()
                .get(last)
                .is_some_and(|batch| self.ledger.was_committed(last, batch));
            if !was_committed && !mirror.shares(&self.ledger.batches, last + 1) {
                return;
            }
        }
        for (index, batch) in mirror.batches().iter().enumerate().skip(self.ledger.next_lost()) {
            if batch.next > to {
                break;
            }
            self.ledger.freeze_lost(*batch, mirror.records(index));
        }
    }

    /// R6 for a follower: some leader's high watermark was there before its own.
    pub fn check_follower(&mut self, scene: &mut Scene<'_>, slot: usize) {
        let Replica {
            node,
            high_watermark: to,
            ..
        } = &self.replicas[slot];
        let node = scene.nodes.named(*node);
        let committed = self.ledger.ever_end;
        if *to > committed {
            scene.violation(
                Check::R6,
                "a follower's high watermark is beyond every leader's",
                &self.notes,
                || {
                    format!(
                        "{node}'s high watermark of {} is {to}, committed were {committed}",
                        self.label
                    )
                },
            );
        }
    }

    /// R1: what a replica takes for committed is.
    pub fn check_prefix(&mut self, scene: &mut Scene<'_>, slot: usize) {
        let replica = &self.replicas[slot];
        let count = self.ledger.count_below(replica.high_watermark.min(self.ledger.end()));
        if replica.mirror.shares(&self.ledger.batches, count) {
            return;
        }
        let at = replica.mirror.common(&self.ledger.batches);
        let Some(other) = replica.mirror.batches().get(at) else {
            return;
        };
        // It may still have what was committed and then lost.
        if self.ledger.was_committed(at, other) {
            return;
        }
        let node = scene.nodes.named(replica.node);
        scene.violation(
            Check::R1,
            "an entry below the high watermark is not the committed one",
            &self.notes,
            || {
                format!(
                    "{node} has other records at offset {} of {} than were committed, below its high watermark {}",
                    other.base, self.label, replica.high_watermark
                )
            },
        );
    }

    /// A leader learnt a follower's log end. R12, D5.
    pub fn follower_fetched(&mut self, scene: &mut Scene<'_>, fact: &FollowerFetched) {
        let slot = self.speaker(scene);
        self.check_pace(scene, slot);
        let follower = self.slot(fact.follower);
        let (node, epoch, end) = (scene.name(), fact.leader_epoch, fact.fetch_offset);
        if fact.fetched_in.is_some_and(|fetched_in| fetched_in != epoch) {
            scene.violation(
                Check::R12,
                "a leader accepted a fetch of another epoch",
                &self.notes,
                || {
                    let follower = scene.nodes.named(fact.follower);
                    let fetched_in = fact.fetched_in.unwrap_or_default();
                    format!(
                        "{node}, leader of {} in epoch {epoch}, took what {follower} fetched in epoch {fetched_in}",
                        self.label
                    )
                },
            );
        }
        let log = &self.replicas[follower];
        let is_durable = end <= log.mirror.flushed || log.epoch != epoch || !self.is_live(follower, scene.nodes);
        if self.promise.flushes_each && !is_durable {
            scene.violation(Check::D5, "a follower fetched again before its log was flushed", &self.notes, || {
                let (follower, flushed) = (scene.nodes.named(fact.follower), log.mirror.flushed);
                format!("{follower} acknowledged {} up to {end} to {node}, but only what is below {flushed} was flushed", self.label)
            });
        }
        let replica = &mut self.replicas[slot];
        if replica.epoch != epoch {
            return;
        }
        let Some(leading) = &mut replica.leading else { return };
        if leading.fetched.len() <= follower {
            leading.fetched.resize(follower + 1, None);
        }
        let most = leading.fetched[follower].map_or(end, |before| before.most.max(end));
        let (leader_end, previous) = (replica.mirror.end(), leading.fetched[follower]);
        let ends = [Some(leader_end), previous.map(|previous| previous.leader_end)];
        let reached_end = ends.into_iter().flatten().find(|leader_end| *leader_end <= end);
        let fetched = Fetched {
            end,
            most,
            leader_end,
            reached_end: reached_end.or(previous.and_then(|previous| previous.reached_end)),
            caught_up: (end == replica.mirror.end())
                .then_some(scene.at.time)
                .or(leading.fetched[follower].and_then(|before| before.caught_up)),
            broker_epoch: fact.broker_epoch,
            high_watermark: replica.high_watermark,
        };
        if let Some(before) = leading.fetched[follower].replace(fetched) {
            self.check_next_fetch(scene, (slot, follower), before, fetched);
        }
        self.expect_high_watermark(scene, slot);
    }

    /// R12: a follower's newer registration counts. And it has taken over the high watermark that came with its records.
    fn check_next_fetch(
        &self,
        scene: &mut Scene<'_>,
        (leader, follower): (usize, usize),
        before: Fetched,
        now: Fetched,
    ) {
        let log = &self.replicas[follower];
        let name = |slot: usize| scene.nodes.named(self.replicas[slot].node);
        let (leader, name_of_follower) = (name(leader), name(follower));
        if now.broker_epoch < before.broker_epoch {
            scene.violation(
                Check::R12,
                "a leader accepted a fetch of an earlier registration",
                &self.notes,
                || {
                    format!(
                        "{leader} took a fetch that {name_of_follower} had made of {} before it started again",
                        self.label
                    )
                },
            );
        }
        // In the same run it fetches again only after the answer.
        let is_same_run = now.broker_epoch.is_some() && now.broker_epoch == before.broker_epoch;
        let is_next = now.end > before.end && is_same_run;
        let sent = before.high_watermark.min(now.end);
        if is_next && log.high_watermark < sent && self.is_live(follower, scene.nodes) {
            let shape = "a follower does not adopt its leader's high watermark";
            scene.violation(Check::StalledHighWatermark, shape, &self.notes, || {
                format!(
                    "{name_of_follower}'s high watermark of {} is {}, but {leader} had sent it {sent}",
                    self.label, log.high_watermark
                )
            });
        }
    }

    /// A leader took over a committed ISR, or gave a proposal up.
    pub fn isr_settled(&mut self, scene: &mut Scene<'_>, committed: Option<&[NodeId]>) {
        let slot = self.speaker(scene);
        let committed = committed.map(|isr| self.set(isr));
        if let Some(leading) = &mut self.replicas[slot].leading {
            let isr = committed.unwrap_or(leading.isr);
            if isr != leading.isr {
                leading.pace.isr_since = scene.at.time;
            }
            if committed.is_none() {
                leading.pace.rejected = scene.at.time;
            }
            leading.isr = isr;
            leading.maximal_isr = leading.isr;
            leading.proposal = None;
        }
        self.expect_high_watermark(scene, slot);
    }

    /// A leader answered a producer. R13.
    pub fn produce_answered(&mut self, scene: &mut Scene<'_>, answer: &ProduceAnswered) {
        let slot = self.speaker(scene);
        let node = scene.name();
        let Some((first, last)) = answer.offsets else { return };
        if answer.acks == Acks::Leader && answer.error.is_ok() {
            let ack = LeaderAck {
                at: scene.at,
                slot,
                epoch: answer.leader_epoch,
                first,
                last,
            };
            self.leader_acks.push(ack);
            let flushed = self.replicas[slot].mirror.flushed;
            if self.promise.flushes_each && last >= flushed {
                scene.violation(Check::D5, "acks=1 was answered before a flush", &self.notes, || {
                    format!(
                        "{node} answered for {} offsets {first}..={last}, but only what is below {flushed} was flushed",
                        self.label
                    )
                });
            }
        }
        if answer.acks != Acks::All {
            return;
        }
        let known = self.replicas[slot]
            .high_watermark
            .min(answer.high_watermark)
            .min(self.ledger.ever_end);
        let min = self.effective_min_isr();
        let leads = self.replicas[slot].leading.is_some() || self.deleted.is_some();
        let shape = match answer.error {
            ErrorCode::None if !leads => "acks=all was answered by a replica that does not lead",
            ErrorCode::None if last >= known => "acks=all was answered before the record was committed",
            ErrorCode::RequestTimedOut if last < known && leads => "a committed record was answered as timed out",
            ErrorCode::NotEnoughReplicas => "a refused record was appended",
            _ if answer.isr_at_append < min => "acks=all was accepted under min.insync.replicas",
            _ => return,
        };
        scene.violation(Check::R13, shape, &self.notes, || {
            format!(
                "{node} answered {:?} for {} offsets {first}..={last} with high watermark {known}, {} in-sync replicas at the append and min.insync.replicas={min}",
                answer.error, self.label, answer.isr_at_append
            )
        });
    }
}
