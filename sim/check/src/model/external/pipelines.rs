//! The inputs and outputs of the scenario's pipelines, indexed by the ids that match inputs to outputs.

use core::ops::Range;
use std::collections::{BTreeMap, BTreeSet};

use broker_core::digest::digest_of;
use broker_core::protocol::Record;
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{GroupId, Offset, ProducerId, TopicId};
use sim_events::history::{At, Listing, Uid};
use sim_scenario::scenario::{Pipeline, origin_of_ids};
use sim_schemas::Registry;

use crate::model::transactions::Status;
use crate::model::{Model, Partition};
use crate::readers::ids::{Id, value_with};
use crate::readers::matcher::{Matcher, ambiguity};

pub struct PipelineState {
    pub spec: Pipeline,
    /// The records that leaders appended, committed or not, by id.
    pub by_id: BTreeMap<Id, Records>,
    pub without_id: Records,
    /// The ids that have fewer outputs than they need.
    pub open: BTreeSet<Id>,
    /// The ids in each open transaction, by partition and producer, each with its effect on [`Records::owed`].
    undecided: SortedMap<(usize, ProducerId), Vec<(Id, i64)>>,
    /// For an aggregate: the operand of each input and dead letter, and the value of each result.
    pub values: BTreeMap<Uid, Id>,
    /// For an aggregate: the value in each row of the sink.
    pub row_values: Vec<Id>,
    pub last_output: Option<At>,
    /// When the sink last differed from its previous reading.
    pub last_change: Option<At>,
    /// The later of `last_output` and `last_change` when the programs were asked to stop.
    pub last_before_stop: Option<At>,
    /// When the source was read, or the error from reading it. `None` before the first attempt.
    pub source: Option<Result<At, String>>,
    /// When the sink was read, or the error from reading it. `None` before the first attempt.
    pub sink: Option<Result<At, String>>,
    /// The time and reason of each later sink reading that was ignored, because it failed or lacked rows seen earlier.
    pub ignored_readings: Vec<(At, String)>,
    /// The rows that have disappeared from the sink, as of the latest usable reading.
    pub shortfall: Option<Shortfall>,
    /// The request behind each source row, if the source is a load of `[[requests]]`.
    pub requests: Vec<ListedRequest>,
    /// The reason why the results of searching records for ids are unreliable, if they are.
    pub ambiguity: Option<String>,
    /// The index of the pipeline whose inputs define this pipeline's ids.
    origin: usize,
    /// Events queued until the source has been read, because the source defines the ids to search for.
    deferred: Option<Vec<Deferred>>,
}

/// A row of a source or a sink.
#[derive(Default)]
pub struct Row {
    /// The row's id or, if `is_searched`, the texts to search for ids.
    pub parts: Vec<Id>,
    pub is_searched: bool,
    /// The result of an aggregate.
    pub value: Option<Id>,
    pub request: Option<ListedRequest>,
}

/// A request sent by the load that serves as a pipeline's source.
pub struct ListedRequest {
    pub is_accepted: bool,
    /// A description of the request's outcome.
    pub note: String,
    /// From the request's scheduled time to its end.
    pub period: Range<At>,
}

/// A sink reading that lacks the rows of some inputs that had rows before.
pub struct Shortfall {
    pub at: At,
    /// The time of the last complete reading.
    pub since: At,
    /// The ids whose rows are missing. Never empty.
    pub ids: Vec<Id>,
    /// Whether the reading has no row for any input.
    pub is_empty: bool,
}

/// A queued call to [`PipelineState::output_sent`], [`PipelineState::appended`] or [`PipelineState::ended`].
enum Deferred {
    Sent(String, Uid, Record),
    Appended(At, String, (usize, Option<ProducerId>), Uid, Record),
    Ended((usize, ProducerId), bool),
}

#[derive(Default)]
pub struct Records {
    pub inputs: Vec<AppendedRecord>,
    pub outputs: Vec<AppendedRecord>,
    /// Every output that was sent, whether or not it was appended.
    pub sent: Vec<Uid>,
    /// The 1-based numbers of the source rows with this id.
    pub accepted: Vec<usize>,
    /// The 1-based numbers of the sink rows with this id.
    pub rows: Vec<usize>,
    /// The number of inputs minus outputs. Transactional records count only after their COMMIT marker.
    owed: i64,
}

impl Records {
    pub fn has_input(&self) -> bool {
        !self.inputs.is_empty() || !self.accepted.is_empty()
    }
}

