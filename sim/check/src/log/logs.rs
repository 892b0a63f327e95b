//! What happens to a replica's log: R2, R9, R10 and R11, D2 with [`storage`], D3 with [`format`], and at the end
//! replica-divergence.

use core::time::Duration;

use broker_core::protocol::RecordBatch;
use broker_core::trace::{Appended, Flushed, LogRecovered, ReplicaRole, SegmentBegun, Truncated, TruncationCause};
use broker_core::types::{LeaderEpoch, NodeId, Offset, PartitionEpoch};

use crate::deadline::{Excuses, Who};
use crate::history::SimTime;
use crate::log::format;
use crate::log::retention::{CLOCKS, wall};
use crate::log::storage::{self, Recovery};
use crate::model::mirror::span;
use crate::model::witness::Noted;
use crate::model::{LeaderAppend, Loss, Partition, Replica, Scene};
use crate::verdict::Check;

impl Partition {
    /// A log was recovered.
    pub fn recovered(&mut self, scene: &mut Scene<'_>, fact: &LogRecovered) {
        let slot = self.slot(scene.node);
        let found = Recovery::stated(scene, fact, &mut self.replicas[slot].mirror);
        storage::check_found(scene, &self.label, &self.notes, fact);
        self.restarted(scene, found);
        let found = fact.files.iter().map(|file| file.base_offset);
        let found = found.filter(|base| *base < fact.log_end_offset);
        self.replicas[slot].mirror.segments_found(found.collect());
    }

    fn restarted(&mut self, scene: &mut Scene<'_>, found: Recovery<'_>) {
        let slot = self.slot(scene.node);
        let has_new_folder = self.has_new_folder(slot, scene.nodes);
        let replica = &mut self.replicas[slot];
        replica.has_new_folder = has_new_folder;
        // Runs that ended before they had opened the log did nothing for it.
        let life = replica.mirror.life;
        let ended = scene.nodes.end_of_run(scene.node, life).unwrap_or_default();
        let was_stopped = scene.nodes.was_stopped(scene.node) && life + 1 == scene.nodes.life(scene.node);
        let lost = storage::recovered(scene, &self.label, &mut self.notes, &mut replica.mirror, found);
        // The last checkpoint is written a moment before the process ends, unless its disk is slow.
        let before = SimTime(ended.0.saturating_sub(1_000_000_000));
        replica.checkpointed = match was_stopped && !has_new_folder && !scene.nodes.disturbances.was_congested(before) {
            true => replica.high_watermark_at(before).min(replica.high_watermark),
            false => Offset::ZERO,
        };
        let corrected = replica.lowered + Duration::from_millis(300);
        let had_time = corrected < ended
            && replica.epoch != LeaderEpoch::NONE
            && !scene
                .nodes
                .disturbances
                .was_disturbed(Who::Node(scene.node), Excuses::Io, replica.lowered, corrected)
            && !scene.nodes.disturbances.was_congested(replica.lowered);
        replica.most_checkpointed = had_time.then_some(
            replica
                .high_watermark
                .max(replica.most_checkpointed.unwrap_or(Offset::ZERO)),
        );
        replica.lowered = scene.at.time;
        replica.moved = (scene.at.time, Offset::ZERO);
        replica.past.clear();
        replica.active = None;
        replica.pass.1.clear();
        replica.high_watermark = Offset::ZERO;
        replica.epoch = LeaderEpoch::NONE;
        replica.partition_epoch = PartitionEpoch(-1);
        replica.leading = None;
        replica.lacking = false;
        replica.mirror.forget_records(&self.ledger.batches);
        if let Some(lost) = lost {
            self.losses.push(Loss {
                failed_at: ended,
                at: scene.at,
                slot,
                from: lost.start,
            });
        }
        replica.mirror.regain(&self.ledger.batches);
        if self.is_in_sync(slot) {
            self.check_holds_all(scene, slot);
        }
    }

    /// A batch of a replica was damaged on its disk.
    pub fn damaged(&mut self, node: NodeId, offset: Offset) {
        let slot = self.slot(node);
        self.replicas[slot].mirror.damaged.push(offset);
    }

