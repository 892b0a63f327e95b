//! Where every send stands in the committed logs: once, in order, with the content that was sent, and with its key's
//! other records.

use broker_core::config::Partitioner;
use broker_core::protocol::Acks;
use broker_core::types::{Offset, Timestamp};

use crate::client::partitioners;
use crate::client::reads::name;
use crate::durability::judge::Quiescence;
use crate::history::At;
use crate::model::found::{Found, by_send, sending};
use crate::model::ledger::{Commit, Committed};
use crate::model::sends::{Outcome, Send, Sends};
use crate::model::witness::Line;
use crate::model::{CLOCKS, wall};
use crate::model::{Model, Partition};
use crate::verdict::{Check, Clause, Findings, Ruling};

impl Sends {
    /// Walks through all that is committed and gives each send its place: phantom, corruption, duplicate,
    /// nonmonotonic-send. Returns how many records are committed, probes apart.
    pub fn place(&mut self, model: &Model, end: &Quiescence<'_>, findings: &mut Findings) -> u64 {
        let (keys, key_count) = self.keys.places();
        let mut walk = Walk {
            keys,
            key_count,
            by_key: self.nodes.iter().map(|node| end.contracts.partitioner(*node)).collect(),
            homes: vec![Vec::new(); self.topic_count()],
            latest: vec![vec![None; self.programs.len()]; model.partitions.len()],
            count: 0,
        };
        for (place, number) in in_order_of_commits(model) {
            let partition = &model.partitions[place];
            let ledger = &partition.ledger;
            let (batch, commit) = (&ledger.batches[number], &ledger.commits[number]);
            let records = &ledger.records[batch.base.0 as usize..batch.next.0 as usize];
            let is_plain = self.are_as_acked(records, model, place);
            for (offset, record) in (batch.base.0..).map(Offset).zip(records) {
                if !record.visible {
                    continue;
                }
                let finds = Found {
                    partition,
                    offset,
                    at: commit.at,
                    nodes: end.nodes,
                };
                if !is_plain && let Some(send) = record.uid.and_then(|uid| self.find(uid)) {
                    self.check_content(send, record.fingerprint, model, &finds, findings);
                }
                self.place_record(&mut walk, (model, place), (record, commit), &finds, findings);
                if offset.next() == batch.next
                    && let Some(send) = record.uid.and_then(|uid| self.find(uid))
                {
                    let first = records[0].uid.and_then(|uid| self.find(uid)).unwrap_or(send);
                    check_timestamp(self, (first, send), batch.timestamp, &finds, findings);
                }
            }
        }
        walk.count
    }

    /// Whether these records of a partition are new, as they were sent, and where their acks say. Nearly all are, and in a loop as
    /// short as this the processor fetches the sends of a batch together.
    fn are_as_acked(&self, records: &[Committed], model: &Model, place: usize) -> bool {
        let name = model.partitions[place]
            .topic
            .map(|topic| model.topics[topic].name.as_str());
        let topic = (0..self.topic_count() as u32).find(|topic| Some(&*self.topic_at(*topic).0) == name);
        records.iter().all(|record| {
            record.uid.and_then(|uid| self.find(uid)).is_some_and(|send| {
                (send.fingerprint, Some(send.topic), send.place) == (record.fingerprint, topic, None)
                    && self.ack(send).is_some_and(|ack| ack.partition == place)
            })
        })
    }

    /// The record stands here, in the partition of this place.
    #[inline]
    fn place_record(
        &mut self,
        walk: &mut Walk,
        (model, place): (&Model, usize),
        (record, commit): (&Committed, &Commit),
        finds: &Found<'_>,
        findings: &mut Findings,
    ) {
        walk.count += u64::from(!record.is_probe);
        let Some(sent) = record.uid.and_then(|uid| self.place_of(uid)) else {
            let shape = "a record that nobody sent is committed";
            finds.violation(findings, Check::Phantom, shape, || {
                format!("{} was never sent", name(record.uid))
            });
            return;
        };
        let send = &self.sends[sent];

        // The ack was lost with the topic, and the producer sent it again to the new one.
        let is_again = |first: &(usize, Offset)| model.partitions[first.0].is_replaced_by(finds.partition);
        if let Some(first) = send.place.filter(|first| !is_again(first)) {
            // In two partitions, one of them is the wrong one, which the content's check says.
            if first.0 == place {
                self.judge_duplicate(sent, first.1, commit, finds, findings);
            }
            return;
        }
        if let Some(partitioner) = walk.by_key[send.program as usize].filter(|_| send.has_key) {
            let homes = &mut walk.homes[send.topic as usize];
            if homes.is_empty() {
                homes.resize(walk.key_count, Homes::default());
            }
            let homes = &mut homes[walk.keys[sent] as usize];
            let own = homes[partitioner as usize].replace(place as u32);
            if own.is_none() && !send.is_probe && self.is_of_load(send) {
                check_partition(self, send, (self.keys.get(sent), partitioner), model, finds, findings);
            }
            let is_elsewhere = |home: &u32| *home != place as u32 && model.partitions[*home as usize].deleted.is_none();
            let others = homes.iter().flatten().copied();
            let moved = own.filter(is_elsewhere).map(|home| (home, true));
            let moved = moved.or_else(|| others.into_iter().find(is_elsewhere).map(|home| (home, false)));
            if let Some((home, is_own)) = moved {
                judge_home(self, send, (model, home as usize), is_own, finds, findings);
            }
        }
        let latest = &mut walk.latest[place][send.program as usize];
        match *latest {
            Some(later) if later > sent => self.judge_order(sent, later, commit, finds, findings),
            _ => *latest = Some(sent),
        }
        self.sends[sent].place = Some((place, finds.offset));
    }

