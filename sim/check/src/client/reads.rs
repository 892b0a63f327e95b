//! What consumers get: uncommitted-read, poll-skip, nonmonotonic-poll, paused-poll, undetected-truncation, and what they
//! observed for the end's checks.

use broker_core::protocol::OffsetSpec;
use broker_core::sorted::SortedMap;
use broker_core::trace::{FetchServed, OffsetListed, PositionReset, ResetCause};
use broker_core::types::{LeaderEpoch, NodeId, Offset, Timestamp, TopicPartition};

use crate::history::{At, Entry, Paused, PolledRecord, Sought, SoughtTo, Uid};
use crate::model::ledger::Committed;
use crate::model::mirror::Batch;
use crate::model::{Listed, Model, Partition, Scene};
use crate::verdict::Check;

/// Every consumer's way through every partition.
#[derive(Default)]
pub(crate) struct Reads {
    streams: Vec<Stream>,
    places: SortedMap<(NodeId, usize), usize>,
    last: Option<((NodeId, usize), usize)>,
    /// Records that were never committed where they were read.
    pub strange: Vec<Strange>,
    /// How many records programs got.
    pub consumed: u64,
}

/// One consumer's way through one partition.
pub(crate) struct Stream {
    /// The consumer.
    pub node: NodeId,
    /// The partition's place in the model.
    pub partition: usize,
    /// The run of the consumer's process.
    pub life: usize,
    incarnation: Option<u32>,
    /// The offset after the last record that its program got, since its last seek.
    position: Option<Offset>,
    /// Whether one of them was for programs, and no probe.
    has_got_any: bool,
    /// The leader epoch of that record.
    epoch: LeaderEpoch,
    /// Where its machine moved to meanwhile, oldest first; records that it had fetched before may still come.
    resets: Vec<Offset>,
    /// Where its program moved to; its machine has not yet done so, and no record has come since.
    sought: Option<Offset>,
    /// What its program asked for instead, and when; its machine has not yet learnt where that is.
    asked: Option<(OffsetSpec, At)>,
    /// The position of its group that it took up, with the leader epoch of the record before; no record has come since.
    stored: Option<(Offset, LeaderEpoch)>,
    /// Its program wants no records of the partition.
    pub is_paused: bool,
}

/// A record that was read where it was never committed.
pub(crate) struct Strange {
    /// When.
    pub at: At,
    /// The partition's place in the model.
    pub partition: usize,
    /// Where.
    pub offset: Offset,
    /// Its name.
    pub uid: Option<Uid>,
    /// CRC-32C of key, value and headers.
    pub fingerprint: u32,
}

impl Stream {
    /// The offset of the next record that it wants.
    pub fn next(&self) -> Option<Offset> {
        self.resets.last().copied().or(self.position)
    }

    /// Whether its program has got nothing that is for programs, since it got the partition.
    pub fn is_unread(&self) -> bool {
        !self.has_got_any
    }

    /// Whether it has yet to learn where its program has sent it.
    pub fn is_seeking(&self) -> bool {
        self.asked.is_some()
    }

    fn begin_again(&mut self) {
        self.position = None;
        self.has_got_any = false;
        self.epoch = LeaderEpoch::NONE;
        self.resets.clear();
        self.sought = None;
        self.asked = None;
        self.stored = None;
    }
}

impl Reads {
    /// The way of one consumer through a partition.
    pub fn find(&self, node: NodeId, partition: usize) -> Option<&Stream> {
        Some(&self.streams[*self.places.get(&(node, partition))?])
    }

    /// Every way, in the order of beginning.
    pub fn streams(&self) -> &[Stream] {
        &self.streams
    }

    fn stream(&mut self, node: NodeId, partition: usize, life: usize) -> &mut Stream {
        let key = (node, partition);
        let place = match self.last {
            Some((last, place)) if last == key => place,
            _ => *self.places.entry(key).or_insert_with(|| {
                let (position, resets) = (None, Vec::new());
                self.streams.push(Stream {
                    node,
                    partition,
                    life,
                    incarnation: None,
                    position,
                    has_got_any: false,
                    epoch: LeaderEpoch::NONE,
                    resets,
                    sought: None,
                    asked: None,
                    stored: None,
                    is_paused: false,
                });
                self.streams.len() - 1
            }),
        };
        self.last = Some((key, place));
        let stream = &mut self.streams[place];
        if stream.life != life {
            stream.life = life;
            stream.incarnation = None;
            stream.is_paused = false;
            stream.begin_again();
        }
        stream
    }

