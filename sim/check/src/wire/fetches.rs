//! How much a fetch is given, and when (KIP-74): setting-not-kept, stalled-consumer, stale-tail and D3.

use core::time::Duration;

use broker_core::protocol::{FetchPartitionResponse, FetchResponse, RecordBatch};
use broker_core::types::{NodeId, Offset, TopicPartition};

use super::connections::Fetch;
use crate::deadline::{Excuses, Who};
use crate::history::{Link, SimTime};
use crate::log::format;
use crate::model::{Model, Partition, Scene};
use crate::verdict::Check;

/// Less than this is no delay.
const MOMENT: Duration = Duration::from_millis(100);
/// With so much room no record is left out of an answer.
const PLENTY: u32 = 1 << 20;
/// So many answers from one look to the next are compared with the logs.
const SAMPLES: usize = 16;

/// Answers to consumers, to be judged when all facts before them are known.
#[derive(Default)]
pub(super) struct Fetches(Vec<Given>);

struct Given {
    link: Link,
    asked: SimTime,
    answered: SimTime,
    partition: TopicPartition,
    high_watermark: Offset,
    /// Its first record, if any would have done and the fetch waited for all of its time.
    late: Option<Offset>,
}

impl Fetches {
    /// A fetch is answered whose turn came at `asked`.
    pub fn answered(
        &mut self,
        scene: &mut Scene<'_>,
        link: Link,
        asked: SimTime,
        fetch: &Fetch,
        answer: &FetchResponse,
    ) {
        if let Some(setting) = broken(scene, link.server, asked, fetch, answer) {
            let (client, server, waited) = (scene.name(), scene.nodes.named(link.server), scene.at.time.since(asked));
            let bytes: u64 = answer.partitions.iter().map(size).sum();
            scene.setting_not_kept(setting, || {
                format!("{server} gave {client} {bytes} bytes after {waited:.1?}")
            });
        }
        if scene.nodes.had_damage {
            check_intact(scene, link, answer);
        }
        if !fetch.is_of_consumer || self.0.len() == SAMPLES {
            return;
        }
        let Some(first) = answer.partitions.first().filter(|first| first.error.is_ok()) else {
            return;
        };
        let is_late = fetch.min_bytes <= 1 && scene.at.time.since(asked) >= fetch.max_wait;
        self.0.push(Given {
            link,
            asked,
            answered: scene.at.time,
            partition: first.partition,
            high_watermark: first.high_watermark,
            late: first.records.first().filter(|_| is_late).map(RecordBatch::base_offset),
        });
    }

    pub fn look(&mut self, scene: &mut Scene<'_>, model: &Model) {
        for given in self.0.drain(..) {
            if let Some(partition) = model.find(given.partition) {
                given.check(scene, model, partition);
            }
        }
    }
}

impl Given {
    fn check(&self, scene: &mut Scene<'_>, model: &Model, partition: &Partition) {
        let Some((leader, leading)) = partition.led_by(self.link.server, self.asked, scene.nodes) else {
            return;
        };
        let (client, server) = (scene.nodes.named(self.link.client), scene.nodes.named(self.link.server));
        let (label, said, ledger) = (&partition.label, self.high_watermark, &partition.ledger);
        // What earlier leaders have committed, this one learns only from its followers.
        let committed = |offset: Offset| {
            let commit = ledger.commits.get(ledger.count_below(offset));
            commit
                .filter(|_| offset >= leading.start && leader.epoch == partition.newest_epoch())
                .map(|commit| commit.at.time)
        };
        if committed(said).is_some_and(|at| at < self.asked) {
            let shape = "a fetch was answered with an older high watermark than its leader had";
            scene.violation(Check::StaleTail, shape, &partition.notes, || {
                format!(
                    "{server} said to {client} that {label} ends at {said}, and had committed more before it was asked"
                )
            });
        }
        if said > ledger.ever_end {
            let shape = "a leader reported an end offset above the high watermark";
            scene.violation(Check::UncommittedRead, shape, &partition.notes, || {
                format!("{server} said to {client} that {label} ends at {said}")
            });
        }
        let Some(since) = self.late.and_then(committed) else {
            return;
        };
        let delay = self.answered.since(since.max(self.asked));
        if delay > MOMENT + model.round_trips
            && since > self.asked
            && scene.undisturbed_for(Who::Servers, Excuses::Impairment) > Some(scene.at.time.since(self.asked))
        {
            let shape = "a fetch waited until its timeout although records had arrived";
            scene.violation(Check::StalledConsumer, shape, &partition.notes, || {
                format!("{server} gave {client} records of {label} {delay:.1?} after their commit")
            });
        }
    }
}

/// D3: what a disk has damaged is given to nobody.
fn check_intact(scene: &mut Scene<'_>, link: Link, answer: &FetchResponse) {
    let (client, server) = (scene.name(), scene.nodes.named(link.server));
    for batch in answer.partitions.iter().flat_map(|of| &of.records) {
        if batch.crc() != format::content(batch.bytes()) {
            scene.finds(Check::D3, "a damaged batch was served", || {
                format!(
                    "{server} gave {client} the batch at offset {}, whose checksum is wrong",
                    batch.base_offset()
                )
            });
        }
    }
}

fn size(answer: &FetchPartitionResponse) -> u64 {
    answer.records.iter().map(RecordBatch::size).sum()
}

/// The limit of its fetch that an answer does not keep to. A first batch is given whatever its size.
fn broken(
    scene: &Scene<'_>,
    server: NodeId,
    asked: SimTime,
    fetch: &Fetch,
    answer: &FetchResponse,
) -> Option<&'static str> {
    let (mut bytes, mut batches) = (0, 0);
    for of in &answer.partitions {
        let size = size(of);
        (bytes, batches) = (bytes + size, batches + of.records.len());
        if batches > 1 && size > u64::from(fetch.partition_bytes) {
            return Some(if fetch.is_of_consumer {
                "max.partition.fetch.bytes"
            } else {
                "replica.fetch.max.bytes"
            });
        }
    }
    if batches > 1 && bytes > u64::from(fetch.max_bytes) {
        return Some(if fetch.is_of_consumer {
            "fetch.max.bytes"
        } else {
            "replica.fetch.response.max.bytes"
        });
    }
    let is_all = |of: &FetchPartitionResponse| {
        of.records
            .last()
            .is_some_and(|last| last.next_offset() == of.high_watermark)
    };
    let is_early = fetch.is_of_consumer
        && (1..u64::from(fetch.min_bytes)).contains(&bytes)
        && fetch.max_bytes.min(fetch.partition_bytes) >= PLENTY.max(fetch.min_bytes.saturating_mul(2))
        && answer.partitions.iter().all(is_all)
        && scene.is_early(server, asked, fetch.max_wait);
    is_early.then_some("fetch.min.bytes")
}