    /// A log goes on in a new segment.
    pub fn segment_begun(&mut self, scene: &mut Scene<'_>, fact: &SegmentBegun) {
        let slot = self.speaker(scene);
        self.replicas[slot].mirror.segment_begun(fact.base_offset);
        self.replicas[slot].active = Some((0, None));
    }

    /// A batch was appended.
    pub fn appended(&mut self, scene: &mut Scene<'_>, Appended { role, batch, .. }: &Appended) {
        let slot = self.speaker(scene);
        let node = scene.name();
        self.check_limits(scene, slot, *role, batch);
        let leader = self.leaders.get(&self.replicas[slot].epoch).copied();
        let leader_start = leader.map_or(Offset::ZERO, |leader| self.replicas[leader].mirror.start);
        let replica = &mut self.replicas[slot];
        if *role == ReplicaRole::Follower && batch.base_offset() <= leader_start {
            replica.mirror.go_on_at(batch.base_offset(), &self.ledger.batches);
        }
        if *role == ReplicaRole::Follower && self.copied_cleaned(scene, slot, batch) {
            return self.check_copied(scene, slot);
        }
        // What a follower copies, its leader's log has already.
        let place = self.replicas[slot].mirror.batches().len();
        let source = leader.filter(|_| *role == ReplicaRole::Follower);
        let outline = source.and_then(|source| self.replicas[source].mirror.outline_of(place, batch));
        let replica = &mut self.replicas[slot];
        let last = replica.mirror.batches().last().map(|last| last.epoch);
        let end = replica.mirror.end();
        if !replica.append(batch, outline, &self.ledger) {
            scene.violation(
                Check::R2,
                "a batch was not appended at the log's end",
                &self.notes,
                || {
                    format!(
                        "{node} appended {} to {} whose log ended at {end}",
                        span(batch),
                        self.label
                    )
                },
            );
        }
        let crc = replica.mirror.batches().last().map_or(0, |last| last.crc);
        // What followers copy has been read at their leader.
        let flaw = format::flaw(batch, crc).or_else(|| match role {
            ReplicaRole::Leader => format::flaw_of_records(batch),
            ReplicaRole::Follower => None,
        });
        if let Some(flaw) = flaw {
            scene.violation(Check::D3, "a malformed batch was appended", &self.notes, || {
                format!("{node} appended {} to {}: {flaw}", span(batch), self.label)
            });
        }
        let codec = self.promise.codec.filter(|_| *role == ReplicaRole::Leader);
        if let Some(codec) = codec.filter(|codec| *codec as i16 != batch.compression()) {
            let shape = "a leader stored a batch without the codec of compression.type";
            scene.violation(Check::D3, shape, &self.notes, || {
                format!("{node} appended {} to {} without {codec:?}", span(batch), self.label)
            });
        }
        if last.is_some_and(|last| last > batch.leader_epoch()) {
            scene.violation(Check::R9, "epochs decrease along a log", &self.notes, || {
                format!(
                    "{node} appended {} to {} after a batch of a later epoch",
                    span(batch),
                    self.label
                )
            });
        }
        match role {
            ReplicaRole::Leader => {
                self.leader_appends.push(LeaderAppend {
                    at: scene.at,
                    slot: slot as u32,
                    epoch: batch.leader_epoch(),
                    base: batch.base_offset(),
                });
                let replica = &mut self.replicas[slot];
                let own = replica.epoch;
                if let Some(leading) = &mut replica.leading {
                    leading.pace.appended(batch.base_offset(), scene.at.time);
                    if batch.leader_epoch() != own {
                        scene.violation(
                            Check::R9,
                            "a leader wrote in an epoch that is not its own",
                            &self.notes,
                            || {
                                format!(
                                    "{node}, leader in epoch {own}, appended {} to {}",
                                    span(batch),
                                    self.label
                                )
                            },
                        );
                    }
                }
                self.claim(scene, slot, batch.leader_epoch());
            }
            ReplicaRole::Follower => {
                self.replicas[slot].mirror.forget_records(&self.ledger.batches);
                self.check_copied(scene, slot);
            }
        }
        self.check_pace(scene, slot);
    }

