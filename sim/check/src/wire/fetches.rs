//! Fetch sessions and the contents of Fetch responses (KIP-74, KIP-227).

use broker_core::protocol::{IsolationLevel, Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::{Link, SimTime};

use crate::model::wire::{Connection, Exchange, LARGE_FETCH_BYTES, RequestSummary};
use crate::model::{Context, Model, Nodes, Partition, format};
use crate::rule::{EvidenceLevel, Rule, violation};
use crate::verdict::{Check, Classification, Clause};

/// The epochs of a fetch session are consecutive.
#[derive(Default)]
pub(crate) struct FetchSessions;

impl Rule for FetchSessions {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Requests;

    #[inline]
    fn request_sent(&mut self, ctx: &mut Context<'_>, _: &Model, connection: &Connection, request: &Request) {
        let [(last_session, last), (session, epoch)] = connection.fetch_epochs;
        if matches!(request, Request::Fetch(_)) && session == last_session && epoch > 0 && last > 0 && epoch - 1 != last
        {
            violation!(ctx, ctx.name(), Check::WrongResponse => "the epochs of a fetch session are not consecutive",
                "sent a fetch with session epoch {epoch} after one with epoch {last}");
        }
    }
}

/// How many responses per tick are compared with the committed log.
const SAMPLES: usize = 16;

/// A Fetch response has intact batches and the leader's current high watermark.
#[derive(Default)]
pub(crate) struct FetchContents {
    /// The sampled fetches, each with the time when the broker could start on it and the high watermark in its
    /// response. They are checked at the next tick, because a rule may see a response before the events that preceded
    /// it.
    samples: Vec<(Link, SimTime, TopicPartition, Offset)>,
}

impl Rule for FetchContents {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    #[inline]
    fn response_sent(&mut self, ctx: &mut Context<'_>, model: &Model, exchange: &Exchange, response: &Response) {
        let (RequestSummary::Fetch(fetch), Response::Fetch(response)) = (&exchange.requested, response) else {
            return;
        };
        if ctx.nodes.had_damage {
            let batches = response.partitions.iter().flat_map(|partition| &partition.records);
            for batch in batches.filter(|batch| format::is_corrupt(batch)) {
                let class = match model.config.trial_verify_reads {
                    true => Classification::Violation,
                    false => Clause::UnverifiedRead.into(),
                };
                exchange.rule(ctx, Check::D3, class, "a corrupt batch was served", || {
                    format!(
                        "the response has a batch with a wrong CRC at offset {}",
                        batch.base_offset()
                    )
                });
            }
        }
        if fetch.is_from_consumer
            && self.samples.len() < SAMPLES
            && let Some(first) = response.partitions.first().filter(|first| first.error.is_ok())
        {
            self.samples
                .push((exchange.link, exchange.ready_at, first.partition, first.high_watermark));
        }
    }

    fn tick(&mut self, ctx: &mut Context<'_>, model: &Model, _awaited: &[NodeId], _hindered: &[NodeId]) {
        for (link, ready_at, id, reported) in self.samples.drain(..) {
            let Some(partition) = model
                .find(id)
                .filter(|of| of.led_by(link.server, ready_at, ctx.nodes).is_some())
            else {
                continue;
            };
            let (check, category) = if reported > partition.committed_log.ever_end {
                (
                    Check::UncommittedRead,
                    "a leader reported an end offset above the high watermark",
                )
            } else if partition
                .committed_by(link.server, reported, ctx.nodes)
                .is_some_and(|at| at < ready_at)
            {
                (
                    Check::StaleTail,
                    "a Fetch response had an older high watermark than the leader",
                )
            } else {
                continue;
            };
            let (client, server) = (ctx.nodes.named(link.client), ctx.nodes.named(link.server));
            ctx.violation(check, category, &partition.notes, || {
                format!(
                    "{server} reported high watermark {reported} of {} to {client} at {ready_at} or later",
                    partition.label
                )
            });
        }
    }
}

/// When a response is too small for all partitions, they take turns.
#[derive(Default)]
pub(crate) struct FetchFairness {
    /// The partitions requested by fetches with a small byte limit, by connection number.
    sessions: SortedMap<usize, SortedMap<TopicPartition, RequestedPartition>>,
}

#[derive(Default)]
struct RequestedPartition {
    from: Offset,
    /// The high watermark or the last stable offset, as the leader last reported it.
    end: Offset,
    /// The number of consecutive responses that omitted the partition's records although some were available.
    skipped: usize,
}

impl Rule for FetchFairness {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Requests;

    #[inline]
    fn request_sent(&mut self, _: &mut Context<'_>, _: &Model, connection: &Connection, request: &Request) {
        let Request::Fetch(fetch) = request else { return };
        if fetch.max_bytes >= LARGE_FETCH_BYTES {
            return;
        }
        let session = self.sessions.entry(connection.link.number).or_default();
        session.retain(|id, _| match fetch.metadata.epoch {
            // These epochs mark a full fetch.
            -1 | 0 => fetch.partitions.iter().any(|requested| requested.partition == *id),
            _ => !fetch.forgotten.contains(id),
        });
        for of in &fetch.partitions {
            session.entry(of.partition).or_default().from = of.fetch_offset;
        }
    }

    #[inline]
    fn response_received(&mut self, ctx: &mut Context<'_>, model: &Model, exchange: &Exchange, response: &Response) {
        let (RequestSummary::Fetch(fetch), Response::Fetch(response)) = (&exchange.requested, response) else {
            return;
        };
        let Some(session) = self
            .sessions
            .get_mut(&exchange.link.number)
            .filter(|_| !fetch.is_metadata_fetch && response.throttle_time_ms == 0)
        else {
            return;
        };
        // After this many responses, every other partition could have had two turns.
        let limit = 2 * session.len() + 1;
        for (id, requested) in session.iter_mut() {
            let got = response.partitions.iter().find(|of| of.partition == *id);
            requested.end = got.map_or(requested.end, |got| match fetch.isolation {
                IsolationLevel::ReadUncommitted => got.high_watermark,
                IsolationLevel::ReadCommitted => got.last_stable_offset,
            });
            let is_served = got.is_some_and(|got| {
                !got.records.is_empty()
                    || !got.error.is_ok()
                    || got.diverging_epoch.is_some()
                    || got.preferred_read_replica.is_some()
            });
            // Leave throttled partitions to `unjustified-throttle`. Only "may have" is known, because the response can
            // arrive before the throttle's event, or long after it.
            let may_be_withheld = || {
                !fetch.is_from_consumer
                    && model
                        .limits
                        .may_have_throttled(ctx, exchange.link.server, *id, exchange.sent)
            };
            requested.skipped = if is_served || requested.from >= requested.end || may_be_withheld() {
                0
            } else {
                requested.skipped + 1
            };
            if requested.skipped == limit {
                violation!(ctx, exchange, Check::StalledConsumer => "a partition does not get its turn in Fetch responses",
                    "the client waits for records of {}, which {limit} responses in a row have left out", model.label(*id));
            }
        }
    }

    fn disconnected(&mut self, _: &mut Context<'_>, _: &Model, connection: &Connection) {
        self.sessions.remove(&connection.link.number);
    }
}

impl Partition {
    /// When `leader` committed the record at `offset`, provided that it appended the record in the newest epoch. Older
    /// records are excluded, since a new leader learns that they are committed only from its followers' fetches.
    fn committed_by(&self, leader: NodeId, offset: Offset, nodes: &Nodes) -> Option<SimTime> {
        let (replica, leading) = self.led_by(leader, SimTime(u64::MAX), nodes)?;
        let commit = self.committed_log.commits.get(self.committed_log.count_below(offset))?;
        (offset >= leading.start && replica.epoch == self.newest_epoch()).then_some(commit.at.time)
    }
}
