//! duplicate, nonmonotonic-send, L5 and L11, as far as the wire shows them.

use core::time::Duration;
use std::collections::BTreeMap;

use broker_core::protocol::{ApiKey, ErrorCode, Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, Offset, ProducerEpoch, ProducerId, TopicPartition};
use sim_events::history::{At, SimTime, Uid};

use crate::durability::order::forgotten_producer;
use crate::kafka::is_retriable;
use crate::model::locate::LocatedBatch;
use crate::model::{Context, Evidence, Harm, Model, Notes};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::{Check, Classification, Clause, Count};

/// A record is in the log once, and after the records that were sent before it on the same connection.
#[derive(Default)]
pub(crate) struct Retried {
    /// The offset of the first copy of each record that was sent more than once.
    copies: BTreeMap<Uid, Offset>,
    /// The first attempts of all records that were sent more than once.
    first_attempts: Option<std::collections::BTreeSet<Uid>>,
    /// By partition and connection: the latest record that is in the log so far.
    latest: BTreeMap<(usize, usize), (Uid, Offset)>,
}

impl Rule for Retried {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn batch_located(&mut self, ctx: &mut Context<'_>, model: &Model, located: &LocatedBatch) {
        if !model.contract.is_from_wire {
            return;
        }
        let (partition, sends) = (&model.partitions[located.partition], &model.external.sends);
        let ctx = &mut ctx.earlier(partition.committed_log.commits.at(located.batch).at);
        let label = &partition.label;
        let nodes = ctx.nodes;
        let first_attempts = self
            .first_attempts
            .get_or_insert_with(|| sends.repeats.values().copied().collect());
        // Skip aborted records, since an application may legitimately send them again.
        for record in located.records.iter().filter(|of| of.record.status.is_effective()) {
            let Some(send) = record.send.map(|send| model.sends.sends.at(send)) else {
                continue;
            };
            let (offset, first_attempt) = (record.offset, sends.repeats.get(&send.uid).copied().unwrap_or(send.uid));
            let mut report = |check, class, category, how: &dyn Fn() -> String| {
                let sender = model.sends.sender(send, ctx.nodes);
                ctx.counted_finding(check, class, category, &partition.notes, Count::id(send.uid.0), || {
                    let record = model.sends.record(send);
                    Evidence::from(format!("{label} offset {offset}: {record} of {sender} {}", how()))
                        .because(send.invoked, format!("{sender} sent {record}"))
                });
            };
            if let Some((_, first)) = record.earlier.filter(|(of, _)| *of == located.partition) {
                // An idempotent producer's batch was stored twice.
                let until = partition.committed_log.commits.at(located.batch).at;
                let lost = Harm::LostBatches.during(send.invoked.time, until.time);
                let class = forgotten_producer(nodes, partition, send, first, offset, until)
                    .or_else(|| partition.excuse(lost.producer(partition.committed_log.producer_at(offset))))
                    .or_else(|| partition.excuse_mixed_log(offset));
                let how = || format!("is already committed at offset {first}");
                report(Check::Duplicate, class, "one record is at two offsets", &how);
                continue;
            }
            let batch = sends.batch_of(first_attempt);
            let first = if first_attempts.contains(&first_attempt) {
                *self.copies.entry(first_attempt).or_insert(offset)
            } else {
                offset
            };
            let latest = self
                .latest
                .entry((located.partition, batch.link.number))
                .or_insert((first_attempt, offset));
            if first != offset {
                let class = Classification::allowed(
                    Clause::Suspected,
                    match batch.producer {
                        Some(_) => "a retry under another producer epoch or sequence",
                        None => "a retry without idempotence",
                    },
                );
                let how = || format!("equals the record at offset {first}, whose request had failed");
                report(
                    Check::Duplicate,
                    class,
                    "a record was sent again and stored twice",
                    &how,
                );
            } else if latest.0 > first_attempt {
                let class: Classification = Classification::allowed(Clause::Suspected, "a retry was overtaken");
                let how = || format!("was first sent before the record at offset {}", latest.1);
                report(
                    Check::NonmonotonicSend,
                    class,
                    "records are not in the order in which they were sent",
                    &how,
                );
            } else {
                *latest = (first_attempt, offset);
            }
        }
    }
}