#[derive(Clone, Copy)]
pub struct AppendedRecord {
    pub uid: Uid,
    /// An index into `Model::partitions`.
    pub partition: usize,
    pub offset: Offset,
    pub at: At,
    /// A hash of the record's key.
    pub key: Option<u64>,
    /// Whether this is an input that the pipeline's filter drops, or an output that is a dead letter.
    pub is_discarded: bool,
}

impl AppendedRecord {
    /// The record's transaction status, or `None` if it is not in the committed log.
    pub(crate) fn status(&self, model: &Model) -> Option<Status> {
        let record = model.partitions[self.partition].committed_log.at(self.offset)?;
        (record.uid == Some(self.uid)).then_some(record.status)
    }

    /// Whether the record is visible to a `read_committed` consumer.
    pub(crate) fn is_committed(&self, model: &Model) -> bool {
        self.status(model).is_some_and(Status::is_effective)
    }
}

impl PipelineState {
    pub(super) fn new(all: &[Pipeline], index: usize) -> PipelineState {
        let spec = &all[index];
        let origin = origin_of_ids(all, index).unwrap_or(index);
        let searches = spec.matches.is_search() || spec.result_match().is_search();
        PipelineState {
            spec: spec.clone(),
            by_id: BTreeMap::new(),
            without_id: Records::default(),
            open: BTreeSet::new(),
            undecided: SortedMap::new(),
            values: BTreeMap::new(),
            row_values: Vec::new(),
            last_output: None,
            last_change: None,
            last_before_stop: None,
            source: None,
            sink: None,
            ignored_readings: Vec::new(),
            shortfall: None,
            requests: Vec::new(),
            ambiguity: None,
            origin,
            deferred: (searches && all[origin].source.is_some()).then(Vec::new),
        }
    }

    pub fn merges(&self) -> bool {
        self.spec.merges == Some(true)
    }

    pub fn has(&self, topic: &str) -> bool {
        self.spec.input == topic || self.writes(topic)
    }

    pub(super) fn writes(&self, topic: &str) -> bool {
        self.spec.outputs.iter().any(|output| output == topic) || self.is_dead_letter(topic)
    }

    fn is_dead_letter(&self, topic: &str) -> bool {
        self.spec.dead_letters.iter().any(|dead| dead == topic)
    }

    /// The ids of a record, or `None` if the pipeline ignores it. There can be several only if its text is searched for
    /// ids.
    fn ids_in(&mut self, matcher: &Matcher, topic: &str, record: &Record) -> Option<Vec<Id>> {
        let spec = &self.spec;
        let as_input = || matcher.ids(self.origin, &spec.matches, record);
        let as_result = || matcher.ids(self.origin, spec.result_match(), record);
        let is_input = spec.input == topic;
        let ids = if is_input {
            matcher.accepts(spec.only_inputs.as_ref(), record).then(as_input)?
        } else if self.is_dead_letter(topic) {
            // A dead letter is usually a copy of its input.
            Some(as_input()).filter(|ids| !ids.is_empty()).unwrap_or_else(as_result)
        } else {
            matcher.accepts(spec.only_outputs.as_ref(), record).then(as_result)?
        };
        self.ambiguity = self.ambiguity.take().or_else(|| ambiguity(&ids));
        (is_input || !ids.is_empty() || !spec.is_shared()).then_some(ids)
    }

    fn note_value(&mut self, registry: &Registry, topic: &str, uid: Uid, record: &Record) {
        let Some(aggregate) = &self.spec.aggregate else { return };
        let is_result = self.spec.input != topic && !self.is_dead_letter(topic);
        let value = match &aggregate.operand {
            _ if is_result => value_with(registry, &aggregate.result, record),
            Some(operand) => value_with(registry, operand, record),
            // A count is a sum of ones.
            None => Some(Id::from(*b"1")),
        };
        self.values.extend(value.map(|value| (uid, value)));
    }