    /// duplicate: the send stands here and at `first`.
    #[cold]
    fn judge_duplicate(&self, sent: usize, first: Offset, commit: &Commit, finds: &Found<'_>, findings: &mut Findings) {
        let send = &self.sends[sent];
        let partition = finds.partition;
        let leader = partition.append_of(finds.offset, commit.at);
        let retry = self.retry(send, partition.id, commit.at);
        let ruling = if retry == Some(None) {
            Ruling::Violation
        } else if !commit.idempotent && self.promise(send).is_some_and(|promise| promise.may_double) {
            Clause::RetryWithoutIdempotence.into()
        } else if leader.is_some_and(|append| partition.began_behind(append.slot as usize, first, append.at)) {
            Clause::ProducerStateDeleted.into()
        } else {
            let since = renumbered_since(partition, first, finds.offset).unwrap_or(send.invoked);
            partition.ruling_of_loss_between(since.min(send.invoked).time, commit.at.time)
        };
        finds.add(
            findings,
            Check::Duplicate,
            ruling,
            "one record is at two offsets",
            || {
                let text = format!("{} is already committed at offset {first}", self.record(send));
                by_send(self, send, finds.nodes, text)
                    .and(finds.stood(first))
                    .and(retry.flatten().map(|at| self.retry_line(send, at, finds)))
            },
        );
    }

    /// nonmonotonic-send: `sent` stands here, behind `later`.
    #[cold]
    fn judge_order(&self, sent: usize, later: usize, commit: &Commit, finds: &Found<'_>, findings: &mut Findings) {
        let send = &self.sends[sent];
        let retry = self.retry(send, finds.partition.id, commit.at);
        let had_no_ack = match send.outcome {
            Outcome::Unknown | Outcome::Pending => true,
            Outcome::Ok(..) => self.ack(send).is_some_and(|ack| ack.acks == Acks::None),
            Outcome::Failed(_) => false,
        };
        let ruling = match (commit.idempotent, had_no_ack) {
            (false, _)
                if self.promise(send).is_some_and(|promise| {
                    promise.may_reorder && retry != Some(None)
                        || promise.may_reorder_parts && finds.partition.has_refused_large
                }) =>
            {
                Clause::InFlightWithoutIdempotence.into()
            }
            (false, true) => Clause::LateRequest.into(),
            _ => finds
                .partition
                .ruling_of_loss_between(send.invoked.time, commit.at.time),
        };
        let shape = "records are not in the order in which they were sent";
        finds.add(findings, Check::NonmonotonicSend, ruling, shape, || {
            let later = &self.sends[later];
            let text = format!(
                "{} was sent before {}, which precedes it in the log",
                self.record(send),
                self.record(later)
            );
            let before = later.place.into_iter().flat_map(|(_, place)| finds.stood(place));
            by_send(self, send, finds.nodes, text)
                .and([sending(self, later, finds.nodes)])
                .and(before)
                .and(retry.flatten().map(|at| self.retry_line(send, at, finds)))
        });
    }

    fn retry_line(&self, send: &Send, at: At, finds: &Found<'_>) -> Line {
        let text = format!(
            "{} sent a batch for {} again",
            self.sender(send, finds.nodes),
            finds.partition.label
        );
        Line { at, text }
    }

    /// corruption: the record is as it was sent, and where it was sent to.
    pub fn check_content(
        &self,
        send: &Send,
        fingerprint: u32,
        model: &Model,
        finds: &Found<'_>,
        findings: &mut Findings,
    ) {
        let sent_to = self.topic(send);
        let topic = finds.partition.topic.map(|topic| model.topics[topic].name.as_str());
        let elsewhere = self.ack(send).is_some_and(|ack| {
            let acked = &model.partitions[ack.partition];
            acked.id != finds.partition.id && !finds.partition.is_replaced_by(acked)
        });
        let shape = if fingerprint != send.fingerprint {
            "a record's content is not what was sent"
        } else if elsewhere || topic.is_some_and(|topic| topic != &*sent_to.0) {
            "a record is not in the partition that it was sent to"
        } else {
            return;
        };
        finds.violation(findings, Check::Corruption, shape, || {
            let text = format!(
                "{} was sent to {} with fingerprint {:08x} and is here with {:08x}",
                self.record(send),
                sent_to,
                send.fingerprint,
                fingerprint
            );
            by_send(self, send, finds.nodes, text)
        });
    }
}

