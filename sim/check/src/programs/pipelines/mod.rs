//! The scenario's `[[pipelines]]`, whose inputs and outputs are matched by their content.

mod aggregates;
mod assumptions;
mod backlogs;
mod deviations;
mod explanations;
mod invented;
pub(crate) mod late;
mod needless;
mod order;
mod overdue;
mod removed;
mod repeated;
mod scattered;
mod setbacks;
mod sightings;
mod vanished;
mod whereabouts;

use core::cell::{Cell, OnceCell};
use std::collections::{BTreeMap, BTreeSet};

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{GroupId, Offset};
use reports::checked::Counts;
use reports::numbers::counted;
use sim_events::checks::Clause;
use sim_events::history::{At, SimTime, Uid};
use sim_events::words;
use sim_scenario::scenario::{Guarantee, Match};

use crate::Finish;
use crate::programs::{
    Call, Comparison, Duty, Evidence, FailedStep, Fate, Id, Line, ListedRequest, Log, Matched, Observed, Pipelined,
    Records, Reporter, Ruling, Service, Share, ShareEnding, Subject, Traced, is_text, names,
};
use assumptions::Endings;
use whereabouts::Whereabouts;

/// Reports missing-output, duplicate-output, invented-output, output-order, vanished-row, wrong-aggregate, and
/// aborted-read for an input.
pub(crate) fn check(model: &Observed<'_>, reporter: &mut Reporter<'_>, end: &Finish<'_>) -> Comparison {
    let mut checker = Checker::default();
    checker.note_unsearched(model);
    let mut all = Vec::new();
    for (index, pipeline) in model.pipelines.iter().enumerate() {
        reporter.set_pipeline(Some(index));
        let mut counts = checker.check_pipeline(reporter, model, pipeline, end);
        let without_id = pipeline.without_id.inputs.iter().filter(|input| !input.is_discarded);
        counts.without_id = without_id.filter(|input| model.is_committed(input)).count() as u64;
        all.push(counts);
    }
    reporter.set_pipeline(None);
    Comparison {
        counts: all,
        unchecked: checker.unchecked,
        warnings: checker.warnings,
        undecided: checker.undecided,
    }
}

/// Collects the remarks of a [`Comparison`].
#[derive(Default)]
struct Checker {
    unchecked: Vec<String>,
    warnings: Vec<String>,
    undecided: Option<String>,
}

impl Checker {
    fn check_pipeline(
        &mut self,
        reporter: &mut Reporter<'_>,
        model: &Observed<'_>,
        pipeline: &Pipelined,
        end: &Finish<'_>,
    ) -> Counts {
        let spec = &pipeline.spec;
        let mut service = Pipeline::new(model, pipeline);
        let vanished = self.check_readings(reporter, &service);
        self.warnings.extend(model.undiscovered(pipeline).map(|partition| {
            format!(
                "the service has not looked for the new partition {} yet; some clients take 20 \
                 minutes, so raise `settle`",
                partition.label
            )
        }));
        if let Some(aggregate) = &spec.aggregate {
            return self.check_aggregate(reporter, &service, aggregate, end);
        }
        let unread = unread(pipeline).or_else(|| invented::misread_sink(pipeline));
        let mut tally = service.tally();
        if tally.missing > 0 && unread.is_none() {
            service.whereabouts = whereabouts::find(&service);
            tally = service.tally();
        }
        tally.counts.matched = tally.counts.matched.saturating_sub(vanished.ids);
        tally.counts.assumed += vanished.assumed;
        self.note_side_exits(&service);

        let doubt = if let Some(limit) = &end.cut_off {
            Some(format!("the trial was cut off: {limit}"))
        } else if unread.is_some() {
            unread.clone()
        } else {
            service.doubt(&tally)
        };
        // Ids that were found by chance would also make up duplicates.
        if pipeline.ambiguity.is_none() {
            service.judge_inputs(reporter, doubt.as_deref());
        }
        if unread.is_none() {
            invented::check(reporter, &service);
            order::check(reporter, &service);
            scattered::check(reporter, &service);
            if spec.guarantee == Guarantee::AtLeastOnce
                && let Some(setbacks) = setbacks::Setbacks::of(&service)
            {
                needless::check(reporter, &service, &setbacks);
                overdue::check(reporter, &service, &setbacks);
            }
        }

        self.note_unchecked(&service, &tally, unread.as_deref());
        if let Some(why) = service.why_undecided(&tally, doubt, unread.is_some()) {
            self.undecided
                .get_or_insert(format!("the pipeline from {} {why}", spec.origin()));
        }
        if unread.is_none() {
            tally.counts
        } else {
            Counts::default()
        }
    }