    /// Records the rows of one reading of the source or the sink.
    pub(crate) fn listed(&mut self, matcher: &mut Matcher, at: At, listing: &Listing, table: Result<Vec<Row>, String>) {
        let read = table.as_ref().map(|_| at).map_err(Clone::clone);
        let mut rows: BTreeMap<Id, Vec<usize>> = BTreeMap::new();
        let mut values = Vec::new();
        for (row, number) in table.into_iter().flatten().zip(1..) {
            let ids = if row.is_searched {
                matcher.search(self.origin, &row.parts)
            } else {
                row.parts
            };
            self.ambiguity = self.ambiguity.take().or_else(|| ambiguity(&ids));
            for id in ids {
                rows.entry(id).or_default().push(number);
            }
            values.extend(row.value);
            self.requests.extend(row.request);
        }
        if listing.is_source {
            self.source = Some(read);
            for (id, numbers) in rows {
                matcher.learn(self.origin, &id);
                let owed = self.owed_rows(&numbers).filter(|is_owed| *is_owed).count();
                self.count(id.clone(), owed as i64);
                self.by_id.entry(id).or_default().accepted = numbers;
            }
            return;
        }
        if self.spec.is_shared() {
            rows.retain(|id, _| self.by_id.get(id).is_some_and(Records::has_input));
        }
        let has_all = |(id, records): (&Id, &Records)| records.rows.len() <= rows.get(id).map_or(0, Vec::len);
        match (&self.sink, read) {
            (Some(_), Err(why)) => self.ignored_readings.push((at, why)),
            (Some(Err(_)), _) => self
                .ignored_readings
                .push((at, "followed one that had failed".to_owned())),
            (Some(Ok(since)), _) if !self.by_id.iter().all(has_all) => self.sink_shrank(*since, at, rows),
            (_, read) => {
                let known: usize = self.by_id.values().map(|records| records.rows.len()).sum();
                if self.sink.is_some() && (known < rows.values().map(Vec::len).sum() || self.row_values != values) {
                    self.last_change = Some(at);
                }
                self.sink = Some(read);
                self.shortfall = None;
                self.row_values = values;
                for (id, numbers) in rows {
                    self.by_id.entry(id).or_default().rows = numbers;
                }
            }
        }
    }

    /// Handles a sink reading that lacks earlier rows: records the shortfall and adds any new rows, keeping the earlier
    /// ones.
    fn sink_shrank(&mut self, since: At, at: At, rows: BTreeMap<Id, Vec<usize>>) {
        self.ignored_readings
            .push((at, "lacked rows of an earlier one".to_owned()));
        let last_row = self
            .by_id
            .values()
            .flat_map(|records| &records.rows)
            .max()
            .copied()
            .unwrap_or_default();
        let merges = self.merges();
        let mut shortfall = Shortfall {
            at,
            since,
            ids: Vec::new(),
            is_empty: true,
        };
        for (id, records) in self.by_id.iter_mut().filter(|(_, records)| records.has_input()) {
            shortfall.is_empty &= !rows.contains_key(id);
            let numbers = rows.get(id).map_or(&[][..], Vec::as_slice);
            // Rows may legitimately disappear if they were duplicates, or if a later input with the same id deleted
            // them.
            let owed = if merges { 1 } else { records.inputs.len().max(1) };
            if numbers.len() < records.rows.len().min(owed)
                && records.inputs.iter().skip(1).all(|input| input.at < since)
            {
                shortfall.ids.push(id.clone());
            } else if numbers.len() > records.rows.len() && self.spec.aggregate.is_none() {
                let new = &numbers[records.rows.len()..];
                records.rows.extend(new.iter().map(|number| last_row + number));
                self.last_change = Some(at);
            }
        }
        // An empty reading may only mean that a server has stopped, so it must not hide an earlier loss.
        if !shortfall.is_empty || self.shortfall.is_none() {
            self.shortfall = (!shortfall.ids.is_empty()).then_some(shortfall);
        }
    }

    /// For each of the source rows `numbers`, which share an id, whether it needs an output. A source command may list
    /// a retried request twice, so only its first row does. A `[[requests]]` load never retries, so each row can count.
    pub fn owed_rows(&self, numbers: &[usize]) -> impl Iterator<Item = bool> {
        let owes_each = !self.requests.is_empty() && !self.merges();
        let mut is_first = true;
        numbers.iter().map(move |number| {
            let is_accepted = self.requests.get(number - 1).is_none_or(|request| request.is_accepted);
            is_accepted && (owes_each || core::mem::take(&mut is_first))
        })
    }

    /// Replays the deferred events, if they were waiting for the source of pipeline `index`.
    pub(super) fn source_was_read(&mut self, matcher: &mut Matcher, index: usize) {
        for event in self.deferred.take_if(|_| self.origin == index).into_iter().flatten() {
            match event {
                Deferred::Sent(topic, uid, record) => self.output_sent(matcher, &topic, uid, &record),
                Deferred::Appended(at, topic, span, uid, record) => {
                    self.appended(matcher, at, &topic, span, uid, &record)
                }
                Deferred::Ended(span, is_committed) => self.ended(span, is_committed),
            }
        }
    }

