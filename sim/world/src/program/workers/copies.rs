//! Copies of failed records in retry and dead-letter topics.

use broker_core::protocol::Header;
use sim_events::history::{Hop, ProcessOutcome, SimTime, Uid};

use super::commits::Commits;
use crate::program::hop;
use crate::program::producer::{ProducerClient, ProducerRecord};
use crate::program::received::ConsumerRecord;
use crate::program::work::Work;

/// Copies a failed record to `topic`, and ends `work` once the copy is acknowledged. With `not_before`, the copy is a
/// retry for that time, and otherwise a dead letter. Returns false if the send failed inside a transaction, which must
/// then be aborted.
///
/// Without a transaction, the send is retried until it is acknowledged, because a duplicate is better than a lost
/// record.
pub(super) async fn forward(
    producer: &ProducerClient,
    commits: &mut Commits,
    (record, work): (&ConsumerRecord, Work),
    topic: &str,
    not_before: Option<SimTime>,
) -> bool {
    let origin = hop::read(record.headers()).map(|hop| hop.origin).or(record.uid());
    let hop = Hop {
        // A real client's record may have no uid.
        origin: origin.unwrap_or(Uid(0)),
        from: (record.partition_id(), record.offset()),
        attempts: work.attempt(),
        not_before,
        dead_letter: not_before.is_none(),
    };
    // Copy the record's headers, except those that describe its previous hop.
    let original = hop::without_hop(record.headers());
    let headers: Vec<Header> = original.cloned().chain(hop::headers(&hop)).collect();
    loop {
        let delivery = producer.send(ProducerRecord::copy_of(record, topic).headers(headers.clone()));
        let uid = delivery.uid();
        if delivery.await.is_ok() {
            work.end(match hop.dead_letter {
                true => ProcessOutcome::DeadLettered(uid),
                false => ProcessOutcome::Retried(uid),
            });
            return true;
        }
        if commits.is_transactional() {
            commits.send_failed(work);
            return false;
        }
    }
}