    /// Lists the records that could not be compared.
    fn note_unchecked(&mut self, service: &Pipeline<'_>, tally: &Tally, unread: Option<&str>) {
        let pipeline = service.pipeline;
        let spec = &pipeline.spec;
        let input = spec.origin();
        let matches = spec.result_match();
        let without_id = format!("with nothing to match by `{matches}`");
        // An output cannot be said to lack an input while the inputs are unknown.
        let are_inputs_known = spec.source.is_none() || read_at(&pipeline.source).is_some();
        let stray = match unread {
            Some(why) if !are_inputs_known => format!("that could not be compared: {why}"),
            _ => "without a matching input".to_owned(),
        };
        if tally.unconsumed() > 0 {
            let inputs = counted(tally.unconsumed() as u64, "input");
            self.warnings.push(format!(
                "the pipeline from {input} had {inputs} that had not been consumed when the run ended; let it run longer"
            ));
        }
        let notes = [
            (service.count_stored(&pipeline.without_id.inputs), "input", &without_id),
            (tally.unreadable, "output", &without_id),
            (tally.strays, "output", &stray),
        ];
        for (count, noun, why) in notes.into_iter().filter(|(count, ..)| *count > 0) {
            let records = counted(count as u64, noun);
            self.unchecked
                .push(format!("in the pipeline from {input}, {records} {why}"));
        }
    }
}

impl<'a> Pipeline<'a> {
    /// Each id with its inputs and outputs. A shared output also holds ids of other pipelines, which are skipped.
    fn all_matched(&self) -> impl Iterator<Item = (&'a [u8], Matched<Pipeline<'a>>)> {
        self.pipeline
            .by_id
            .iter()
            .filter(|(_, records)| records.has_input() || !self.pipeline.spec.is_shared())
            .map(|(id, records)| (&id[..], self.matched(id, records)))
    }

    fn tally(&self) -> Tally {
        let mut tally = Tally {
            unreadable: self.count_stored(&self.pipeline.without_id.outputs),
            ..Tally::default()
        };
        for (id, matched) in self.all_matched() {
            if self.has_ended_elsewhere(id) {
                let due = matched
                    .with_duty(Duty::Owed)
                    .chain(matched.with_duty(Duty::Pending))
                    .count() as u64;
                tally.counts.total += due;
                tally.counts.dead_letters += due;
                if self.endings.is_assumed() {
                    tally.counts.assumed += due;
                }
                if matches!(self.whereabouts[id], Whereabouts::Declined(_)) {
                    tally.counts.declined += due;
                }
            } else {
                tally.add(id, &matched);
            }
            // An earlier result of its id cannot stand for an input that the service never got to.
            if self.pipeline.merges() && matched.count(&Fate::Stored) > 0 {
                let pending = matched.inputs.iter().filter(|(_, duty)| *duty == Duty::Pending);
                let unreached = pending
                    .filter_map(|(input, _)| input.record)
                    .filter(|record| !self.has_got_past(*record));
                tally.unreached += unreached.count();
            }
        }
        tally
    }

