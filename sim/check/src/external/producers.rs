//! duplicate, nonmonotonic-send, L5 and L11, as far as the wire shows them.

use core::time::Duration;
use std::collections::BTreeMap;

use broker_core::protocol::{ApiKey, ErrorCode, Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, Offset, ProducerEpoch, ProducerId, TopicPartition};
use sim_events::history::{At, SimTime, Uid};

use crate::durability::order::forgotten_producer;
use crate::kafka::is_retriable;
use crate::model::placement::PlacedBatch;
use crate::model::{Evidence, Harm, Model, Notes, Scene};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::{Check, Clause, Count, Ruling};

/// A record is in the log once, and after those that were sent before it on its connection.
#[derive(Default)]
pub(crate) struct Retried {
    /// Where the first copy of each record is that was sent more than once.
    copies: BTreeMap<Uid, Offset>,
    /// The first attempts of all such records.
    roots: Option<std::collections::BTreeSet<Uid>>,
    /// By partition and connection: the latest record that is in the log so far.
    latest: BTreeMap<(usize, usize), (Uid, Offset)>,
}

impl Rule for Retried {
    const EVIDENCE: Tier = Tier::Brokers;

    fn batch_placed(&mut self, scene: &mut Scene<'_>, model: &Model, placed: &PlacedBatch) {
        if !model.contract.is_from_wire {
            return;
        }
        let (partition, sends) = (&model.partitions[placed.partition], &model.external.sends);
        let scene = &mut scene.earlier(partition.ledger.commits.at(placed.batch).at);
        let label = &partition.label;
        let nodes = scene.nodes;
        let roots = self
            .roots
            .get_or_insert_with(|| sends.repeats.values().copied().collect());
        // An application may send the records of an aborted transaction again.
        for record in placed.records.iter().filter(|of| of.record.status.is_effective()) {
            let Some(send) = record.send.map(|send| model.sends.sends.at(send)) else {
                continue;
            };
            let (offset, root) = (record.offset, sends.repeats.get(&send.uid).copied().unwrap_or(send.uid));
            let mut report = |check, ruling, shape, how: &dyn Fn() -> String| {
                let sender = model.sends.sender(send, scene.nodes);
                scene.rule_counting(check, ruling, shape, &partition.notes, Count::id(send.uid.0), || {
                    let record = model.sends.record(send);
                    Evidence::from(format!("{label} offset {offset}: {record} of {sender} {}", how()))
                        .because(send.invoked, format!("{sender} sent {record}"))
                });
            };
            if let Some((_, first)) = record.earlier.filter(|(of, _)| *of == placed.partition) {
                // The same batch of an idempotent producer.
                let until = partition.ledger.commits.at(placed.batch).at;
                let lost = Harm::LostBatches.during(send.invoked.time, until.time);
                let ruling = forgotten_producer(nodes, partition, send, first, offset, until)
                    .or_else(|| partition.excuse(lost.producer(partition.ledger.producer_at(offset))))
                    .or_else(|| partition.excuse_mixed_log(offset));
                let how = || format!("is already committed at offset {first}");
                report(Check::Duplicate, ruling, "one record is at two offsets", &how);
                continue;
            }
            let batch = sends.batch_of(root);
            let first = if roots.contains(&root) {
                *self.copies.entry(root).or_insert(offset)
            } else {
                offset
            };
            let latest = self
                .latest
                .entry((placed.partition, batch.link.number))
                .or_insert((root, offset));
            if first != offset {
                let ruling = Ruling::allowed(
                    Clause::Suspected,
                    match batch.producer {
                        Some(_) => "a retry under another producer epoch or sequence",
                        None => "a retry without idempotence",
                    },
                );
                let how = || format!("equals the record at offset {first}, whose request had failed");
                report(
                    Check::Duplicate,
                    ruling,
                    "a record was sent again and stored twice",
                    &how,
                );
            } else if latest.0 > root {
                let ruling: Ruling = Ruling::allowed(Clause::Suspected, "a retry was overtaken");
                let how = || format!("was first sent before the record at offset {}", latest.1);
                report(
                    Check::NonmonotonicSend,
                    ruling,
                    "records are not in the order in which they were sent",
                    &how,
                );
            } else {
                *latest = (root, offset);
            }
        }
    }
}