/// If the second copy of a record has another producer epoch, when the leader of the first began to append. A producer learns of a
/// loss only from the next leader, which may be after the send.
fn renumbered_since(partition: &Partition, first: Offset, second: Offset) -> Option<At> {
    let [first, second] = [first, second].map(|offset| &partition.ledger.batches[partition.ledger.count_below(offset)]);
    let began = partition
        .leader_appends
        .iter()
        .find(|append| append.epoch == first.epoch)?;
    (first.numbered?.epoch != second.numbered?.epoch).then_some(began.at)
}

/// The partition of a key's last record, by the [`Partitioner`] of its program.
type Homes = [Option<u32>; 3];

/// What is known on the way through all that is committed.
struct Walk {
    /// For each send the place of its key among all different ones.
    keys: Vec<u32>,
    /// How many different keys there are.
    key_count: usize,
    /// How each program finds the partition of a key, if it leaves that to the key.
    by_key: Vec<Option<Partitioner>>,
    /// Per topic, for each key.
    homes: Vec<Vec<Homes>>,
    /// Per partition, for each program: the latest of its sends that stands there so far.
    latest: Vec<Vec<Option<usize>>>,
    /// How many records are committed, probes apart.
    count: u64,
}

/// The batches of all partitions that programs write to, by partition and number: those that were committed at about the
/// same time one after the other, as their sends lie in memory.
fn in_order_of_commits(model: &Model) -> impl Iterator<Item = (usize, usize)> {
    let partitions = model.partitions.iter().enumerate();
    let written = partitions.filter(|(_, partition)| !partition.is_internal);
    let numbered = written.flat_map(|(place, partition)| {
        let commits = partition.ledger.commits.iter().enumerate();
        commits.map(move |(number, commit)| (commit.at.step, place, number))
    });
    let mut batches: Vec<(u64, usize, usize)> = numbered.collect();
    // Each partition's are in order already.
    batches.sort();
    batches.into_iter().map(|(_, place, number)| (place, number))
}

/// key-moved: the key of `send` has records in partition `home` as well, of programs that find it as its own does or not.
#[cold]
fn judge_home(
    sends: &Sends,
    send: &Send,
    (model, home): (&Model, usize),
    is_own: bool,
    finds: &Found<'_>,
    findings: &mut Findings,
) {
    let ruling = match model.was_raised(finds.partition.id.topic) {
        true => Clause::PartitionsAdded.into(),
        false if !is_own => Clause::DifferentPartitioners.into(),
        false => Ruling::Violation,
    };
    let shape = "records of one key are in two partitions";
    finds.add(findings, Check::KeyMoved, ruling, shape, || {
        let home = &model.partitions[home].label;
        let text = format!("other records of the key of {} are in {home}", sends.record(send));
        by_send(sends, send, finds.nodes, text)
    });
}

/// wrong-partition: the first record of a key stands where its producer's partitioner puts that.
fn check_partition(
    sends: &Sends,
    send: &Send,
    (key, partitioner): (&[u8], Partitioner),
    model: &Model,
    finds: &Found<'_>,
    findings: &mut Findings,
) {
    let (id, topic) = (finds.partition.id, finds.partition.topic);
    let Some(count) = topic.and_then(|topic| model.topics[topic].partitions) else {
        return;
    };
    let right = partitioners::partition(partitioner, key, count);
    if right as i32 != id.partition.0 && !model.was_raised(id.topic) {
        let shape = "a key is not in the partition of its hash";
        finds.violation(findings, Check::WrongPartition, shape, || {
            by_send(
                sends,
                send,
                finds.nodes,
                format!("{} belongs to partition {right} of {count}", sends.record(send)),
            )
        });
    }
}

/// corruption: the largest timestamp of a batch lies between the send of its last record and its commit.
fn check_timestamp(
    sends: &Sends,
    (first, last): (&Send, &Send),
    largest: Timestamp,
    finds: &Found<'_>,
    findings: &mut Findings,
) {
    let Some(behind) = sends.behind(last) else { return };
    let possible = wall(last.invoked.time).0 - behind.as_millis() as i64 - CLOCKS..=wall(finds.at.time).0 + CLOCKS;
    if possible.contains(&largest.0) {
        return;
    }
    // The producer's clock stamps a record, or the leader's.
    let replicas = finds.partition.replicas.iter().map(|replica| replica.node);
    let stampers = replicas.chain([sends.nodes[last.program as usize]]);
    let error = finds.nodes.clocks.error(stampers, first.invoked.time, finds.at.time);
    if !(possible.start() - error.behind..=possible.end() + error.ahead).contains(&largest.0) {
        finds.violation(
            findings,
            Check::Corruption,
            "a record has a timestamp that nobody gave it",
            || {
                by_send(
                    sends,
                    last,
                    finds.nodes,
                    format!("the batch of {} has the timestamp {}", sends.record(last), largest.0),
                )
            },
        );
    }
}