    pub(super) fn reads(&self, model: &Model, partition: &Partition) -> bool {
        partition
            .topic
            .is_some_and(|topic| model.topics[topic].name == self.spec.input)
    }

    pub(crate) fn output_sent(&mut self, matcher: &Matcher, topic: &str, uid: Uid, record: &Record) {
        if let Some(deferred) = &mut self.deferred {
            return deferred.push(Deferred::Sent(topic.to_owned(), uid, record.clone()));
        }
        self.note_value(&matcher.registry, topic, uid, record);
        for id in self.ids_in(matcher, topic, record).into_iter().flatten() {
            self.by_id.entry(id).or_default().sent.push(uid);
        }
    }

    /// Records an appended input or output. `producer` is set only for a transactional record.
    pub(crate) fn appended(
        &mut self,
        matcher: &mut Matcher,
        at: At,
        topic: &str,
        (partition, producer): (usize, Option<ProducerId>),
        uid: Uid,
        record: &Record,
    ) {
        let is_input = self.spec.input == topic;
        if let Some(deferred) = &mut self.deferred {
            self.last_output = self.last_output.max((!is_input).then_some(at));
            return deferred.push(Deferred::Appended(
                at,
                topic.to_owned(),
                (partition, producer),
                uid,
                record.clone(),
            ));
        }
        let Some(ids) = self.ids_in(matcher, topic, record) else {
            return;
        };
        let is_discarded = if is_input {
            self.note_value(&matcher.registry, topic, uid, record);
            !matcher.accepts(self.spec.filter.as_ref(), record)
        } else {
            self.last_output = Some(at);
            self.is_dead_letter(topic)
        };
        let traced = AppendedRecord {
            uid,
            partition,
            offset: record.offset,
            at,
            key: record.key.as_ref().map(digest_of),
            is_discarded,
        };
        if ids.is_empty() {
            self.add(None, is_input, traced, producer);
        }
        for id in ids {
            if is_input {
                matcher.learn(self.origin, &id);
            }
            self.add(Some(id), is_input, traced, producer);
        }
    }

    fn add(&mut self, id: Option<Id>, is_input: bool, record: AppendedRecord, producer: Option<ProducerId>) {
        let matched = match &id {
            Some(id) => self.by_id.entry(id.clone()).or_default(),
            None => &mut self.without_id,
        };
        if is_input {
            matched.inputs.push(record);
        } else {
            matched.outputs.push(record);
        }
        let Some(id) = id.filter(|_| !(is_input && record.is_discarded)) else {
            return;
        };
        let owed = if is_input { 1 } else { -1 };
        match producer {
            Some(producer) => self
                .undecided
                .entry((record.partition, producer))
                .or_default()
                .push((id, owed)),
            None => self.count(id, owed),
        }
    }

    /// Handles a transaction marker that a leader appended. `span` is the partition's index and the producer.
    pub(super) fn ended(&mut self, span: (usize, ProducerId), is_committed: bool) {
        if let Some(deferred) = &mut self.deferred {
            return deferred.push(Deferred::Ended(span, is_committed));
        }
        for (id, owed) in self
            .undecided
            .remove(&span)
            .into_iter()
            .flatten()
            .filter(|_| is_committed)
        {
            self.count(id, owed);
        }
    }

    fn count(&mut self, id: Id, owed: i64) {
        let merges = self.merges() || self.spec.aggregate.is_some();
        let matched = self.by_id.entry(id.clone()).or_default();
        matched.owed += owed;
        match matched.owed > 0 && (!merges || matched.outputs.is_empty()) {
            true => self.open.insert(id),
            false => self.open.remove(&id),
        };
    }

    pub(crate) fn input_partitions<'a>(&'a self, model: &'a Model) -> impl Iterator<Item = &'a Partition> {
        model
            .partitions_of(&self.spec.input)
            .filter(|partition| partition.deleted.is_none())
    }

    /// The new input partitions that have records, and that the service has not found yet.
    pub(crate) fn undiscovered<'a>(&'a self, model: &'a Model) -> impl Iterator<Item = &'a Partition> {
        self.input_partitions(model)
            .filter(|partition| partition.committed_log.end() > Offset::ZERO && model.is_undiscovered(partition))
    }