/// A producer that has skipped sequence numbers sends them after all, or starts a new epoch.
#[derive(Default)]
pub(crate) struct SequenceGaps {
    /// The first sequence number that each producer has not sent.
    next: BTreeMap<Sequenced, i64>,
    /// By client and partition, while its latest batch lies beyond a gap.
    gaps: SortedMap<(NodeId, TopicPartition), Gap>,
}

type Sequenced = (TopicPartition, ProducerId, ProducerEpoch);

struct Gap {
    of: Sequenced,
    /// The sequence number after that batch.
    end: i64,
    refusals: u32,
}

/// Twice the batches that may be in flight behind one that never left its client.
const REFUSALS: u32 = 10;

impl Rule for SequenceGaps {
    const EVIDENCE: Tier = Tier::Requests;

    fn client_asked(&mut self, scene: &mut Scene<'_>, _: &Model, request: &Request) {
        let Request::Produce(produce) = request else { return };
        for (partition, batch) in produce
            .partitions
            .iter()
            .filter(|(_, batch)| batch.producer_id().0 >= 0)
        {
            let of = (*partition, batch.producer_id(), batch.producer_epoch());
            let first = i64::from(batch.base_sequence().0);
            let (next, end) = (self.next.entry(of).or_default(), first + i64::from(batch.count()));
            let open = self.gaps.remove(&(scene.node, *partition)).filter(|gap| gap.of == of);
            if first <= *next {
                *next = end.max(*next);
            } else {
                let refusals = open.map_or(0, |gap| gap.refusals);
                self.gaps.insert((scene.node, *partition), Gap { of, end, refusals });
            }
        }
    }

    fn client_answered(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        _: Option<(At, &Request)>,
        response: &Response,
    ) {
        let Response::Produce(body) = response else { return };
        for result in &body.partitions {
            let key = (scene.node, result.partition);
            let Some(gap) = self.gaps.get_mut(&key) else { continue };
            if result.error.is_ok() {
                // A leader accepts any sequence of a producer that it does not know.
                self.next.insert(gap.of, gap.end);
                self.gaps.remove(&key);
            } else if result.error == ErrorCode::OutOfOrderSequenceNumber {
                gap.refusals += 1;
                if gap.refusals == REFUSALS {
                    let (name, label, next) = (scene.name(), model.label(result.partition), self.next[&gap.of]);
                    let shape = "a producer is stuck behind a gap in its sequences";
                    violation!(scene, name, Check::L5 => shape,
                        "never sent sequence {next} to {label}, and {REFUSALS} later batches were refused");
                }
            }
        }
    }
}

/// A client waits before it repeats a request that has failed.
#[derive(Default)]
pub(crate) struct HastyRetries(SortedMap<(NodeId, ApiKey), (SimTime, u32)>);

/// Failed requests of one API per second that are tolerated: a process may have many clients and requests in flight.
const BURST: u32 = 500;

impl Rule for HastyRetries {
    const EVIDENCE: Tier = Tier::Requests;

    fn client_answered(&mut self, scene: &mut Scene<'_>, _: &Model, _: Option<(At, &Request)>, response: &Response) {
        if !response.errors().iter().any(|error| is_retriable(*error)) {
            return;
        }
        let (api, now, name) = (response.api_key(), scene.at.time, scene.name());
        let (since, count) = self.0.entry((scene.node, api)).or_default();
        if now.since(*since) > Duration::from_secs(1) {
            (*since, *count) = (now, 0);
        }
        *count += 1;
        if *count == BURST {
            let ruling = Ruling::allowed(Clause::Suspected, "or it has many clients");
            let shape = "a client retries without a back-off";
            scene.rule(Check::L11, ruling, shape, &Notes::default(), || {
                format!("{BURST} {api:?} requests of {name} failed within a second")
            });
        }
    }
}