    /// setting-not-kept: a batch and its segment keep to the topic's settings. A first batch fits into any segment.
    fn check_limits(&mut self, scene: &mut Scene<'_>, slot: usize, role: ReplicaRole, batch: &RecordBatch) {
        let (promise, time) = (&self.promise, batch.max_timestamp());
        let may_roll = !self.replicas[slot].mirror.has_unsynced_cut();
        let active = &mut self.replicas[slot].active;
        let before = *active;
        *active = before.map(|(bytes, first)| (bytes + batch.size(), first.or(Some(time))));
        let setting = match (role, before) {
            (ReplicaRole::Leader, _) if batch.size() > promise.max_batch_bytes => "max.message.bytes",
            (ReplicaRole::Leader, _) if promise.timestamps.is_some_and(|of| of != batch.timestamp_type()) => {
                "message.timestamp.type"
            }
            (ReplicaRole::Leader, _)
                if time.0 > 0
                    && time.0.saturating_add_unsigned(promise.oldest_ms)
                        < wall(scene.at.time).0 - CLOCKS - scene.clock_error(scene.node).behind =>
            {
                "message.timestamp.before.max.ms"
            }
            _ if !may_roll => return,
            (_, Some((bytes, Some(_)))) if bytes + batch.size() > promise.segment_bytes => "segment.bytes",
            (_, Some((_, Some(first))))
                if first.0 > 0 && time > first && time.0.abs_diff(first.0) > promise.segment_ms =>
            {
                "segment.ms"
            }
            _ => return,
        };
        let node = scene.name();
        scene.setting_not_kept(setting, || {
            format!(
                "{node} appended {} to {}, {} bytes",
                span(batch),
                self.label,
                batch.size()
            )
        });
    }

    /// R10: what a follower appends continues the same log as at its leader. So it cut enough before.
    fn check_copied(&self, scene: &mut Scene<'_>, slot: usize) {
        let replica = &self.replicas[slot];
        let epoch = self.newest_epoch();
        let leader = self.leaders.get(&epoch).map(|leader| &self.replicas[*leader]);
        let leads = |leader: &&Replica| leader.leading.is_some() && leader.epoch == epoch && replica.epoch == epoch;
        let Some(leader) = leader.filter(leads) else { return };
        let (own, theirs) = (replica.mirror.batches(), leader.mirror.batches());
        if replica.mirror.shares(theirs, own.len()) || leader.mirror.life != scene.nodes.life(leader.node) {
            return;
        }
        scene.violation(
            Check::R10,
            "a follower appended to a log that differs from its leader's",
            &self.notes,
            || {
                let name = |replica: &Replica| scene.nodes.named(replica.node);
                let at = replica.mirror.common(theirs);
                let at = own.get(at).map_or(replica.mirror.end(), |other| other.base);
                format!(
                    "{} follows {} in epoch {epoch} of {} with other records from offset {at} on",
                    name(replica),
                    name(leader),
                    self.label
                )
            },
        );
    }

    /// A log was cut. R11.
    pub fn truncated(&mut self, scene: &mut Scene<'_>, fact: &Truncated) {
        let (to, epoch, cause) = (fact.to, fact.leader_epoch, fact.cause);
        let slot = self.speaker(scene);
        let is_needless = cause == TruncationCause::OutOfRange && self.could_keep(scene, slot, to);
        let node = scene.name();
        let replica = &mut self.replicas[slot];
        let from = replica.mirror.end();
        let held = replica.mirror.common(&self.ledger.batches);
        replica.mirror.remember_uncut(to);
        // A follower whose leader's log has nothing in common with its own begins where that does.
        if cause == TruncationCause::OutOfRange && (to > from || to <= self.deleted_below) {
            replica.mirror.start_over(to, &self.ledger.batches);
            self.begun_anew.push((scene.at, slot, to));
        }
        let stay = replica.mirror.truncate(to);
        replica.active = None;
        replica.pass.1.clear();
        replica.mirror.start = replica.mirror.start.min(to);
        replica.high_watermark = replica.high_watermark.min(to);
        for (_, past) in replica.past.iter_mut().chain([&mut replica.moved]) {
            *past = to.min(*past);
        }
        (replica.lowered, replica.cut) = (scene.at.time, scene.at.time);
        self.notes
            .add(scene.at, scene.node, Noted::Truncated { from, to, epoch, cause });
        let shape = if replica.leading.is_some() {
            "a leader truncated its own log"
        } else if epoch != replica.epoch {
            "a log was truncated on an answer from another epoch's leader"
        } else if cause == TruncationCause::HighWatermark {
            "a log was truncated without a leader's answer"
        } else if to > from && to > self.deleted_below {
            "a log was reset past records that nobody has deleted"
        } else if is_needless {
            "a log was reset although it shares records with its leader"
        } else if stay < held && !self.is_giving_up() && self.is_in_sync(slot) {
            "an in-sync replica truncated committed records"
        } else if self.replicas[slot].mirror.end() != to {
            "a log was truncated to an offset where none of its batches ends"
        } else {
            return;
        };
        scene.violation(Check::R11, shape, &self.notes, || {
            let committed = self.ledger.end();
            format!(
                "{node} cut {} from {from} to {to} in epoch {epoch}; committed up to {committed}",
                self.label
            )
        });
        if self.is_in_sync(slot) {
            self.check_holds_all(scene, slot);
        }
    }