    /// A consumer's machine moved its position.
    pub fn reset(&mut self, scene: &mut Scene<'_>, model: &mut Model, fact: &PositionReset) {
        let &PositionReset { from, to, .. } = fact;
        let place = model.place(fact.partition);
        let stream = self.stream(scene.node, place, scene.nodes.life(scene.node));
        if stream.sought == Some(to) {
            // The program has said so already.
            stream.sought = None;
            stream.resets.clear();
            return;
        }
        if fact.cause == ResetCause::Truncated && from.is_some() {
            check_parting(scene, &model.partitions[place], stream.epoch, to);
            stream.epoch = LeaderEpoch::NONE;
        }
        let asked = stream.asked.take().filter(|_| fact.cause == ResetCause::Seek);
        if from.is_none() {
            // It was reassigned, and comes without a pause.
            stream.is_paused = false;
            stream.begin_again();
        }
        stream.stored = fact.leader_epoch.map(|epoch| (to, epoch));
        stream.resets.push(to);
        if let Some(asked) = asked {
            check_answer(scene, &model.partitions[place], asked, to);
        }
    }

    /// A member of a group owns these from now on, or owns them no longer: its reading of each starts over at the
    /// position that it takes.
    pub fn owner_changed(&mut self, scene: &Scene<'_>, model: &mut Model, partitions: &[TopicPartition]) {
        for partition in partitions {
            self.stream(scene.node, model.place(*partition), scene.nodes.life(scene.node))
                .begin_again();
        }
    }

    /// A program moved its position.
    pub fn sought(&mut self, scene: &Scene<'_>, model: &mut Model, &Sought { partition, to }: &Sought) {
        let stream = self.stream(scene.node, model.place(partition), scene.nodes.life(scene.node));
        stream.begin_again();
        stream.position = Some(to);
        stream.sought = Some(to);
    }

    /// A program moved its position to where a leader has to say.
    pub fn sought_to(&mut self, scene: &Scene<'_>, model: &mut Model, &SoughtTo { partition, spec }: &SoughtTo) {
        let stream = self.stream(scene.node, model.place(partition), scene.nodes.life(scene.node));
        stream.asked = Some((spec, scene.at));
    }

    /// A program paused a partition, or resumed it.
    pub fn paused(&mut self, scene: &Scene<'_>, model: &mut Model, &Paused { partition, is_paused }: &Paused) {
        let stream = self.stream(scene.node, model.place(partition), scene.nodes.life(scene.node));
        stream.is_paused = is_paused;
    }

    /// A poll returned records.
    pub fn polled(&mut self, scene: &mut Scene<'_>, model: &mut Model, entry: &Entry, records: &[PolledRecord]) {
        self.consumed += records.iter().filter(|record| !record.is_probe).count() as u64;
        let mut strange = Vec::new();
        for of_one in records.chunk_by(|one, next| one.partition == next.partition) {
            let place = model.place(of_one[0].partition);
            let partition = &mut model.partitions[place];
            let stream = self.stream(entry.process, place, scene.nodes.life(entry.process));
            let before = stream.incarnation.replace(entry.incarnation);
            if before.is_some_and(|before| before != entry.incarnation) {
                stream.position = None;
                stream.has_got_any = false;
            }
            stream.has_got_any |= of_one.iter().any(|record| !record.is_probe);
            if stream.is_paused {
                let (node, label) = (scene.name(), &partition.label);
                let shape = "a consumer gave its program records of a paused partition";
                scene.violation(Check::PausedPoll, shape, &partition.notes, || {
                    format!(
                        "{node} got offset {} of {label}, which its program had paused",
                        of_one[0].offset
                    )
                });
            }
            if let Some((spec, _)) = stream.asked.take() {
                let (node, shape) = (scene.name(), "a consumer continued at its old position after a seek");
                scene.violation(Check::UnexplainedReset, shape, &partition.notes, || {
                    format!(
                        "{node} got offset {} of {} after its program had asked for {spec:?}",
                        of_one[0].offset, partition.label
                    )
                });
            }
            if let Some(stored) = stream.stored.take() {
                validate_stored(scene, partition, stored, of_one[0].offset);
            }
            for record in of_one {
                validate(scene, partition, stream, record);
                follow(scene, partition, stream, record);
                if !compare(scene, partition, record) {
                    strange.push(Strange {
                        at: scene.at,
                        partition: place,
                        offset: record.offset,
                        uid: record.uid,
                        fingerprint: record.fingerprint,
                    });
                }
            }
        }
        self.strange.append(&mut strange);
    }
}

