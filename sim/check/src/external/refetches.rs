//! Finds a consumer that does not move past a transaction marker.
//!
//! An application may seek back to a record in order to retry it. But it never sees a marker, so refetching one cannot
//! be intentional.

use broker_core::protocol::{RecordBatch, Request, Response};
use broker_core::sorted::SortedMap;
use broker_core::types::{NodeId, Offset, TopicPartition};
use sim_events::history::At;

use crate::model::witness::Subject;
use crate::model::{Context, Evidence, Model};

pub(super) const CATEGORY: &str = "a consumer keeps fetching the same transaction marker";

/// The consecutive deliveries of a marker that count as stuck. Restarts and rebalances repeat only a few fetches.
const REPEATS: u32 = 100;

#[derive(Default)]
pub(super) struct Refetches(SortedMap<(NodeId, TopicPartition), Streak>);

/// Consecutive fetch responses that contained only the marker at `offset`.
#[derive(Clone, Copy)]
struct Streak {
    offset: Offset,
    since: At,
    responses: u32,
}

impl Refetches {
    pub fn on_request(&mut self, node: NodeId, request: &Request) {
        if let Request::Fetch(fetch) = request {
            for requested in &fetch.partitions {
                self.fetches((node, requested.partition), requested.fetch_offset);
            }
        }
    }

    pub fn received(&mut self, ctx: &Context<'_>, model: &Model, response: &Response) -> Option<Evidence> {
        let Response::Fetch(body) = response else { return None };
        let mut stuck = None;
        for read in body
            .partitions
            .iter()
            .filter(|read| read.records.iter().all(RecordBatch::is_control))
        {
            if let Some(marker) = read.records.first()
                && let Some(streak) = self.on_marker((ctx.node, read.partition), marker.base_offset(), ctx.at)
            {
                stuck = Some((read.partition, streak));
            }
        }
        let (partition, Streak { offset, since, .. }) = stuck.filter(|_| model.contract.is_under_test(ctx.node))?;
        let text = format!(
            "{} fetched offset {offset} of {} {REPEATS} times in a row, although each response had the transaction \
             marker at that offset",
            ctx.name(),
            model.label(partition)
        );
        let subject = Subject {
            nodes: vec![ctx.node],
            summary: Some(CATEGORY.to_owned()),
            cause: Some("its client does not advance after a response that has no record".to_owned()),
            ..Subject::during(since..ctx.at)
        };
        Some(
            Evidence::from(text)
                .because(since, "it first received the marker")
                .about(subject),
        )
    }

    fn fetches(&mut self, key: (NodeId, TopicPartition), offset: Offset) {
        if self.0.get(&key).is_some_and(|streak| streak.offset != offset) {
            self.0.remove(&key);
        }
    }

    /// Counts a response, and returns the streak when it reaches [`REPEATS`].
    fn on_marker(&mut self, key: (NodeId, TopicPartition), offset: Offset, at: At) -> Option<Streak> {
        self.fetches(key, offset);
        let streak = self.0.entry(key).or_insert(Streak {
            offset,
            since: at,
            responses: 0,
        });
        streak.responses += 1;
        (streak.responses == REPEATS).then_some(*streak)
    }
}

#[cfg(test)]
mod tests {
    use broker_core::types::{PartitionIndex, TopicId};

    use super::*;

    /// Whether a client counts as stuck if it receives the marker at offset 7 many times, and fetches `next` after
    /// each.
    fn is_stuck(next: i64) -> bool {
        let partition = TopicPartition {
            topic: TopicId(1),
            partition: PartitionIndex(0),
        };
        let (mut refetches, key) = (Refetches::default(), (NodeId(1), partition));
        (0..2 * REPEATS).any(|_| {
            let streak = refetches.on_marker(key, Offset(7), At::default());
            refetches.fetches(key, Offset(next));
            streak.is_some()
        })
    }

    #[test]
    fn a_client_that_moves_on_before_it_seeks_back_is_not_stuck() {
        assert!(is_stuck(7));
        assert!(!is_stuck(8));
    }
}