    /// Whether a follower that is cut to `to` gives up all that it has, and its leader has the first of that, too.
    fn could_keep(&self, scene: &Scene<'_>, slot: usize, to: Offset) -> bool {
        let (own, epoch) = (&self.replicas[slot].mirror, self.replicas[slot].epoch);
        let leader = self
            .leaders
            .get(&epoch)
            .filter(|leader| self.is_live(**leader, scene.nodes))
            .map(|leader| &self.replicas[*leader]);
        leader
            .filter(|leader| leader.epoch == epoch && to <= own.start)
            .is_some_and(|leader| {
                let shared = &own.batches()[..own.common(leader.mirror.batches())];
                shared
                    .last()
                    .is_some_and(|last| last.next > own.start.max(leader.mirror.start))
            })
    }

    /// Part of the log is durable.
    pub fn flushed(&mut self, scene: &mut Scene<'_>, &Flushed { end, .. }: &Flushed) {
        let (slot, node) = (self.speaker(scene), scene.name());
        let mirror = &mut self.replicas[slot].mirror;
        let written = mirror.end();
        mirror.flushed = end.min(written);
        self.expect_high_watermark(scene, slot);
        if end > written {
            scene.violation(Check::R2, "a flushed end passed its log's end", &self.notes, || {
                format!(
                    "{node} flushed {} up to {end}, but its log ends at {written}",
                    self.label
                )
            });
        }
    }

    /// The log takes no part any more.
    pub fn went_offline(&mut self, scene: &mut Scene<'_>) {
        let slot = self.speaker(scene);
        self.replicas[slot].mirror.offline = true;
        self.notes.add(scene.at, scene.node, Noted::WentOffline);
    }

    /// At the end: live replicas agree on everything that all of them take for committed.
    pub fn check_divergence(&mut self, scene: &mut Scene<'_>) {
        let live: Vec<usize> = (0..self.replicas.len())
            .filter(|slot| self.is_live(*slot, scene.nodes))
            .collect();
        let members: Vec<usize> = match &self.state {
            Some(state) => live.into_iter().filter(|slot| state.replicas.contains(*slot)).collect(),
            None => live,
        };
        let Some(common) = members.iter().map(|slot| self.replicas[*slot].high_watermark).min() else {
            return;
        };
        let count = self.ledger.count_below(common);
        for slot in members {
            let replica = &self.replicas[slot];
            let at = replica.mirror.common(&self.ledger.batches);
            let Some(other) = replica.mirror.batches().get(at) else {
                continue;
            };
            if at >= count || self.ledger.was_committed(at, other) {
                continue;
            }
            let node = scene.nodes.named(replica.node);
            scene.violation(
                Check::ReplicaDivergence,
                "replicas differ below the high watermark",
                &self.notes,
                || {
                    format!(
                        "{node} ends with other records at offset {} of {} than were committed",
                        other.base, self.label
                    )
                },
            );
        }
    }

    /// The place of the replica whose node states a fact now. A node that was restarted and says nothing of a log
    /// has none on its disk.
    pub fn speaker(&mut self, scene: &mut Scene<'_>) -> usize {
        let slot = self.slot(scene.node);
        if self.replicas[slot].mirror.life != scene.nodes.life(scene.node) {
            self.restarted(scene, Recovery::default());
            self.replicas[slot].mirror.segments_found(Vec::new());
        }
        slot
    }
}
