//! The wrong-aggregate check: the final result of each key must be the count, sum or last value of its inputs.
//!
//! Only final values are compared, because a service may publish or skip intermediate ones as it likes.
//!
//! Under at-least-once, a partition's former owner may overwrite a correct result in a topic, which is reported as
//! allowed. Adding partitions can move a key, and a service that keeps state per partition then restarts that key from
//! zero. Such a key's result in a topic is listed as not checked.

mod arithmetic;

use std::collections::BTreeMap;

use broker_core::sorted::SortedMap;
use broker_core::types::Offset;
use reports::checked::Counts;
use reports::numbers::counted;
use sim_events::checks::{Check, Clause, Count};
use sim_events::describe::{self, Names};
use sim_events::history::At;
use sim_scenario::scenario::{Aggregate, Aggregation, Guarantee};

use super::{Checker, Pipeline, distinct, invented, read_at, unread};
use crate::Finish;
use crate::programs::{
    AppendedRecord, Classification, Delivery, Evidence, Obligation, OutputOutcome, Records, Reporter, Subject,
};
use arithmetic::{Term, can_give, expected, number, show};

/// The inputs of one key, and its results in either the topics or the sink.
struct Key<'a> {
    id: &'a [u8],
    records: &'a Records,
    inputs: Vec<(AppendedRecord, Obligation)>,
    is_in_sink: bool,
    /// The key's committed results in the output topics, oldest first.
    updates: Vec<AppendedRecord>,
    result: Option<&'a [u8]>,
}

struct Aggregator<'a> {
    service: &'a Pipeline<'a>,
    aggregate: &'a Aggregate,
}

impl Checker {
    pub(super) fn check_aggregate<'a>(
        &mut self,
        reporter: &mut Reporter<'_>,
        service: &'a Pipeline<'a>,
        aggregate: &'a Aggregate,
        end: &Finish<'_>,
    ) -> Counts {
        let mut counts = Counts::default();
        let aggregator = Aggregator { service, aggregate };
        let origin = service.pipeline.spec.origin();
        let mut keys = aggregator.keys();
        if let Some(doubt) = aggregator.doubt(&keys, end) {
            self.undecided
                .get_or_insert(format!("the pipeline from {origin} could not be judged: {doubt}"));
            return counts;
        }
        if service.groups.is_empty() {
            aggregator.infer_progress(&mut keys);
        }
        counts.total = keys.len() as u64;
        counts.matched = counts.total;
        let mut moved = 0;
        for key in keys.iter().filter(|key| !aggregator.is_complete(key)) {
            counts.matched -= 1;
            let evidence = || aggregator.evidence(key);
            if can_give(
                aggregate.function,
                &aggregator.terms(key, |obligation| obligation != Obligation::Pending),
                key.result,
            ) {
                self.undecided
                    .get_or_insert_with(|| format!("the pipeline from {origin} had work left: {}", evidence().text));
            } else if !key.is_in_sink && aggregator.has_moved(key) {
                moved += 1;
            } else {
                let class = aggregator.class(key);
                let category = "a key's result differs from the aggregate of its inputs";
                let evidence = evidence();
                let at = evidence.latest().unwrap_or(service.model.now);
                reporter.report(at, Check::WrongAggregate, class, category, Count::ONE, || {
                    evidence.about(aggregator.subject(key, at))
                });
            }
        }
        for (count, noun, why) in [
            (moved, "key", "that moved to a new partition"),
            (service.pipeline.without_id.inputs.len(), "input", "without a key"),
        ] {
            if count > 0 {
                self.unchecked.push(format!(
                    "in the pipeline from {origin}, {} {why}",
                    counted(count as u64, noun)
                ));
            }
        }
        counts
    }
}

/// Whether each key has the aggregate of all its inputs.
pub(super) fn are_complete<'a>(service: &'a Pipeline<'a>, aggregate: &'a Aggregate) -> bool {
    let aggregator = Aggregator { service, aggregate };
    aggregator.keys().iter().all(|key| aggregator.is_complete(key))
}