/// A producer that has skipped sequence numbers eventually sends them, or starts a new epoch.
#[derive(Default)]
pub(crate) struct SequenceGaps {
    /// The first sequence number that each producer has not sent.
    next: BTreeMap<Sequenced, i64>,
    /// The open gaps by client and partition. A gap is open while the client's latest batch lies beyond it.
    gaps: SortedMap<(NodeId, TopicPartition), Gap>,
}

type Sequenced = (TopicPartition, ProducerId, ProducerEpoch);

struct Gap {
    of: Sequenced,
    /// The sequence number after the client's latest batch.
    end: i64,
    refusals: u32,
}

/// The number of rejected batches after which a producer counts as stuck: twice the five that may be in flight.
const REFUSALS: u32 = 10;

impl Rule for SequenceGaps {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Requests;

    fn client_requested(&mut self, ctx: &mut Context<'_>, _: &Model, request: &Request) {
        let Request::Produce(produce) = request else { return };
        for (partition, batch) in produce
            .partitions
            .iter()
            .filter(|(_, batch)| batch.producer_id().0 >= 0)
        {
            let of = (*partition, batch.producer_id(), batch.producer_epoch());
            let first = i64::from(batch.base_sequence().0);
            let (next, end) = (self.next.entry(of).or_default(), first + i64::from(batch.count()));
            let open = self.gaps.remove(&(ctx.node, *partition)).filter(|gap| gap.of == of);
            if first <= *next {
                *next = end.max(*next);
            } else {
                let refusals = open.map_or(0, |gap| gap.refusals);
                self.gaps.insert((ctx.node, *partition), Gap { of, end, refusals });
            }
        }
    }

    fn broker_responded(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        _: Option<(At, &Request)>,
        response: &Response,
    ) {
        let Response::Produce(body) = response else { return };
        for result in &body.partitions {
            let key = (ctx.node, result.partition);
            let Some(gap) = self.gaps.get_mut(&key) else { continue };
            if result.error.is_ok() {
                // The leader accepted the gap, as it does for a producer that it does not know, so the gap is closed.
                self.next.insert(gap.of, gap.end);
                self.gaps.remove(&key);
            } else if result.error == ErrorCode::OutOfOrderSequenceNumber {
                gap.refusals += 1;
                if gap.refusals == REFUSALS {
                    let (name, label, next) = (ctx.name(), model.label(result.partition), self.next[&gap.of]);
                    let category = "a producer is stuck behind a gap in its sequences";
                    violation!(ctx, name, Check::L5 => category,
                        "never sent sequence {next} to {label}, and {REFUSALS} later batches were refused");
                }
            }
        }
    }
}

/// A client backs off before it retries a failed request.
#[derive(Default)]
pub(crate) struct HastyRetries(SortedMap<(NodeId, ApiKey), (SimTime, u32)>);

/// The failed requests per API and second that are tolerated. A process may have many clients and requests in flight.
const BURST: u32 = 500;

impl Rule for HastyRetries {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Requests;

    fn broker_responded(&mut self, ctx: &mut Context<'_>, _: &Model, _: Option<(At, &Request)>, response: &Response) {
        if !response.errors().iter().any(|error| is_retriable(*error)) {
            return;
        }
        let (api, now, name) = (response.api_key(), ctx.at.time, ctx.name());
        let (since, count) = self.0.entry((ctx.node, api)).or_default();
        if now.since(*since) > Duration::from_secs(1) {
            (*since, *count) = (now, 0);
        }
        *count += 1;
        if *count == BURST {
            let class = Classification::allowed(Clause::Suspected, "or it has many clients");
            let category = "a client retries without a back-off";
            ctx.finding(Check::L11, class, category, &Notes::default(), || {
                format!("{BURST} {api:?} requests of {name} failed within a second")
            });
        }
    }
}
