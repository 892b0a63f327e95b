//! Tests of a single replica: checkpoints, and truncation near the log start offset.

use super::*;
use crate::fixtures;
use crate::log::LogConfig;
use crate::machine::{Instant, Now, Outbox};
use crate::random::Random;
use crate::replica::checkpoint::{self, Checkpoint};
use crate::types::{ProducerEpoch, ProducerId, Sequence, TopicId};

/// A log with one record for each of the given epochs.
fn log_of(ctx: &mut Context<'_>, id: TopicPartition, epochs: &[i32]) -> Log {
    let mut log = Log::new(id, LogConfig::PLAIN, Offset::ZERO);
    for epoch in epochs {
        let mut batch = crate::protocol::BatchBuilder::new();
        batch.push(ctx.wall, None, None, &[]);
        log.append_as_leader(ctx, &batch.build(), LeaderEpoch(*epoch))
            .expect("it is taken");
    }
    log
}

#[test]
fn a_checkpoint_counts_only_for_the_records_that_it_was_written_for() {
    let (mut rng, mut out) = (Random::new(1, "partition"), Outbox::default());
    let mut ctx = Context::new(Now::at(Instant(0)), &mut rng, &mut out);
    let id = TopicPartition::new(TopicId(100), 0);
    let written = Checkpoint::of(&log_of(&mut ctx, id, &[0, 1, 1, 2]), Offset(3)).expect("three are committed");
    let read = checkpoint::decode(&checkpoint::encode([(id, written)].into_iter()))[&id];
    let found: [(&[i32], i64); 6] = [
        (&[0, 1, 1, 2], 3),
        (&[0, 1], 2),
        (&[], 0),
        (&[0, 0], 0),
        (&[0, 0, 0, 0], 0),
        (&[0, 1, 3], 0),
    ];
    for (epochs, committed) in found {
        assert_eq!(
            read.committed_in(&log_of(&mut ctx, id, epochs)),
            Offset(committed),
            "{epochs:?}"
        );
    }
}

#[test]
fn a_log_that_may_part_from_its_leader_in_what_that_has_deleted_starts_anew() {
    for (leader_start, start) in [(2, 0), (3, 3)] {
        let (mut rng, mut out) = (Random::new(1, "partition"), Outbox::default());
        let mut ctx = Context::new(Now::at(Instant(0)), &mut rng, &mut out);
        let id = TopicPartition::new(TopicId(100), 0);
        let log = log_of(&mut ctx, id, &[0; 5]);
        let mut partition = Partition::new(id, TopicConfig::default(), Quirks::NONE, log, Offset(5));
        let diverging = EpochEndOffset {
            leader_epoch: LeaderEpoch(0),
            end_offset: Offset(3),
        };
        partition.truncate_at_divergence(&mut ctx, diverging, Offset(leader_start));
        assert_eq!(
            (partition.log.log_start_offset(), partition.log.log_end_offset()),
            (Offset(start), Offset(3))
        );
    }
}

#[test]
fn a_follower_that_ends_where_its_leader_starts_must_have_what_was_deleted() {
    let (mut rng, mut out) = (Random::new(1, "partition"), Outbox::default());
    let mut ctx = Context::new(Now::at(Instant(0)), &mut rng, &mut out);
    let id = TopicPartition::new(TopicId(100), 0);
    let mut log = log_of(&mut ctx, id, &[0, 1, 2]);
    log.raise_start(&mut ctx, Offset(2), Offset(3), StartCause::Leader);
    let partition = Partition::new(id, TopicConfig::default(), Quirks::NONE, log, Offset(3));
    for (start, epoch, parts) in [(0, 0, true), (0, 1, false), (2, 0, false)] {
        let fetch = FetchPartition {
            last_fetched_epoch: Some(LeaderEpoch(epoch)),
            log_start_offset: Offset(start),
            ..fixtures::fetch_partition(id, Offset(2), 1)
        };
        assert_eq!(partition.divergence(&fetch).is_some(), parts, "{fetch:?}");
    }
}

#[test]
fn a_log_that_parts_from_its_leader_before_its_start_starts_anew() {
    for (parts_at, start) in [(18, 18), (20, 20), (25, 20)] {
        let (mut rng, mut out) = (Random::new(1, "partition"), Outbox::default());
        let mut ctx = Context::new(Now::at(Instant(0)), &mut rng, &mut out);
        let (id, config) = (TopicPartition::new(TopicId(100), 0), TopicConfig::default());
        let log = Log::new(id, LogConfig::of_topic(&config, 0, Quirks::NONE), Offset(20));
        let mut partition = Partition::new(id, config, Quirks::NONE, log, Offset(20));
        partition.truncate_at_divergence(
            &mut ctx,
            EpochEndOffset {
                leader_epoch: LeaderEpoch(0),
                end_offset: Offset(parts_at),
            },
            Offset(5),
        );
        assert_eq!(
            (partition.log.log_start_offset(), partition.high_watermark),
            (Offset(start), Offset(start))
        );
    }
}

#[test]
fn a_truncation_that_leaves_only_deleted_records_forgets_their_producers() {
    for (diverges_at, is_remembered) in [(2, false), (3, false), (4, true)] {
        let mut rng = Random::new(1, "partition");
        let mut out = Outbox::default();
        let mut ctx = Context::new(Now::at(Instant(0)), &mut rng, &mut out);
        let id = TopicPartition::new(TopicId(100), 0);
        let mut log = log_of(&mut ctx, id, &[]);
        for sequence in [0, 2, 4] {
            let mut builder = crate::protocol::BatchBuilder::new();
            builder.push(ctx.wall, None, None, &[]);
            builder.push(ctx.wall, None, None, &[]);
            let batch = builder
                .build()
                .with_producer(ProducerId(7), ProducerEpoch(0), Sequence(sequence));
            log.append_as_leader(&mut ctx, &batch, LeaderEpoch(0)).unwrap();
        }
        log.raise_start(&mut ctx, Offset(2), Offset(6), StartCause::Leader);
        let mut partition = Partition::new(id, TopicConfig::default(), Quirks::NONE, log, Offset(6));
        partition.truncate(&mut ctx, Offset(diverges_at), TruncationCause::DivergingEpoch);
        assert_eq!(
            partition.log.producers().get(ProducerId(7)).is_some(),
            is_remembered,
            "{diverges_at}"
        );
    }
}
