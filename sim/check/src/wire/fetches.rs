//! Fetch sessions and the contents of Fetch responses (KIP-74, KIP-227).

use broker_core::protocol::{IsolationLevel, Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::{Link, SimTime};

use crate::model::wire::{Asked, Connection, Exchange, ROOMY_FETCH};
use crate::model::{Model, Nodes, Partition, Scene, format};
use crate::rule::{Rule, Tier, violation};
use crate::verdict::{Check, Clause, Ruling};

/// The epochs of a fetch session are consecutive.
#[derive(Default)]
pub(crate) struct FetchSessions;

impl Rule for FetchSessions {
    const EVIDENCE: Tier = Tier::Requests;

    #[inline]
    fn request_sent(&mut self, scene: &mut Scene<'_>, _: &Model, connection: &Connection, request: &Request) {
        let [(last_session, last), (session, epoch)] = connection.fetch_epochs;
        if matches!(request, Request::Fetch(_)) && session == last_session && epoch > 0 && last > 0 && epoch - 1 != last
        {
            violation!(scene, scene.name(), Check::WrongAnswer => "the epochs of a fetch session are not consecutive",
                "sent a fetch with session epoch {epoch} after one with epoch {last}");
        }
    }
}

/// How many responses per tick are compared with the ledger.
const SAMPLES: usize = 16;

/// A Fetch response has intact batches and the leader's current high watermark.
#[derive(Default)]
pub(crate) struct FetchContents {
    /// The fetch's turn and the high watermark in its response. They are checked at the next tick, since the checks may see
    /// a response before the facts that preceded it.
    samples: Vec<(Link, SimTime, TopicPartition, Offset)>,
}

impl Rule for FetchContents {
    const EVIDENCE: Tier = Tier::Brokers;

    #[inline]
    fn response_sent(&mut self, scene: &mut Scene<'_>, model: &Model, exchange: &Exchange, response: &Response) {
        let (Asked::Fetch(fetch), Response::Fetch(response)) = (&exchange.asked, response) else {
            return;
        };
        if scene.nodes.had_damage {
            let batches = response.partitions.iter().flat_map(|partition| &partition.records);
            for batch in batches.filter(|batch| format::is_corrupt(batch)) {
                let ruling = match model.config.trial_verify_reads {
                    true => Ruling::Violation,
                    false => Clause::UnverifiedRead.into(),
                };
                exchange.rule(scene, Check::D3, ruling, "a corrupt batch was served", || {
                    format!(
                        "the response has a batch with a wrong CRC at offset {}",
                        batch.base_offset()
                    )
                });
            }
        }
        if fetch.is_of_consumer
            && self.samples.len() < SAMPLES
            && let Some(first) = response.partitions.first().filter(|first| first.error.is_ok())
        {
            self.samples
                .push((exchange.link, exchange.turn, first.partition, first.high_watermark));
        }
    }

    fn tick(&mut self, scene: &mut Scene<'_>, model: &Model, _awaited: &[NodeId], _hindered: &[NodeId]) {
        for (link, turn, id, reported) in self.samples.drain(..) {
            let Some(partition) = model
                .find(id)
                .filter(|of| of.led_by(link.server, turn, scene.nodes).is_some())
            else {
                continue;
            };
            let (check, shape) = if reported > partition.ledger.ever_end {
                (
                    Check::UncommittedRead,
                    "a leader reported an end offset above the high watermark",
                )
            } else if partition
                .committed_by(link.server, reported, scene.nodes)
                .is_some_and(|at| at < turn)
            {
                (
                    Check::StaleTail,
                    "a Fetch response had an older high watermark than the leader",
                )
            } else {
                continue;
            };
            let (client, server) = (scene.nodes.named(link.client), scene.nodes.named(link.server));
            scene.violation(check, shape, &partition.notes, || {
                format!(
                    "{server} reported high watermark {reported} of {} to {client} at {turn} or later",
                    partition.label
                )
            });
        }
    }
}

/// When a response has no room for all partitions, they take turns.
#[derive(Default)]
pub(crate) struct FetchFairness {
    /// What the small fetches of each connection ask for, by the number of the connection.
    sessions: SortedMap<usize, SortedMap<TopicPartition, Wanted>>,
}

#[derive(Default)]
struct Wanted {
    from: Offset,
    /// The high watermark or the last stable offset, as the leader last reported it.
    end: Offset,
    /// How many consecutive responses had none of its records although there were some.
    skipped: usize,
}

impl Rule for FetchFairness {
    const EVIDENCE: Tier = Tier::Requests;

    #[inline]
    fn request_sent(&mut self, _: &mut Scene<'_>, _: &Model, connection: &Connection, request: &Request) {
        let Request::Fetch(fetch) = request else { return };
        if fetch.max_bytes >= ROOMY_FETCH {
            return;
        }
        let session = self.sessions.entry(connection.link.number).or_default();
        session.retain(|id, _| match fetch.metadata.epoch {
            // These epochs mark a full fetch.
            -1 | 0 => fetch.partitions.iter().any(|wanted| wanted.partition == *id),
            _ => !fetch.forgotten.contains(id),
        });
        for of in &fetch.partitions {
            session.entry(of.partition).or_default().from = of.fetch_offset;
        }
    }

    #[inline]
    fn response_received(&mut self, scene: &mut Scene<'_>, model: &Model, exchange: &Exchange, response: &Response) {
        let (Asked::Fetch(fetch), Response::Fetch(response)) = (&exchange.asked, response) else {
            return;
        };
        let Some(session) = self
            .sessions
            .get_mut(&exchange.link.number)
            .filter(|_| !fetch.is_of_metadata && response.throttle_time_ms == 0)
        else {
            return;
        };
        // By then each of the others could have had two turns.
        let limit = 2 * session.len() + 1;
        for (id, wanted) in session.iter_mut() {
            let got = response.partitions.iter().find(|of| of.partition == *id);
            wanted.end = got.map_or(wanted.end, |got| match fetch.isolation {
                IsolationLevel::ReadUncommitted => got.high_watermark,
                IsolationLevel::ReadCommitted => got.last_stable_offset,
            });
            let is_served = got.is_some_and(|got| {
                !got.records.is_empty()
                    || !got.error.is_ok()
                    || got.diverging_epoch.is_some()
                    || got.preferred_read_replica.is_some()
            });
            // `unjustified-throttle` judges what a leader withholds. Its response may come before that fact, or late.
            let may_be_withheld = || {
                !fetch.is_of_consumer
                    && model
                        .limits
                        .may_have_listed(scene, exchange.link.server, *id, exchange.sent)
            };
            wanted.skipped = if is_served || wanted.from >= wanted.end || may_be_withheld() {
                0
            } else {
                wanted.skipped + 1
            };
            if wanted.skipped == limit {
                violation!(scene, exchange, Check::StalledConsumer => "a partition does not get its turn in Fetch responses",
                    "the client waits for records of {}, which {limit} responses in a row have left out", model.label(*id));
            }
        }
    }

    fn disconnected(&mut self, _: &mut Scene<'_>, _: &Model, connection: &Connection) {
        self.sessions.remove(&connection.link.number);
    }
}

impl Partition {
    /// When `leader` committed the record at `offset`, if it appended it in the newest epoch. What earlier leaders
    /// committed, it learns only from its followers.
    fn committed_by(&self, leader: NodeId, offset: Offset, nodes: &Nodes) -> Option<SimTime> {
        let (replica, leading) = self.led_by(leader, SimTime(u64::MAX), nodes)?;
        let commit = self.ledger.commits.get(self.ledger.count_below(offset))?;
        (offset >= leading.start && replica.epoch == self.newest_epoch()).then_some(commit.at.time)
    }
}
