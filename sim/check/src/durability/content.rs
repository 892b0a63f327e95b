//! phantom and corruption: every committed or delivered record was sent, with that content and to that partition.

use broker_core::types::Timestamp;
use sim_events::history::{At, PolledRecord};

use super::Site;
use crate::Finish;
use crate::model::names::record_name;
use crate::model::placement::PlacedBatch;
use crate::model::reads::Poll;
use crate::model::sends::Send;
use crate::model::{CLOCKS, Model, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::Check;

#[derive(Default)]
pub(crate) struct Content {
    /// The records that were delivered but not committed: when, and from which partition.
    uncommitted: Vec<(At, usize, PolledRecord)>,
}

impl Rule for Content {
    const EVIDENCE: Tier = Tier::Brokers;

    fn polled(&mut self, scene: &mut Scene<'_>, _: &Model, _: &[PolledRecord], poll: &Poll) {
        self.uncommitted.extend(
            poll.uncommitted
                .iter()
                .map(|record| (scene.at, poll.partition, *record)),
        );
    }

    fn batch_placed(&mut self, scene: &mut Scene<'_>, model: &Model, placed: &PlacedBatch) {
        let (partition, sends) = (&model.partitions[placed.partition], &model.sends);
        let batch = &partition.ledger.batches[placed.batch];
        let at = partition.ledger.commits.at(placed.batch).at;
        let topic = partition
            .topic
            .and_then(|topic| sends.topic_index(&model.topics[topic].name));
        for record in &placed.records {
            let (send, fingerprint) = (record.send.map(|send| sends.sends.at(send)), record.record.fingerprint);
            let site = Site::new(model, partition, record.offset, record.record.uid);
            let is_as_acked = |send: Send| {
                (send.fingerprint, Some(send.topic)) == (fingerprint, topic)
                    && sends.ack(send).is_some_and(|ack| ack.partition == placed.partition)
            };
            if !send.is_some_and(is_as_acked) {
                check_record(scene, site, at, fingerprint, "committed");
            }
            if let Some(last) = send.filter(|_| record.offset.next() == batch.next) {
                let first = placed.records[0].send.map_or(last, |first| sends.sends.at(first));
                check_timestamp(scene, site, at, (first, last), batch.timestamp);
            }
        }
    }

    fn finish(&mut self, scene: &mut Scene<'_>, model: &Model, _: &Finish<'_>) {
        for &(at, index, record) in &self.uncommitted {
            let site = Site::new(model, &model.partitions[index], record.offset, record.uid);
            check_record(scene, site, at, record.fingerprint, "delivered");
        }
    }
}

fn check_record(scene: &mut Scene<'_>, site: Site<'_>, at: At, fingerprint: u32, how: &str) {
    let (model, partition) = (site.model, site.partition);
    let Some(send) = site.uid.and_then(|uid| model.sends.find(uid)) else {
        let shape = format!("a record that nobody sent was {how}");
        return site.violation(scene, at, Check::Phantom, &shape, || {
            format!("{} was never sent", record_name(site.uid))
        });
    };
    let topic = model.sends.topic(send);
    let acked = model.sends.ack(send).map(|ack| &model.partitions[ack.partition]);
    let elsewhere = acked.filter(|acked| acked.id != partition.id && !partition.is_replaced_by(acked));
    let moved = "a record is not in the partition that it was sent to";
    let (shape, why) = if fingerprint != send.fingerprint {
        (
            "a record's content is not what was sent",
            format!(
                "was sent with fingerprint {:08x} but has {fingerprint:08x}",
                send.fingerprint
            ),
        )
    } else if partition
        .topic
        .is_some_and(|index| *model.topics[index].name != *topic.0)
    {
        (moved, format!("was sent to {topic}"))
    } else if let Some(acked) = elsewhere {
        (moved, format!("was acknowledged for {}", acked.label))
    } else {
        return;
    };
    site.violation(scene, at, Check::Corruption, shape, || {
        format!("{} {why}", model.sends.record(send))
    });
}

/// A batch's largest timestamp lies between the send of its last record and its commit.
fn check_timestamp(
    scene: &mut Scene<'_>,
    site: Site<'_>,
    committed: At,
    (first, last): (Send, Send),
    largest: Timestamp,
) {
    let sends = &site.model.sends;
    let Some(backdated) = sends.behind(last) else { return };
    let earliest = scene.nodes.wall(last.invoked.time).0 - backdated.as_millis() as i64 - CLOCKS;
    let latest = scene.nodes.wall(committed.time).0 + CLOCKS;
    if (earliest..=latest).contains(&largest.0) {
        return;
    }
    // The producer's clock stamps a record, or the leader's.
    let clocks = site
        .partition
        .replicas
        .iter()
        .map(|replica| replica.node)
        .chain([sends.nodes[last.program as usize]]);
    let error = scene.nodes.clocks.error(clocks, first.invoked.time, committed.time);
    if !(earliest - error.behind..=latest + error.ahead).contains(&largest.0) {
        let shape = "a record has a timestamp that nobody gave it";
        site.violation(scene, committed, Check::Corruption, shape, || {
            format!("the batch of {} has timestamp {}", sends.record(last), largest.0)
        });
    }
}