/// Whether a consumer whose log was cut below its position goes on where that happened, and not at the log's beginning:
/// unexplained-reset. `epoch` is that of the last record that it read; its leader knows where that ends (KIP-320).
fn check_parting(scene: &mut Scene<'_>, partition: &Partition, epoch: LeaderEpoch, to: Offset) {
    let leaders = partition.replicas.iter().filter(|replica| replica.leading.is_some());
    let shared_ends = leaders.map(|leader| {
        let log = leader.mirror.kept();
        let shared = log.partition_point(|batch| batch.epoch <= epoch);
        shared.checked_sub(1).map_or(Offset::ZERO, |last| log[last].next)
    });
    if epoch != LeaderEpoch::NONE && shared_ends.min().is_some_and(|end| to < end) {
        let (node, label) = (scene.name(), &partition.label);
        let shape = "a consumer did not resume where its log was truncated";
        scene.violation(Check::UnexplainedReset, shape, &partition.notes, || {
            format!("{node} had read records of leader epoch {epoch} in {label}, which are still in the log, but rewinds past them to {to}")
        });
    }
}

/// Whether the log below a consumer's position was still what it had read when it went on there: undetected-truncation.
///
/// A new leader says where the epoch of the last record read ends in its log, and a consumer asks it before it goes on.
fn validate(scene: &mut Scene<'_>, partition: &Partition, stream: &Stream, record: &PolledRecord) {
    let ledger = &partition.ledger;
    if ledger.versions.is_empty() || !stream.resets.is_empty() || stream.position != Some(record.offset) {
        return;
    }
    let is_committed = |committed: &Committed| (committed.uid, committed.epoch) == (record.uid, record.leader_epoch);
    if !ledger.at(record.offset).is_some_and(is_committed) {
        return;
    }
    // Of what a leader has deleted it knows no epochs.
    let below = ledger
        .at(Offset(record.offset.0 - 1))
        .filter(|_| record.offset > partition.deleted_below);
    let Some(below) = below.filter(|below| stream.epoch != LeaderEpoch::NONE && below.epoch > stream.epoch) else {
        return;
    };
    let (node, label, epoch) = (scene.name(), &partition.label, stream.epoch);
    let shape = "a consumer continued after records that a new leader does not have";
    scene.violation(Check::UndetectedTruncation, shape, &partition.notes, || {
        format!(
            "{node} got offset {} of {label} behind a record of leader epoch {epoch}, but the log has leader epoch {} there",
            record.offset, below.epoch
        )
    });
}

/// The same for the position of its group that a consumer took up, if it got its first record there.
fn validate_stored(scene: &mut Scene<'_>, partition: &Partition, stored: (Offset, LeaderEpoch), first: Offset) {
    let (position, epoch) = stored;
    let below = position
        .0
        .checked_sub(1)
        .and_then(|below| partition.ledger.at(Offset(below)));
    let Some(below) = below.filter(|below| first == position && first > partition.deleted_below && below.epoch > epoch)
    else {
        return;
    };
    let (node, label) = (scene.name(), &partition.label);
    let shape = "a consumer resumed beyond the point where the log was truncated";
    scene.violation(Check::UndetectedTruncation, shape, &partition.notes, || {
        format!(
            "{node} began at the stored position {position} of {label}, behind a record of leader epoch {epoch}, but the log has leader epoch {} there",
            below.epoch
        )
    });
}