impl<'a> Aggregator<'a> {
    fn keys(&self) -> Vec<Key<'a>> {
        let pipeline = self.service.pipeline;
        let mut keys = Vec::new();
        for (id, records) in &pipeline.by_id {
            let inputs = self.service.inputs(id, &records.inputs).into_iter();
            let inputs: Vec<_> = inputs
                .filter_map(|(input, obligation)| Some((input.record?, obligation)))
                .filter(|(record, _)| !record.is_discarded)
                .filter(|(_, obligation)| {
                    *obligation != Obligation::Aborted || pipeline.spec.guarantee != Guarantee::ExactlyOnce
                })
                .collect();
            if pipeline.spec.sink.is_some() {
                let result = records.rows.first().map(|row| &*pipeline.row_values[row - 1]);
                keys.push(Key {
                    id,
                    records,
                    inputs: inputs.clone(),
                    is_in_sink: true,
                    updates: Vec::new(),
                    result,
                });
            }
            // A topic may have other writers, so a key without inputs is not judged there.
            if !pipeline.spec.outputs.is_empty() && !records.inputs.is_empty() {
                let updates: Vec<_> = self.committed(records).filter(|output| !output.is_discarded).collect();
                let result = updates.last().and_then(|last| self.value(last));
                keys.push(Key {
                    id,
                    records,
                    inputs,
                    is_in_sink: false,
                    updates,
                    result,
                });
            }
        }
        keys
    }

    fn committed(&self, records: &Records) -> impl Iterator<Item = AppendedRecord> {
        distinct(&records.outputs).filter(|output| self.service.model.is_committed(output))
    }

    fn value(&self, record: &AppendedRecord) -> Option<&'a [u8]> {
        self.service.pipeline.values.get(&record.uid).map(|value| &**value)
    }

    fn is_readable(&self, value: Option<&[u8]>) -> bool {
        value.is_some_and(|value| self.aggregate.function == Aggregation::Last || number(value).is_some())
    }

    /// Why the results cannot be judged: they are not final, or the scenario does not seem to describe them correctly.
    fn doubt(&self, keys: &[Key<'a>], end: &Finish<'_>) -> Option<String> {
        let pipeline = self.service.pipeline;
        if let Some(limit) = &end.cut_off {
            return Some(format!("the trial was cut off: {limit}"));
        }
        if let Some(lag) = self.service.model.busy_relay(pipeline) {
            return Some(format!("{lag}, so outputs may still follow; raise `settle`"));
        }
        if let Some(why) = unread(pipeline).or_else(|| invented::misread_sink(pipeline)) {
            return Some(why);
        }
        if let Some(key) = keys.iter().find(|key| key.records.rows.len() > 1) {
            let key = describe::key(key.id);
            return Some(format!(
                "its sink has several rows for `{key}`; print one for each key, as GROUP BY does"
            ));
        }
        let mut inputs = keys.iter().flat_map(|key| &key.inputs);
        if !inputs.any(|(input, _)| self.is_readable(self.value(input))) {
            let operand = self
                .aggregate
                .operand
                .as_ref()
                .map(|operand| format!(" and an operand in `{operand}`"));
            return Some(format!(
                "no input has a key in `{}`{}",
                pipeline.spec.matches,
                operand.unwrap_or_default()
            ));
        }
        let has_results = pipeline.last_output.is_some() || !pipeline.row_values.is_empty();
        (has_results && !keys.iter().any(|key| self.is_readable(key.result))).then(|| {
            format!(
                "no result has an input's key in `{}` and a value in `{}`; check `output_match` and `result`",
                pipeline.spec.result_match(),
                self.aggregate.result
            )
        })
    }

    /// For a service that never commits, marks an input as required once a later input of its partition is reflected in
    /// a result.
    fn infer_progress(&self, keys: &mut [Key<'a>]) {
        let mut passed: SortedMap<usize, Offset> = SortedMap::new();
        for key in keys.iter().filter(|key| self.is_complete(key)) {
            let Some((last, _)) = key.inputs.last() else { continue };
            let terms = self.terms(key, |_| true);
            if !can_give(self.aggregate.function, &terms[..terms.len() - 1], key.result) {
                let offset = passed.entry(last.partition).or_default();
                *offset = last.offset.max(*offset);
            }
        }
        for (input, obligation) in keys.iter_mut().flat_map(|key| &mut key.inputs) {
            if *obligation == Obligation::Pending && passed.get(&input.partition) > Some(&input.offset) {
                *obligation = Obligation::Owed;
            }
        }
    }

    /// One term for each input. Optional, unreadable and dead-lettered inputs are never required.
    fn terms(&self, key: &Key<'a>, is_required: impl Fn(Obligation) -> bool) -> Vec<Term<'a>> {
        let mut terms = Vec::from_iter(key.inputs.iter().map(|(input, obligation)| {
            let operand = self.value(input);
            let is_tombstone = self.service.model.is_tombstone(input.uid);
            let is_optional =
                operand.is_none() || is_tombstone || matches!(obligation, Obligation::Optional | Obligation::Aborted);
            Term {
                operand,
                partition: input.partition,
                is_required: !is_optional && is_required(*obligation),
                may_repeat: false,
            }
        }));
        for dead_letter in self.committed(key.records).filter(|output| output.is_discarded) {
            let operand = self.value(&dead_letter);
            if let Some(term) = terms
                .iter_mut()
                .rfind(|term| term.is_required && term.operand == operand)
            {
                term.is_required = false;
            }
        }
        terms
    }

    fn is_complete(&self, key: &Key<'a>) -> bool {
        can_give(self.aggregate.function, &self.terms(key, |_| true), key.result)
    }

    /// Whether adding partitions split the inputs of a record key across partitions. State that is kept per partition
    /// then starts over.
    fn has_moved(&self, key: &Key<'a>) -> bool {
        let mut created = BTreeMap::new();
        key.inputs
            .iter()
            .filter(|(input, _)| input.key.is_some())
            .any(|(input, _)| {
                let time = self.service.model.log(input.partition).created;
                *created.entry(input.key).or_insert(time) != time
            })
    }

    /// Classifies a result that is not the aggregate of all inputs taken exactly once.
    fn class(&self, key: &Key<'a>) -> Classification {
        let model = self.service.model;
        let function = self.aggregate.function;
        let mut terms = self.terms(key, |obligation| obligation == Obligation::Owed);
        let excuse = key.inputs.iter().find_map(|(_, obligation)| match obligation {
            Obligation::Excused(clause) => Some(*clause),
            _ => None,
        });
        if let Some(clause) = excuse.filter(|_| can_give(function, &terms, key.result)) {
            return clause.into();
        }
        match self.service.pipeline.spec.guarantee {
            Guarantee::AtLeastOnce => {
                terms.iter_mut().for_each(|term| term.may_repeat = true);
                let overwritten = self.overwritten_update(key).map(|update| self.value(update));
                if overwritten
                    .into_iter()
                    .chain([key.result])
                    .any(|result| can_give(function, &terms, result))
                {
                    return Clause::AtLeastOncePipeline.into();
                }
            }
            Guarantee::AtMostOnce => {
                if can_give(function, &self.terms(key, |_| false), key.result) {
                    return Clause::AtMostOncePipeline.into();
                }
            }
            Guarantee::ExactlyOnce => {}
        }
        if key.is_in_sink {
            return Classification::Violation;
        }
        for (output, outcome) in self.service.outputs(key.records) {
            let value = output.uid.and_then(|uid| self.service.pipeline.values.get(&uid));
            if let OutputOutcome::Lost(class) = outcome
                && can_give(function, &terms, value.map(|value| &**value))
            {
                return class;
            }
        }
        let Some((last, _)) = key.inputs.last() else {
            return Classification::Violation;
        };
        model.classify_input(&self.service.groups, *last, &key.records.sent)
    }

    /// The last update by the process that last received the key, if a former owner has written after it. Only
    /// transactions can prevent that.
    fn overwritten_update<'k>(&self, key: &'k Key<'a>) -> Option<&'k AppendedRecord> {
        let model = self.service.model;
        let &Delivery {
            at: received,
            node: owner,
            ..
        } = self.service.deliveries(key.inputs.last()?.0).last()?;
        let previous_end = model.exits_of(owner).take_while(|end| *end < received.time).last();
        key.updates.iter().rfind(|update| {
            let sent = model.sent(update.uid);
            sent.is_some_and(|sent| model.is_one_program(sent.node, owner) && Some(sent.invoked.time) > previous_end)
        })
    }

    fn evidence(&self, key: &Key<'a>) -> Evidence {
        let service = self.service;
        let function = self.aggregate.function;
        let spec = &service.pipeline.spec;
        let location = match key.updates.last() {
            Some(last) => format!("at {}", service.location(*last)),
            None if key.is_in_sink => "in the sink".to_owned(),
            None => format!("in {}", spec.outputs.join(" and ")),
        };
        let operand = self
            .aggregate
            .operand
            .as_ref()
            .map(|operand| format!(" of `{operand}`"));
        let result = show(key.result);
        let mut evidence = Evidence::from(format!(
            "the {}{} for {} {} ends as {result} {location}, but should be {} after {}",
            function.name(),
            operand.unwrap_or_default(),
            spec.matches,
            describe::key(key.id),
            expected(function, &self.terms(key, |_| true)),
            counted(key.inputs.len() as u64, "input"),
        ));
        if let Some((last, _)) = key.inputs.last() {
            evidence = evidence.because(
                last.at,
                format!("its last input was appended at {}", service.location(*last)),
            );
        }
        if let Some(at) = read_at(&service.pipeline.sink).filter(|_| key.is_in_sink) {
            return evidence.because(at, "the sink was read");
        }
        let write = |update: &AppendedRecord| {
            let writer = service.model.sent(update.uid).map(|send| send.node).unwrap_or_default();
            format!(
                "{} wrote {} at {}",
                service.model.wording().node(writer),
                show(self.value(update)),
                service.location(*update)
            )
        };
        let decrease = self.first_decrease(key).unwrap_or_default();
        if let [before, after] = decrease {
            evidence.text += &format!(
                ". It first fell at {}: {}, after {}",
                after.at.time,
                write(after),
                write(before)
            );
        }
        let shown = decrease.iter().chain(key.updates.last());
        shown.fold(evidence, |evidence, update| evidence.because(update.at, write(update)))
    }

    /// The subject of a finding. Focuses on the input at which a total first decreased, on a redelivered input if the
    /// result is too high, or on the input whose value should be the last.
    fn subject(&self, key: &Key<'a>, until: At) -> Subject {
        let service = self.service;
        let mut inputs = key.inputs.iter().map(|(input, _)| *input);
        let since = key.inputs.first().map(|(first, _)| first.at).unwrap_or_default();
        if let Some([before, after]) = self.first_decrease(key) {
            let is_next = |input: &AppendedRecord| {
                service
                    .deliveries(*input)
                    .any(|delivery| (before.at..after.at).contains(&delivery.at))
            };
            let input = inputs.find(is_next).map(|input| (key.id, input));
            return Subject {
                period: since..after.at,
                outputs: vec![after.uid],
                ..service.subject_of(input.as_slice(), after.at)
            };
        }
        let expected = expected(self.aggregate.function, &self.terms(key, |_| true));
        let is_too_high = key.result.and_then(number) > number(expected.as_bytes());
        let suspect = if self.aggregate.function == Aggregation::Last {
            inputs.next_back()
        } else {
            inputs.find(|input| is_too_high && service.deliveries(*input).nth(1).is_some())
        };
        match suspect {
            Some(input) => Subject {
                outputs: Vec::new(),
                contrast: self.stale_value(key),
                ..service.subject_of(&[(key.id, input)], until)
            },
            None => Subject {
                period: since..until,
                partitions: key.inputs.iter().map(|(input, _)| service.partition(*input)).collect(),
                ids: vec![describe::key(key.id)],
                traced: service.traced(key.id),
                ..service.subject_of(&[], until)
            },
        }
    }

    /// Names the earlier input whose value a key ended with, instead of the last input's.
    fn stale_value(&self, key: &Key<'a>) -> Option<String> {
        let result = key.result.filter(|_| self.aggregate.function == Aggregation::Last)?;
        let (_, earlier) = key.inputs.split_last()?;
        let (input, _) = earlier.iter().rfind(|(input, _)| self.value(input) == Some(result))?;
        Some(format!(
            "its key ended up with the older value from {}",
            self.service.location(*input)
        ))
    }

    /// The first two updates between which a total fell although no operand is negative.
    fn first_decrease<'k>(&self, key: &'k Key<'a>) -> Option<&'k [AppendedRecord]> {
        let amount = |record: &AppendedRecord| self.value(record).and_then(number);
        let may_fall = key
            .inputs
            .iter()
            .filter_map(|(input, _)| amount(input))
            .any(|operand| operand < 0.0);
        if may_fall || self.aggregate.function == Aggregation::Last {
            return None;
        }
        key.updates.windows(2).find(|pair| amount(&pair[1]) < amount(&pair[0]))
    }
}