    /// The groups that consume the input: the one that the scenario names, or else those of the programs that commit
    /// offsets in the input topic or read it as a share group. Groups that are no longer active count only if there are
    /// no others.
    pub(crate) fn groups<'a>(&self, model: &'a Model) -> SortedSet<&'a GroupId> {
        let is_input = |id| {
            model
                .find(id)
                .is_some_and(|partition| partition.deleted.is_none() && self.reads(model, partition))
        };
        let committed = model
            .external
            .reads
            .committed
            .keys()
            .filter(|(_, partition)| is_input(*partition));
        let sharing = model
            .shares
            .groups
            .iter()
            .filter(|(_, group)| group.topics().contains(&*self.spec.input));
        let groups = committed
            .map(|(group, _)| group)
            .chain(sharing.map(|(id, _)| id))
            .filter(|group| match &self.spec.group {
                Some(name) => *group.0 == **name,
                None => {
                    let mut users = model.external.claims.users(group);
                    users.any(|node| model.contract.is_under_test(node)) && !self.is_bystander(model, group)
                }
            });
        let (claims, _) = model.active_and_paused_claims();
        let (active, former): (SortedSet<_>, _) = groups.partition(|group| {
            model.shares.groups.contains_key(*group) || claims.iter().any(|claim| claim.group == **group)
        });
        if active.is_empty() { former } else { active }
    }

    /// Whether a group reads the input but plays no part in the pipeline, so that its commits say nothing about the
    /// outputs. That is the case if the outputs come from a program that has no group and reads nothing that the
    /// group's members write.
    pub(crate) fn is_bystander(&self, model: &Model, group: &GroupId) -> bool {
        let (claims, reads) = (&model.external.claims, &model.external.reads);
        let is_output = |topic: &TopicId| model.topic_name(*topic).is_some_and(|name| self.writes(name));
        let reads_input = |node| {
            let mut inputs = self.input_partitions(model);
            inputs.any(|partition| reads.cursors.contains_key(&(node, partition.id)))
        };
        let feeds = |service| {
            claims.writers.iter().any(|(topic, writers)| {
                let mut cursors = reads.cursors.keys();
                claims.users(group).any(|user| writers.contains(&user))
                    && (is_output(topic) || cursors.any(|(node, read)| *node == service && read.topic == *topic))
            })
        };
        let outputs = claims.writers.iter().filter(|(topic, _)| is_output(topic));
        outputs.flat_map(|(_, writers)| writers.iter().copied()).any(|writer| {
            let has_group = claims.group_peers(writer).next().is_some();
            !has_group && model.contract.is_under_test(writer) && reads_input(writer) && !feeds(writer)
        })
    }

    /// The other topics that consuming programs write to and that an input may pass through, such as retry and
    /// repartition topics.
    fn relays<'a>(&'a self, model: &'a Model) -> impl Iterator<Item = TopicId> {
        let consumes = |writer| {
            let mut readers = model.external.reads.cursors.keys();
            model.contract.is_under_test(writer)
                && readers.any(|(reader, _)| model.groups.workers.is_one_program(*reader, writer))
        };
        let written = model
            .external
            .claims
            .writers
            .iter()
            .filter(move |(_, writers)| writers.iter().copied().any(consumes));
        let topics = written.map(|(topic, _)| *topic);
        topics.filter(|topic| model.topic_name(*topic).is_some_and(|name| !self.has(name)))
    }

    /// Describes a group's lag in one of the `relays`, if there is any.
    pub(crate) fn busy_relay(&self, model: &Model) -> Option<String> {
        let (relays, (claims, _)) = (Vec::from_iter(self.relays(model)), model.active_and_paused_claims());
        let mut claims = claims
            .into_iter()
            .filter(|claim| relays.contains(&claim.partition.topic));
        claims.find_map(|claim| claim.lag(model).filter(|_| model.contract.is_under_test(claim.node)))
    }

    /// Whether an input may still be in one of the `relays`: a group is lagging there, or none has started consuming it
    /// yet.
    pub(crate) fn may_relay(&self, model: &Model) -> bool {
        let (claims, _) = model.active_and_paused_claims();
        let is_unclaimed = |topic| !claims.iter().any(|claim| claim.partition.topic == topic);
        self.relays(model).any(is_unclaimed) || self.busy_relay(model).is_some()
    }
}