/// Whether the record is the next one of the stream: poll-skip and nonmonotonic-poll.
fn follow(scene: &mut Scene<'_>, partition: &Partition, stream: &mut Stream, record: &PolledRecord) {
    // Who has not said where it begins has no reason to leave anything out.
    let is_new = stream.position.is_none() && stream.resets.is_empty();
    let expected = if is_new { Some(Offset::ZERO) } else { stream.position };
    stream.position = Some(record.offset.next());
    stream.epoch = record.leader_epoch;
    stream.sought = None;
    if stream.resets.is_empty() {
        // The plain case.
        if expected == Some(record.offset) {
            return;
        }
    }

    let reset = stream
        .resets
        .iter()
        .rposition(|reset| skipped(partition, *reset, record.offset) == Some(0));
    if let Some(reset) = reset {
        stream.resets.drain(..=reset);
        return;
    }
    if expected.is_some_and(|expected| skipped(partition, expected, record.offset) == Some(0)) {
        return;
    }
    let Some(from) = expected.or(stream.resets.first().copied()) else {
        return;
    };
    let node = scene.name();
    match skipped(partition, from, record.offset) {
        None => scene.violation(Check::NonmonotonicPoll, "a consumer went backwards", &partition.notes, || {
            format!("{node} got offset {} of {} when offset {from} was next", record.offset, partition.label)
        }),
        Some(skipped) => scene.violation(Check::PollSkip, "a consumer skipped visible records", &partition.notes, || {
            format!(
                "{node} got offset {} of {} when offset {from} was next: {skipped} visible records were jumped over",
                record.offset, partition.label
            )
        }),
    }
}

/// How many visible records a step from position `from` to the record at `to` jumps over; `None` if it goes back.
fn skipped(partition: &Partition, from: Offset, to: Offset) -> Option<usize> {
    let records = &partition.ledger.records;
    let end = (to.0 as usize).min(records.len());
    match from.cmp(&to) {
        core::cmp::Ordering::Greater => None,
        core::cmp::Ordering::Equal => Some(0),
        core::cmp::Ordering::Less => {
            let between = records.get(from.0 as usize..end).unwrap_or(&[]);
            // A deposed leader serves what was lost, as it has cleaned that.
            let was_removed = |offset| {
                partition
                    .ledger
                    .versions
                    .iter()
                    .any(|lost| lost.at(Offset(offset)).is_some_and(|record| record.is_removed))
            };
            Some(
                (from.0..)
                    .zip(between)
                    .filter(|(offset, record)| record.is_due() && !was_removed(*offset))
                    .count(),
            )
        }
    }
}

/// Whether the record is or was committed where it was read. uncommitted-read.
fn compare(scene: &mut Scene<'_>, partition: &mut Partition, record: &PolledRecord) -> bool {
    let same = |committed: &&mut Committed| {
        committed.visible
            && (committed.uid, committed.fingerprint, committed.epoch)
                == (record.uid, record.fingerprint, record.leader_epoch)
    };
    if let Some(committed) = partition.ledger.at_mut(record.offset).filter(same) {
        committed.observed = true;
        return true;
    }
    // A deposed leader may still serve what was committed and then lost.
    let versions = partition.ledger.versions.iter_mut();
    if let Some(committed) = versions
        .rev()
        .find_map(|version| version.at_mut(record.offset).filter(same))
    {
        committed.observed = true;
        return true;
    }
    let node = scene.name();
    let (shape, committed) = match partition.ledger.at(record.offset) {
        Some(_) => (
            "a consumer got a record that differs from the committed one",
            "another record is committed there",
        ),
        None => (
            "a consumer got a record above the high watermark",
            "nothing is committed there",
        ),
    };
    scene.violation(Check::UncommittedRead, shape, &partition.notes, || {
        format!(
            "{node} got {} of leader epoch {} at {} offset {}, but {committed}",
            name(record.uid),
            record.leader_epoch,
            partition.label,
            record.offset
        )
    });
    false
}

/// A record's name for people.
pub(crate) fn name(uid: Option<Uid>) -> String {
    uid.map_or_else(|| "a record without a uid".to_owned(), |uid| format!("uid {}", uid.0))
}

/// A leader gave records to a consumer: all must be committed. uncommitted-read.
pub(crate) fn served(scene: &mut Scene<'_>, partition: &Partition, fact: &FetchServed) {
    let (from, to) = (fact.from, fact.to);
    let limit = fact.high_watermark.min(partition.ledger.ever_end);
    if to <= from || to <= limit {
        return;
    }
    let node = scene.name();
    scene.violation(
        Check::UncommittedRead,
        "a leader served records above the high watermark",
        &partition.notes,
        || {
            format!(
                "{node} served {} from {from} to {to}, but only offsets below {limit} are committed",
                partition.label
            )
        },
    );
}

