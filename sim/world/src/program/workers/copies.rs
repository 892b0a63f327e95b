//! Copies of failed records in retry and dead-letter topics.

use broker_core::protocol::Header;
use sim_events::history::{Hop, ProcessOutcome, SimTime, Uid};

use super::commits::Commits;
use crate::program::hop;
use crate::program::producer::{ProducerClient, ProducerRecord};
use crate::program::received::ConsumerRecord;
use crate::program::work::Work;

/// Ends failed work with an acknowledged copy of its record in `topic`: one to be tried again from `not_before` on, or without
/// that a dead letter. False if the copy has failed, and its transaction with it.
///
/// Without a transaction it sends until a copy is acknowledged: a record without a copy would be lost, two copies are only two.
pub(super) async fn hand_on(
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
    // The record's headers are copied, except those of its last hop.
    let theirs = hop::without_hop(record.headers());
    let headers: Vec<Header> = theirs.cloned().chain(hop::headers(&hop)).collect();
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