    fn has_ended_elsewhere(&self, id: &[u8]) -> bool {
        matches!(
            self.whereabouts.get(id),
            Some(Whereabouts::DeadLetter(_) | Whereabouts::Declined(_))
        )
    }

    fn input_partitions(&self) -> impl Iterator<Item = Log<'a>> {
        self.model
            .logs_of(&self.pipeline.spec.input)
            .filter(|log| !log.is_deleted)
    }

    fn sink_name(&self) -> String {
        let mut pipelines = self.model.pipelines.iter();
        let index = pipelines.position(|pipeline| core::ptr::eq(pipeline, self.pipeline));
        index
            .and_then(|index| names::sink(&self.model.contract.pipelines, index))
            .unwrap_or_default()
    }

    fn count_stored(&self, records: &[Traced]) -> usize {
        records.iter().filter(|record| self.model.is_committed(record)).count()
    }

    /// Why an input without an output may still have one, although the source and the sink were read.
    fn doubt(&self, tally: &Tally) -> Option<String> {
        let matches = self.pipeline.spec.result_match();
        let unmatched = tally.unreadable + tally.strays;
        if self.is_sink_outdated() {
            Some("after more inputs had arrived, its sink failed or lacked rows that it had before".to_owned())
        } else if tally.missing <= tally.unreadable || tally.outputs == 0 && unmatched > 0 {
            let outputs = counted(unmatched as u64, "output");
            Some(format!(
                "{outputs} could not be matched by `{matches}`; match by a header, or by a key in plain text"
            ))
        } else {
            let relay = self.model.busy_relay(self.pipeline).or_else(|| self.interruption());
            relay.map(|lag| format!("{lag}, so outputs may still follow; raise `settle`"))
        }
    }

    fn judge_inputs(&self, reporter: &mut Reporter<'_>, doubt: Option<&str>) {
        // Too few outputs are unreadable to explain all that is missing. Each goes to an input that was in progress
        // then.
        let mut spare: Vec<At> = self
            .pipeline
            .without_id
            .outputs
            .iter()
            .filter(|output| self.model.is_committed(output))
            .map(|output| output.at)
            .collect();
        let tracer = core::cell::LazyCell::new(|| deviations::Tracer::new(self));
        for (id, mut matched) in self.all_matched() {
            if self.has_ended_elsewhere(id) {
                if !self.endings.is_assumed() {
                    continue;
                }
                for (_, duty) in &mut matched.inputs {
                    if matches!(duty, Duty::Owed | Duty::Pending) {
                        *duty = Duty::Excused(Clause::Assumed);
                    }
                }
            }
            self.put_unanswered_last(&mut matched);
            let mut doubt = doubt;
            if let (None, [(input, Duty::Owed)], []) = (doubt, &matched.inputs[..], &matched.outputs[..])
                && let Some(index) = spare.iter().rposition(|at| (input.at..=matched.at).contains(at))
            {
                spare.remove(index);
                doubt = Some("an output with nothing to match by may be its own");
            }
            let trace = |input: &Input<'a>| {
                let deviation = tracer.trace(input, &matched);
                self.last_step.set(Some(deviation.step.clone()));
                Some(deviation)
            };
            reporter.compare(self, self.pipeline.spec.guarantee, &matched, doubt, &trace);
        }
    }

    /// Why the trial neither confirms nor refutes the pipeline, as the end of a sentence about it.
    fn why_undecided(&self, tally: &Tally, doubt: Option<String>, is_unread: bool) -> Option<String> {
        let pipeline = self.pipeline;
        let spec = &pipeline.spec;
        let matches = spec.result_match();
        let is_dead_letter = |output: &Traced| output.is_discarded;
        let mut results = pipeline
            .by_id
            .values()
            .filter(|records| !records.outputs.is_empty() || !records.rows.is_empty());
        let has_only_dead_letters =
            results.all(|records| records.rows.is_empty() && records.outputs.iter().all(is_dead_letter));
        let why = match doubt {
            Some(doubt) if tally.missing > 0 || is_unread => format!("could not be judged: {doubt}"),
            _ if tally.outputs == 0 && tally.counts.dead_letters > 0 => {
                "was not tested: every input was declined or became a dead letter".to_owned()
            }
            _ if tally.owed + tally.outputs == 0 => "was not tested: no input was matched and consumed".to_owned(),
            _ if tally.outputs == 0 && spec.guarantee == Guarantee::AtMostOnce => {
                format!("was not tested: no output matches an input by `{matches}`")
            }
            _ if tally.outputs > 0 && has_only_dead_letters => {
                "was not tested: every output is a dead letter".to_owned()
            }
            _ if tally.unconsumed() > 0 => format!(
                "had work left: the run ended with {} not consumed; keep the service running, or `stop` the producers earlier",
                counted(tally.unconsumed() as u64, "input")
            ),
            _ => return None,
        };
        Some(why)
    }
}