/// A consumer that was sent to the beginning or the end goes where a leader says that this is. unexplained-reset.
fn check_answer(scene: &mut Scene<'_>, partition: &Partition, (spec, asked): (OffsetSpec, At), to: Offset) {
    let is_it = |listed: &Listed| listed.spec == spec && listed.offset == to && listed.at.step > asked.step;
    if partition.listed.iter().any(is_it) {
        return;
    }
    let (node, label) = (scene.name(), &partition.label);
    let shape = "a consumer moved to an offset that its program did not ask for";
    scene.violation(Check::UnexplainedReset, shape, &partition.notes, || {
        format!("{node} moved to {to} of {label}, but no leader has said that this is {spec:?} since its program asked for that")
    });
}

/// A leader said where a partition ends: not before what is committed, even if it does not know all of that yet
/// (KIP-207), and not behind it. end-offset-regression, uncommitted-read.
pub(crate) fn listed(scene: &mut Scene<'_>, partition: &Partition, fact: &OffsetListed) {
    let Some(slot) = partition.slot_of(scene.node) else {
        return;
    };
    let start = partition.replicas[slot].mirror.start;
    if fact.spec == OffsetSpec::Earliest && fact.offset != start {
        let node = scene.name();
        let shape = "a leader reported a wrong log start offset";
        scene.violation(Check::LogStartRegression, shape, &partition.notes, || {
            format!(
                "{node} said that {} begins at {}, but its log starts at {start}",
                partition.label, fact.offset
            )
        });
    }
    if let OffsetSpec::AtTimestamp(timestamp) = fact.spec {
        check_time(scene, partition, slot, timestamp, fact);
    }
    let (committed, ever) = (partition.ledger.end(), partition.ledger.ever_end);
    // Who does not know yet that it was deposed may know less.
    let is_newest = fact.leader_epoch == partition.newest_epoch() && !partition.is_giving_up();
    let (check, shape) = if fact.spec != OffsetSpec::Latest {
        return;
    } else if fact.offset < committed && is_newest {
        (Check::EndOffsetRegression, "the end offset of a partition decreased")
    } else if fact.offset > ever {
        (
            Check::UncommittedRead,
            "a leader reported an end offset above the high watermark",
        )
    } else {
        return;
    };
    let node = scene.name();
    scene.violation(check, shape, &partition.notes, || {
        format!(
            "{node} said that {} ends at offset {}, but it is committed up to {}",
            partition.label,
            fact.offset,
            if fact.offset > ever { ever } else { committed }
        )
    });
}

/// A leader said where the records of a time begin: at one that is not older, in the first batch that has one.
/// offsets-for-times-wrong.
fn check_time(scene: &mut Scene<'_>, partition: &Partition, slot: usize, time: Timestamp, fact: &OffsetListed) {
    let offset = fact.offset;
    if fact.timestamp < time {
        let (node, age) = (scene.name(), time.0 - fact.timestamp.0);
        let shape = "a lookup by time returned an older record";
        scene.violation(Check::OffsetsForTimes, shape, &partition.notes, || {
            format!(
                "{node} said that the first record of {} from {} on is at {offset}, which is {age} ms older",
                partition.label, time.0
            )
        });
        return;
    }
    let mirror = &partition.replicas[slot].mirror;
    let mut since = mirror.kept().iter().filter(|batch| batch.timestamp >= time);
    let is_in = |batch: Option<&Batch>| batch.is_some_and(|batch| batch.base <= offset && offset < batch.next);
    let first = since.next();
    // The log may begin behind the record that it is about.
    let is_next = first.is_some_and(|first| first.base < mirror.start) && is_in(since.next());
    // Of a compacted log the newest record of a batch may be gone.
    if partition.is_cleaned || is_in(first) || is_next {
        return;
    }
    let node = scene.name();
    let shape = "a lookup by time returned a wrong offset";
    scene.violation(Check::OffsetsForTimes, shape, &partition.notes, || {
        let first = first.map_or_else(
            || "there is none".to_owned(),
            |first| format!("it is in {}..{}", first.base, first.next),
        );
        format!(
            "{node} said that the first record of {} from {} on is at {offset}, but {first}",
            partition.label, time.0
        )
    });
}
