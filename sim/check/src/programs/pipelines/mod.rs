//! The scenario's `[[pipelines]]`, whose inputs and outputs are matched by their content.

mod aggregates;
mod assumptions;
mod backlogs;
mod deviations;
mod explanations;
mod id_search;
mod interruptions;
mod invented;
pub(crate) mod late;
mod needless;
mod order;
mod overdue;
mod removed;
mod repeated;
mod scattered;
mod vanished;
mod whereabouts;

use core::cell::{Cell, OnceCell};
use std::collections::{BTreeMap, BTreeSet};

use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::{GroupId, Offset};
use reports::checked::Counts;
use reports::numbers::counted;
use sim_events::checks::Clause;
use sim_events::describe;
use sim_events::history::{At, SimTime, Uid};
use sim_scenario::scenario::{Guarantee, Match};

use crate::Finish;
use crate::programs::{
    AppendedRecord, Call, Classification, Comparison, Evidence, FailedStep, Id, Line, ListedRequest, Log, Matched,
    Obligation, Observed, OutputOutcome, PipelineState, Records, Reporter, Service, Share, ShareEnding, Subject,
    is_text, names,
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

/// Collects the messages of a [`Comparison`].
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
        pipeline: &PipelineState,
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
        let mut counters = service.counters();
        if counters.missing > 0 && unread.is_none() {
            service.whereabouts = whereabouts::find(&service);
            counters = service.counters();
        }
        counters.counts.matched = counters.counts.matched.saturating_sub(vanished.ids);
        counters.counts.assumed += vanished.assumed;
        self.note_side_exits(&service);

        let doubt = if let Some(limit) = &end.cut_off {
            Some(format!("the trial was cut off: {limit}"))
        } else if unread.is_some() {
            unread.clone()
        } else {
            service.doubt(&counters)
        };
        // Skip an ambiguous search, whose accidental matches would produce false duplicates.
        if pipeline.ambiguity.is_none() {
            service.judge_inputs(reporter, doubt.as_deref());
        }
        if unread.is_none() {
            invented::check(reporter, &service);
            order::check(reporter, &service);
            scattered::check(reporter, &service);
            if spec.guarantee == Guarantee::AtLeastOnce
                && let Some(interruptions) = interruptions::Interruptions::of(&service)
            {
                needless::check(reporter, &service, &interruptions);
                overdue::check(reporter, &service, &interruptions);
            }
        }

        self.note_unchecked(&service, &counters, unread.as_deref());
        if let Some(why) = service.why_undecided(&counters, doubt, unread.is_some()) {
            self.undecided
                .get_or_insert(format!("the pipeline from {} {why}", spec.origin()));
        }
        if unread.is_none() {
            counters.counts
        } else {
            Counts::default()
        }
    }

    /// Lists the records that could not be compared.
    fn note_unchecked(&mut self, service: &Pipeline<'_>, counters: &Counters, unread: Option<&str>) {
        let pipeline = service.pipeline;
        let spec = &pipeline.spec;
        let input = spec.origin();
        let matches = spec.result_match();
        let without_id = format!("with nothing to match by `{matches}`");
        // An output cannot be reported as unmatched while the inputs are unknown.
        let are_inputs_known = spec.source.is_none() || read_at(&pipeline.source).is_some();
        let stray = match unread {
            Some(why) if !are_inputs_known => format!("that could not be compared: {why}"),
            _ => "without a matching input".to_owned(),
        };
        if counters.unconsumed() > 0 {
            let inputs = counted(counters.unconsumed() as u64, "input");
            self.warnings.push(format!(
                "the pipeline from {input} had {inputs} that had not been consumed when the run ended; let it run longer"
            ));
        }
        let notes = [
            (service.count_stored(&pipeline.without_id.inputs), "input", &without_id),
            (counters.unreadable, "output", &without_id),
            (counters.strays, "output", &stray),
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

    fn counters(&self) -> Counters {
        let mut counters = Counters {
            unreadable: self.count_stored(&self.pipeline.without_id.outputs),
            ..Counters::default()
        };
        for (id, matched) in self.all_matched() {
            if self.has_ended_elsewhere(id) {
                let due = matched
                    .with_obligation(Obligation::Owed)
                    .chain(matched.with_obligation(Obligation::Pending))
                    .count() as u64;
                counters.counts.total += due;
                counters.counts.dead_letters += due;
                if self.endings.is_assumed() {
                    counters.counts.assumed += due;
                }
                if matches!(self.whereabouts[id], Whereabouts::Declined(_)) {
                    counters.counts.declined += due;
                }
            } else {
                counters.add(id, &matched);
            }
            // An earlier output with the same id does not count for an input that the service never reached.
            if self.pipeline.merges() && matched.count(&OutputOutcome::Stored) > 0 {
                let pending = matched
                    .inputs
                    .iter()
                    .filter(|(_, obligation)| *obligation == Obligation::Pending);
                let unreached = pending
                    .filter_map(|(input, _)| input.record)
                    .filter(|record| !self.has_got_past(*record));
                counters.unreached += unreached.count();
            }
        }
        counters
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

    fn count_stored(&self, records: &[AppendedRecord]) -> usize {
        records.iter().filter(|record| self.model.is_committed(record)).count()
    }

    /// A reason why a seemingly missing output may still exist or appear, although the source and the sink were read.
    fn doubt(&self, counters: &Counters) -> Option<String> {
        let matches = self.pipeline.spec.result_match();
        let unmatched = counters.unreadable + counters.strays;
        if self.is_sink_outdated() {
            Some("after more inputs had arrived, its sink failed or lacked rows that it had before".to_owned())
        } else if counters.missing <= counters.unreadable || counters.outputs == 0 && unmatched > 0 {
            let outputs = counted(unmatched as u64, "output");
            Some(format!(
                "{outputs} could not be matched by `{matches}`; match by a header, or by a key in plain text"
            ))
        } else {
            let relay = self
                .model
                .busy_relay(self.pipeline)
                .or_else(|| self.stopped_while_writing());
            relay.map(|lag| format!("{lag}, so outputs may still follow; raise `settle`"))
        }
    }

    fn judge_inputs(&self, reporter: &mut Reporter<'_>, doubt: Option<&str>) {
        // Outputs without a readable id may be some of the missing ones. If there are too few to explain all missing
        // outputs, each is credited to an input that was in progress when that output was written.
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
                for (_, obligation) in &mut matched.inputs {
                    if matches!(obligation, Obligation::Owed | Obligation::Pending) {
                        *obligation = Obligation::Excused(Clause::Assumed);
                    }
                }
            }
            self.sort_missing_last(&mut matched);
            let mut doubt = doubt;
            if let (None, [(input, Obligation::Owed)], []) = (doubt, &matched.inputs[..], &matched.outputs[..])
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

    /// Why the trial can neither pass nor fail the pipeline, as the rest of a sentence that starts with the pipeline.
    fn why_undecided(&self, counters: &Counters, doubt: Option<String>, is_unread: bool) -> Option<String> {
        let pipeline = self.pipeline;
        let spec = &pipeline.spec;
        let matches = spec.result_match();
        let is_dead_letter = |output: &AppendedRecord| output.is_discarded;
        let mut results = pipeline
            .by_id
            .values()
            .filter(|records| !records.outputs.is_empty() || !records.rows.is_empty());
        let has_only_dead_letters =
            results.all(|records| records.rows.is_empty() && records.outputs.iter().all(is_dead_letter));
        let why = match doubt {
            Some(doubt) if counters.missing > 0 || is_unread => format!("could not be judged: {doubt}"),
            _ if counters.outputs == 0 && counters.counts.dead_letters > 0 => {
                "was not tested: every input was declined or became a dead letter".to_owned()
            }
            _ if counters.owed + counters.outputs == 0 => {
                "was not tested: no input was matched and consumed".to_owned()
            }
            _ if counters.outputs == 0 && spec.guarantee == Guarantee::AtMostOnce => {
                format!("was not tested: no output matches an input by `{matches}`")
            }
            _ if counters.outputs > 0 && has_only_dead_letters => {
                "was not tested: every output is a dead letter".to_owned()
            }
            _ if counters.unconsumed() > 0 => format!(
                "had work left: the run ended with {} not consumed; keep the service running, or `stop` the producers earlier",
                counted(counters.unconsumed() as u64, "input")
            ),
            _ => return None,
        };
        Some(why)
    }
}

/// Why the ids are unavailable: the source or the sink could not be read, or the search for ids was ambiguous.
fn unread(pipeline: &PipelineState) -> Option<String> {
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
struct Counters {
    counts: Counts,
    owed: usize,
    /// The inputs that require an output and have neither one nor an excused loss.
    missing: usize,
    /// The inputs without an output that the service has not moved past yet.
    pending: usize,
    /// With `merges`: the inputs that the service never reached, although their id has an output.
    unreached: usize,
    /// Stored outputs that match an input.
    outputs: usize,
    /// Stored outputs without a readable id, which may belong to any input.
    unreadable: usize,
    /// Stored outputs with a readable id that no input has.
    strays: usize,
}

impl Counters {
    fn unconsumed(&self) -> usize {
        self.pending.max(self.unreached)
    }

    fn add(&mut self, id: &[u8], matched: &Matched<Pipeline<'_>>) {
        let stored = matched.count(&OutputOutcome::Stored);
        *match (matched.inputs.is_empty(), is_text(id)) {
            (false, _) => &mut self.outputs,
            (true, true) => &mut self.strays,
            (true, false) => &mut self.unreadable,
        } += stored;
        let [owed, pending] =
            [Obligation::Owed, Obligation::Pending].map(|obligation| matched.with_obligation(obligation).count());
        let with_output = stored + matched.allowed_losses().count();
        let missing = owed.saturating_sub(with_output + matched.count(&OutputOutcome::Open));
        self.owed += owed;
        self.missing += missing;
        self.pending += (owed + pending).saturating_sub(with_output + missing);

        let is_due = |obligation: Obligation| !matches!(obligation, Obligation::Optional | Obligation::Aborted);
        let due = matched
            .inputs
            .iter()
            .filter(|(_, obligation)| is_due(*obligation))
            .count();
        let outputs = matched
            .outputs
            .iter()
            .filter(|(_, outcome)| *outcome == OutputOutcome::Stored);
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
    pipeline: &'a PipelineState,
    groups: SortedSet<&'a GroupId>,
    endings: Endings<'a>,
    /// By input partition index: the offset of the last record that has an output, and when that output was appended.
    with_output: SortedMap<usize, (Offset, At)>,
    /// When the service was asked to stop, if it had been idle for a long time by then.
    idle_stop: Option<At>,
    /// The failed step of the most recently traced input, used in the summary sentence of its finding.
    last_step: Cell<Option<FailedStep>>,
    /// A cache for [`Pipeline::wipe`].
    wipe: OnceCell<Option<Call>>,
    /// When the service moved past the first input whose row still exists.
    first_survivor: OnceCell<Option<SimTime>>,
    /// When the service first moved past any input.
    first_passed: OnceCell<Option<SimTime>>,
    /// Where each id without an output was found instead. Filled only at the end of the trial.
    whereabouts: BTreeMap<Id, Whereabouts>,
}

struct Input<'a> {
    id: &'a [u8],
    /// When the input was appended, or when the source was read.
    at: At,
    /// `None` for a row of the source.
    record: Option<AppendedRecord>,
    request: Option<&'a ListedRequest>,
    passed: Option<(At, Passed<'a>)>,
}

/// How a service moved past an input for good.
#[derive(Clone, Copy)]
enum Passed<'a> {
    Commit(&'a GroupId, Offset),
    /// An operator reset the service's group to this offset.
    Operator(Offset),
    /// The service's share group will not receive the input again.
    Finished(Share<'a>, ShareEnding),
    /// The service never commits, and a later input has an output.
    LaterOutput,
    /// The service never commits, received the input, and was idle for a long time before it was stopped.
    Idle,
    /// The service had no valid position, and started at this offset.
    Reset(Offset, Clause),
    /// The service was already subscribed when the input arrived, but had no committed offset and skipped to this end
    /// offset.
    SkippedToEnd(Offset),
    /// The service's position fell out of range through deletion, and it skipped to this end offset although the input
    /// still existed.
    ExpiredToEnd(Offset),
}

struct Output {
    /// `None` for a row of the sink.
    uid: Option<Uid>,
    /// When the output was appended or, failing that, sent. For a row, when the sink was read.
    at: At,
    appended: Option<AppendedRecord>,
}

impl<'a> Pipeline<'a> {
    fn new(model: &'a Observed<'a>, pipeline: &'a PipelineState) -> Pipeline<'a> {
        let mut with_output: SortedMap<usize, (Offset, At)> = SortedMap::new();
        for records in pipeline.by_id.values() {
            let is_effective =
                |output: &&AppendedRecord| model.stored(**output).is_none_or(|stored| stored.is_effective);
            let row = records.rows.first().and(read_at(&pipeline.sink));
            let output = records
                .outputs
                .iter()
                .find(is_effective)
                .map(|output| output.at)
                .or(row);
            if let ([input], Some(at)) = (&records.inputs[..], output) {
                let last = with_output.entry(input.partition).or_default();
                *last = (input.offset, at).max(*last);
            }
        }
        let groups = model.groups_of(pipeline);
        Pipeline {
            model,
            pipeline,
            groups,
            endings: Endings::of(&pipeline.spec),
            with_output,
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

    /// Whether an input arrived after the last usable reading of the sink, so that only ignored readings could have
    /// shown its row.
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
            let obligation = if is_owed {
                Obligation::Owed
            } else {
                Obligation::Optional
            };
            let at = read_at(&self.pipeline.source).unwrap_or_default();
            (
                Input {
                    id,
                    at,
                    record: None,
                    request: self.pipeline.requests.get(number - 1),
                    passed: None,
                },
                obligation,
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

    fn inputs(&self, id: &'a [u8], records: &[AppendedRecord]) -> Vec<(Input<'a>, Obligation)> {
        let (model, spec) = (self.model, &self.pipeline.spec);
        // The identities of the inputs so far that need an output. A later equal input may be a producer retry, which a
        // service may discard.
        let mut originals = BTreeSet::new();
        let mut obligation = |record: AppendedRecord, passed| {
            let Some(committed) = model.stored(record) else {
                return Obligation::Optional;
            };
            // When matching by key or aggregating, equal records are common, so only known resends count as retries.
            let original = if spec.matches == Match::Key || spec.aggregate.is_some() {
                model.repeats.get(&record.uid).unwrap_or(&record.uid).0
            } else {
                committed.fingerprint.into()
            };
            match passed {
                _ if committed.is_aborted => Obligation::Aborted,
                _ if !committed.is_due || record.is_discarded || model.log(record.partition).is_deleted => {
                    Obligation::Optional
                }
                // An application that writes its own inputs may add more after its sink was last read.
                _ if self.last_reading().is_some_and(|read| read < record.at) => Obligation::Optional,
                None if model.may_be_unseen(record) => Obligation::Optional,
                Some((_, Passed::Operator(_))) => Obligation::Excused(Clause::SkippedByOperator),
                Some((_, Passed::Reset(_, clause))) => Obligation::Excused(clause),
                Some((_, Passed::Finished(_, ShareEnding::BeforeStart(_)))) => {
                    Obligation::Excused(Clause::ResetToLatest)
                }
                Some((_, Passed::Finished(_, ShareEnding::Deleted))) => {
                    Obligation::Excused(Clause::DeletionIgnoresConsumers)
                }
                Some((_, Passed::Finished(share, _))) if share.has_dead_letter(record.offset) => Obligation::Optional,
                None | Some((_, Passed::Idle)) if self.pipeline.merges() && !self.has_got_past(record) => {
                    Obligation::Pending
                }
                _ if self.pipeline.merges() && !originals.is_empty() => Obligation::Optional,
                _ => match (originals.insert(original), passed) {
                    (_, None) => Obligation::Pending,
                    (true, Some(_)) => Obligation::Owed,
                    (false, Some(_)) => Obligation::Excused(Clause::Suspected),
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
                obligation(record, passed),
            )
        });
        inputs.collect()
    }

    /// The outputs of an id: one entry per copy in a committed log, per send without such a copy, and per sink row.
    fn outputs(&self, records: &Records) -> Vec<(Output, OutputOutcome)> {
        let output = |uid, at, appended: Option<AppendedRecord>| {
            (
                Output {
                    uid: Some(uid),
                    at,
                    appended,
                },
                self.model.outcome(uid, appended),
            )
        };
        let stored = distinct(&records.outputs).filter(|record| self.model.stored(*record).is_some());
        let mut outputs: Vec<_> = stored
            .map(|record| output(record.uid, record.at, Some(record)))
            .collect();
        let sends = records.sent.iter().filter_map(|uid| self.model.sent(*uid));
        let absent = sends.filter(|send| !send.is_stored);
        outputs.extend(absent.map(|send| output(send.uid, send.invoked, None)));
        let at = read_at(&self.pipeline.sink).unwrap_or_default();
        outputs.extend(records.rows.iter().map(|_| {
            (
                Output {
                    uid: None,
                    at,
                    appended: None,
                },
                OutputOutcome::Stored,
            )
        }));
        outputs
    }

    fn passed(&self, input: AppendedRecord) -> Option<(At, Passed<'a>)> {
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
                    .with_output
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
        // A reset does not excuse an input that the service had already moved past.
        let mut resets = self.model.resets_of(&self.groups, partition);
        let reset =
            resets.find(|reset| reset.skipped.contains(&input.offset) && passed.is_none_or(|(at, _)| reset.at < at));
        let Some(reset) = reset else { return passed };
        // A service that starts at the log end chooses to ignore earlier records, but not to lose those that arrive
        // after it subscribed.
        let subscribed = self.model.subscribed_since(&self.groups, input.partition);
        let is_owed = reset.clause == Clause::ResetToLatest && subscribed.is_some_and(|since| since < input.at.time);
        let passed = match (is_owed, reset.was_out_of_range) {
            (true, false) => Passed::SkippedToEnd(reset.skipped.end),
            (true, true) => Passed::ExpiredToEnd(reset.skipped.end),
            (false, _) => Passed::Reset(reset.skipped.end, reset.clause),
        };
        Some((reset.at, passed))
    }

    fn location(&self, record: AppendedRecord) -> String {
        format!("offset {} of {}", record.offset, self.model.log(record.partition).label)
    }
}

fn read_at(listing: &Option<Result<At, String>>) -> Option<At> {
    listing.as_ref()?.as_ref().ok().copied()
}

/// Removes duplicate entries. A retry may be appended at the same offset as its first attempt was on a deposed leader.
fn distinct(records: &[AppendedRecord]) -> impl Iterator<Item = AppendedRecord> {
    let mut seen = BTreeSet::new();
    let records = records.iter().copied();
    records.filter(move |record| seen.insert((record.uid, record.partition, record.offset)))
}

/// The input of an id, if it has exactly one. When inputs share an id, outputs cannot be attributed to them.
fn sole_input(records: &Records) -> Option<AppendedRecord> {
    let mut inputs = distinct(&records.inputs);
    inputs.next().filter(|_| inputs.next().is_none())
}

impl<'a> Service for Pipeline<'a> {
    type Input = Input<'a>;
    type Output = Output;

    fn class(&self, input: &Input<'a>, outputs: &[(Output, OutputOutcome)]) -> Classification {
        let model = self.model;
        if let (Some((at, Passed::Finished(share, _))), Some(record)) = (input.passed, input.record) {
            // The group may have finished a record that was lost at this offset.
            return share.excuse(record.offset, at);
        }
        // Where inputs share an id, it is unknown which transactions processed this input.
        let is_unique = distinct(&self.pipeline.by_id[input.id].inputs).nth(1).is_none();
        let Some(record) = input.record.filter(|_| is_unique) else {
            return Classification::Violation;
        };
        let sent = Vec::from_iter(outputs.iter().filter_map(|(output, _)| output.uid));
        model.classify_input(&self.groups, record, &sent)
    }

    fn describe_input(&self, input: &Input<'a>) -> Evidence {
        let Some(record) = input.record else {
            let is_accepted = input.request.is_none_or(|request| request.is_accepted);
            let how = if is_accepted { "accepted" } else { "was sent" };
            let evidence = Evidence::from(format!("id {}, which the service {how},", describe::key(input.id)));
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
        Evidence::from(format!(
            "the input at {location} ({matches} {})",
            describe::key(input.id)
        ))
        .because(record.at, format!("the input was appended at {location}"))
        .and(passed)
        .and(self.removal(input).map(|wipe| Line {
            at: wipe.sent,
            text: self.describe_wipe(wipe),
        }))
    }

    fn explain(&self, input: &Input<'a>, matched: &Matched<Self>) -> Option<String> {
        let handling = match input.record {
            // The finding's summary sentence already explains a removed row.
            Some(_) if matched.count(&OutputOutcome::Stored) == 0 && self.removal(input).is_some() => None,
            Some(record) if matched.count(&OutputOutcome::Stored) > matched.inputs.len() => {
                self.explain_repeat(record, matched)
            }
            Some(record) if matched.count(&OutputOutcome::Stored) == 0 || self.deliveries(record).next().is_none() => {
                input
                    .passed
                    .and_then(|passed| self.explain_loss(record, passed, matched))
            }
            None if matched.count(&OutputOutcome::Stored) == 0 => Some(self.explain_unwritten(input.id, matched)),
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