/// Why the source, the sink or a search gave no ids.
fn unread(pipeline: &Pipelined) -> Option<String> {
    let listings = [
        ("source", &pipeline.spec.source, &pipeline.source),
        ("sink", &pipeline.spec.sink, &pipeline.sink),
    ];
    listings
        .into_iter()
        .find_map(|(role, command, read)| match (command, read) {
            (None, _) | (_, Some(Ok(_))) => None,
            (_, Some(Err(why))) => Some(format!("its {role} {why}")),
            (_, None) => Some(format!("its {role} was not read, because the programs never caught up")),
        })
        .or_else(|| pipeline.ambiguity.clone())
}

/// Counts over all ids of a pipeline.
#[derive(Default)]
struct Tally {
    counts: Counts,
    owed: usize,
    /// Owed inputs without an output or an allowed loss.
    missing: usize,
    /// Inputs without an output that the service has not passed.
    pending: usize,
    /// With `merges`, inputs that the service never got to, although their id has an output.
    unreached: usize,
    /// Stored outputs that match an input.
    outputs: usize,
    /// Stored outputs that may belong to any input.
    unreadable: usize,
    /// Stored outputs with a readable id that no input has.
    strays: usize,
}

impl Tally {
    fn unconsumed(&self) -> usize {
        self.pending.max(self.unreached)
    }

    fn add(&mut self, id: &[u8], matched: &Matched<Pipeline<'_>>) {
        let stored = matched.count(&Fate::Stored);
        *match (matched.inputs.is_empty(), is_text(id)) {
            (false, _) => &mut self.outputs,
            (true, true) => &mut self.strays,
            (true, false) => &mut self.unreadable,
        } += stored;
        let [owed, pending] = [Duty::Owed, Duty::Pending].map(|duty| matched.with_duty(duty).count());
        let answered = stored + matched.allowed_losses().count();
        let missing = owed.saturating_sub(answered + matched.count(&Fate::Open));
        self.owed += owed;
        self.missing += missing;
        self.pending += (owed + pending).saturating_sub(answered + missing);

        let is_due = |duty: Duty| !matches!(duty, Duty::Optional | Duty::Aborted);
        let due = matched.inputs.iter().filter(|(_, duty)| is_due(*duty)).count();
        let outputs = matched.outputs.iter().filter(|(_, fate)| *fate == Fate::Stored);
        let results = outputs.filter(|(output, _)| output.appended.is_none_or(|record| !record.is_discarded));
        let reached = results.count().min(due);
        self.counts.total += due as u64;
        self.counts.matched += reached as u64;
        self.counts.repeated += u64::from(!matched.inputs.is_empty() && stored > matched.inputs.len());
        self.counts.dead_letters += (stored.min(due) - reached) as u64;
    }
}

struct Pipeline<'a> {
    model: &'a Observed<'a>,
    pipeline: &'a Pipelined,
    groups: SortedSet<&'a GroupId>,
    endings: Endings<'a>,
    /// In each input partition the last record that has an output, and when that was appended.
    answered: SortedMap<usize, (Offset, At)>,
    /// When the service was asked to stop, if it had long done nothing by then.
    idle_stop: Option<At>,
    /// The step of the input that was traced last, for the first sentence of its finding.
    last_step: Cell<Option<FailedStep>>,
    /// Remembers [`Pipeline::wipe`].
    wipe: OnceCell<Option<Call>>,
    /// When the service passed the first input that still has its row.
    first_survivor: OnceCell<Option<SimTime>>,
    /// When it passed any input for the first time.
    first_passed: OnceCell<Option<SimTime>>,
    /// Of the ids without an output. It is filled only at the end of the trial.
    whereabouts: BTreeMap<Id, Whereabouts>,
}

struct Input<'a> {
    id: &'a [u8],
    /// When it was appended, or when the source was read.
    at: At,
    /// `None` for a row of the source.
    record: Option<Traced>,
    request: Option<&'a ListedRequest>,
    passed: Option<(At, Passed<'a>)>,
}

/// How a service moved past an input for good.
#[derive(Clone, Copy)]
enum Passed<'a> {
    Commit(&'a GroupId, Offset),
    /// An operator reset its group to this offset.
    Operator(Offset),
    /// Its share group will not receive the input again.
    Finished(Share<'a>, ShareEnding),
    /// It never commits, and a later input has its output.
    LaterOutput,
    /// It never commits, had received the input, and was idle for long before it was stopped.
    Idle,
    /// It had no valid position, and started at this offset.
    Reset(Offset, Clause),
    /// It was already subscribed when the input arrived, but had committed nothing, and went on at this end offset.
    SkippedToEnd(Offset),
    /// The same after its position was deleted, although the input was not.
    ExpiredToEnd(Offset),
}

struct Output {
    /// `None` for a row of the sink.
    uid: Option<Uid>,
    /// When it was appended, or else sent, or when the sink was read.
    at: At,
    appended: Option<Traced>,
}

impl<'a> Pipeline<'a> {
    fn new(model: &'a Observed<'a>, pipeline: &'a Pipelined) -> Pipeline<'a> {
        let mut answered: SortedMap<usize, (Offset, At)> = SortedMap::new();
        for records in pipeline.by_id.values() {
            let is_effective = |output: &&Traced| model.stored(**output).is_none_or(|stored| stored.is_effective);
            let row = records.rows.first().and(read_at(&pipeline.sink));
            let output = records
                .outputs
                .iter()
                .find(is_effective)
                .map(|output| output.at)
                .or(row);
            if let ([input], Some(at)) = (&records.inputs[..], output) {
                let last = answered.entry(input.partition).or_default();
                *last = (input.offset, at).max(*last);
            }
        }
        let groups = model.groups_of(pipeline);
        Pipeline {
            model,
            pipeline,
            groups,
            endings: Endings::of(&pipeline.spec),
            answered,
            idle_stop: late::idle_stop(model, pipeline),
            last_step: Cell::new(None),
            wipe: OnceCell::new(),
            first_survivor: OnceCell::new(),
            first_passed: OnceCell::new(),
            whereabouts: BTreeMap::new(),
        }
    }

    /// When the sink was last read. An ignored reading counts too, unless the programs had been asked to stop.
    fn last_reading(&self) -> Option<At> {
        let stop = self.model.handling.stopping;
        let mut ignored = self.pipeline.ignored_readings.iter().map(|(at, _)| *at);
        let last_ignored = ignored.rfind(|at| stop.is_none_or(|stop| *at < stop));
        read_at(&self.pipeline.sink).map(|read| read.max(last_ignored.unwrap_or(read)))
    }

    /// Whether only ignored readings could have shown the row of some input.
    fn is_sink_outdated(&self) -> bool {
        let Some((read, last)) = read_at(&self.pipeline.sink).zip(self.last_reading()) else {
            return false;
        };
        let mut inputs = self.pipeline.by_id.values().flat_map(|records| &records.inputs);
        inputs.any(|input| (read..last).contains(&input.at))
    }

    fn matched(&self, id: &'a [u8], records: &Records) -> Matched<Self> {
        let (mut inputs, outputs) = (self.inputs(id, &records.inputs), self.outputs(records));
        let owed = self.pipeline.owed_rows(&records.accepted);
        inputs.extend(owed.zip(&records.accepted).map(|(is_owed, number)| {
            let duty = if is_owed { Duty::Owed } else { Duty::Optional };
            let at = read_at(&self.pipeline.source).unwrap_or_default();
            (
                Input {
                    id,
                    at,
                    record: None,
                    request: self.pipeline.requests.get(number - 1),
                    passed: None,
                },
                duty,
            )
        }));
        let passed = inputs.iter().filter_map(|(input, _)| Some(input.passed?.0));
        let appended = inputs.iter().map(|(input, _)| input.at);
        let times = outputs
            .iter()
            .map(|(output, _)| output.at)
            .chain(passed)
            .chain(appended);
        let at = times.max().unwrap_or_default();
        Matched { at, inputs, outputs }
    }

    fn inputs(&self, id: &'a [u8], records: &[Traced]) -> Vec<(Input<'a>, Duty)> {
        let (model, spec) = (self.model, &self.pipeline.spec);
        // The inputs so far that need an output. An equal one may be its producer's retry, which a service may discard.
        let mut originals = BTreeSet::new();
        let mut duty = |record: Traced, passed| {
            let Some(committed) = model.stored(record) else {
                return Duty::Optional;
            };
            // Equal records of one key are too common to be taken for retries.
            let original = if spec.matches == Match::Key || spec.aggregate.is_some() {
                model.repeats.get(&record.uid).unwrap_or(&record.uid).0
            } else {
                committed.fingerprint.into()
            };
            match passed {
                _ if committed.is_aborted => Duty::Aborted,
                _ if !committed.is_due || record.is_discarded || model.log(record.partition).is_deleted => {
                    Duty::Optional
                }
                // An application that feeds itself goes on after its sink was last read.
                _ if self.last_reading().is_some_and(|read| read < record.at) => Duty::Optional,
                None if model.may_be_unseen(record) => Duty::Optional,
                Some((_, Passed::Operator(_))) => Duty::Excused(Clause::SkippedByOperator),
                Some((_, Passed::Reset(_, clause))) => Duty::Excused(clause),
                Some((_, Passed::Finished(_, ShareEnding::BeforeStart(_)))) => Duty::Excused(Clause::ResetToLatest),
                Some((_, Passed::Finished(_, ShareEnding::Deleted))) => Duty::Excused(Clause::DeletionIgnoresConsumers),
                Some((_, Passed::Finished(share, _))) if share.has_dead_letter(record.offset) => Duty::Optional,
                None | Some((_, Passed::Idle)) if self.pipeline.merges() && !self.has_got_past(record) => Duty::Pending,
                _ if self.pipeline.merges() && !originals.is_empty() => Duty::Optional,
                _ => match (originals.insert(original), passed) {
                    (_, None) => Duty::Pending,
                    (true, Some(_)) => Duty::Owed,
                    (false, Some(_)) => Duty::Excused(Clause::Suspected),
                },
            }
        };
        let inputs = distinct(records).map(|record| {
            let passed = self.passed(record);
            (
                Input {
                    id,
                    at: record.at,
                    record: Some(record),
                    request: None,
                    passed,
                },
                duty(record, passed),
            )
        });
        inputs.collect()
    }

    /// Each copy that is in a committed log, and one entry for each send that has none.
    fn outputs(&self, records: &Records) -> Vec<(Output, Fate)> {
        let output = |uid, at, appended: Option<Traced>| {
            (
                Output {
                    uid: Some(uid),
                    at,
                    appended,
                },
                self.model.fate(uid, appended),
            )
        };
        let stored = distinct(&records.outputs).filter(|record| self.model.stored(*record).is_some());
        let mut outputs: Vec<_> = stored
            .map(|record| output(record.uid, record.at, Some(record)))
            .collect();
        let sends = records.sent.iter().filter_map(|uid| self.model.sent(*uid));
        let absent = sends.filter(|send| !send.is_placed);
        outputs.extend(absent.map(|send| output(send.uid, send.invoked, None)));
        let at = read_at(&self.pipeline.sink).unwrap_or_default();
        outputs.extend(records.rows.iter().map(|_| {
            (
                Output {
                    uid: None,
                    at,
                    appended: None,
                },
                Fate::Stored,
            )
        }));
        outputs
    }

    fn passed(&self, input: Traced) -> Option<(At, Passed<'a>)> {
        let (partition, reads) = (self.model.log(input.partition).id, self.model.reads);
        let commits = self.groups.iter().map(|group| {
            if let Some(share) = self.model.share(group, partition) {
                let (at, ending) = share.ending(input.offset)?;
                return Some((at, Passed::Finished(share, ending)));
            }
            let (offset, at) = reads.commit_past(group, partition, input.offset)?;
            if self.model.is_skipped_by_operator(group, input, at) {
                return Some((at, Passed::Operator(offset)));
            }
            Some((at, Passed::Commit(group, offset)))
        });
        let passed = match commits.collect::<Option<Vec<_>>>() {
            Some(_) if self.groups.is_empty() => {
                let later = self
                    .answered
                    .get(&input.partition)
                    .filter(|(offset, _)| *offset > input.offset);
                let idle = || {
                    let stop = self.idle_stop?;
                    self.deliveries(input).next().map(|_| (stop, Passed::Idle))
                };
                later.map(|(_, at)| (*at, Passed::LaterOutput)).or_else(idle)
            }
            commits => commits.into_iter().flatten().max_by_key(|(at, _)| *at),
        };
        // A reset does not excuse what the service had passed before it.
        let mut resets = self.model.resets_of(&self.groups, partition);
        let reset =
            resets.find(|reset| reset.skipped.contains(&input.offset) && passed.is_none_or(|(at, _)| reset.at < at));
        let Some(reset) = reset else { return passed };
        // A service that starts at the end chooses to ignore the past. It does not choose to lose what arrives later.
        let subscribed = self.model.subscribed_since(&self.groups, input.partition);
        let is_owed = reset.clause == Clause::ResetToLatest && subscribed.is_some_and(|since| since < input.at.time);
        let passed = match (is_owed, reset.was_out_of_range) {
            (true, false) => Passed::SkippedToEnd(reset.skipped.end),
            (true, true) => Passed::ExpiredToEnd(reset.skipped.end),
            (false, _) => Passed::Reset(reset.skipped.end, reset.clause),
        };
        Some((reset.at, passed))
    }

    fn location(&self, record: Traced) -> String {
        format!("offset {} of {}", record.offset, self.model.log(record.partition).label)
    }
}

fn read_at(listing: &Option<Result<At, String>>) -> Option<At> {
    listing.as_ref()?.as_ref().ok().copied()
}

/// A retry may get the offset that its first attempt had in the log of a deposed leader.
fn distinct(records: &[Traced]) -> impl Iterator<Item = Traced> {
    let mut seen = BTreeSet::new();
    let records = records.iter().copied();
    records.filter(move |record| seen.insert((record.uid, record.partition, record.offset)))
}

/// The input of an id that has only one. Where inputs share an id, it is unknown whose output is which.
fn sole_input(records: &Records) -> Option<Traced> {
    let mut inputs = distinct(&records.inputs);
    inputs.next().filter(|_| inputs.next().is_none())
}

impl<'a> Service for Pipeline<'a> {
    type Input = Input<'a>;
    type Output = Output;

    fn ruling(&self, input: &Input<'a>, outputs: &[(Output, Fate)]) -> Ruling {
        let model = self.model;
        if let (Some((at, Passed::Finished(share, _))), Some(record)) = (input.passed, input.record) {
            // The group may have finished a record that was lost at this offset.
            return share.excuse(record.offset, at);
        }
        // Where inputs share an id, it is unknown which transactions were about this one.
        let is_unique = distinct(&self.pipeline.by_id[input.id].inputs).nth(1).is_none();
        let Some(record) = input.record.filter(|_| is_unique) else {
            return Ruling::Violation;
        };
        let sent = Vec::from_iter(outputs.iter().filter_map(|(output, _)| output.uid));
        model.ruling_of_input(&self.groups, record, &sent)
    }

    fn describe_input(&self, input: &Input<'a>) -> Evidence {
        let Some(record) = input.record else {
            let is_accepted = input.request.is_none_or(|request| request.is_accepted);
            let how = if is_accepted { "accepted" } else { "was sent" };
            let evidence = Evidence::from(format!("id {}, which the service {how},", words::key(input.id)));
            return match input.request {
                Some(request) => evidence.because(request.period.end, request.note.clone()),
                None => evidence.because(input.at, "the source listed it"),
            };
        };
        let (location, matches) = (self.location(record), &self.pipeline.spec.matches);
        let passed = input.passed.map(|(at, passed)| {
            let text = match passed {
                Passed::Commit(group, offset) => format!("group {group} committed offset {offset}"),
                Passed::Finished(share, ending) => format!(
                    "in share group {}, it {}",
                    share.group,
                    share.describe(record.offset, ending)
                ),
                Passed::Operator(offset) => format!("an operator reset the group to offset {offset}"),
                Passed::Idle => "the service was stopped, after it had long been idle".to_owned(),
                Passed::LaterOutput => "a later input of the partition had its output".to_owned(),
                Passed::Reset(offset, _) | Passed::SkippedToEnd(offset) | Passed::ExpiredToEnd(offset) => {
                    format!("the service had no valid offset, and started at offset {offset}")
                }
            };
            Line { at, text }
        });
        Evidence::from(format!("the input at {location} ({matches} {})", words::key(input.id)))
            .because(record.at, format!("the input was appended at {location}"))
            .and(passed)
            .and(self.removal(input).map(|wipe| Line {
                at: wipe.sent,
                text: self.describe_wipe(wipe),
            }))
    }

    fn explain(&self, input: &Input<'a>, matched: &Matched<Self>) -> Option<String> {
        let handling = match input.record {
            // The first sentence has all of that.
            Some(_) if matched.count(&Fate::Stored) == 0 && self.removal(input).is_some() => None,
            Some(record) if matched.count(&Fate::Stored) > matched.inputs.len() => self.explain_repeat(record, matched),
            Some(record) if matched.count(&Fate::Stored) == 0 || self.deliveries(record).next().is_none() => input
                .passed
                .and_then(|passed| self.explain_loss(record, passed, matched)),
            None if matched.count(&Fate::Stored) == 0 => Some(self.explain_unwritten(input.id, matched)),
            _ => None,
        };
        let sentences = handling.into_iter().chain(self.explain_whereabouts(input.id));
        sentences.reduce(|first, second| format!("{first}. {second}"))
    }

    fn subject(&self, input: &Input<'a>, matched: &Matched<Self>) -> Option<Subject> {
        Some(self.subject_of_input(input, matched))
    }

    fn describe_output(&self, output: &Output) -> Line {
        let text = match (output.appended, output.uid) {
            (Some(record), _) => format!("an output was appended at {}", self.location(record)),
            (None, Some(uid)) => format!("an output was sent as uid {}", uid.0),
            (None, None) => "the sink was read".to_owned(),
        };
        Line { at: output.at, text }
    }
}
