//! The simulated disk and real files must behave the same, both for single operations and as the storage of a log.

use std::fs;
use std::path::Path;

use broker_core::config::Limit;
use broker_core::disk::{DiskOp, DiskReply, FileName};
use broker_core::log::{Log, LogConfig};
use broker_core::protocol::BatchBuilder;
use broker_core::trace::ReplicaRole;
use broker_core::types::{Compression, LeaderEpoch, Offset};
use codecs::CODECS;
use proptest::prelude::*;
use proptest::sample::Index;
use sim_world::world::Disk;
use tests::data_folder::DataFolder;
use tests::replica::{PARTITION, Replica, Storage};

use super::TempDir;

/// Checks that both disks have the same files with the same contents.
fn are_alike(simulated: &mut Disk, real: &mut DataFolder, folder: &Path) -> Result<(), TestCaseError> {
    let Some(DiskReply::Files(files)) = simulated.execute(DiskOp::List) else {
        panic!("it lists its files");
    };
    let Ok(Some(DiskReply::Files(real))) = real.execute(DiskOp::List) else {
        panic!("it lists its files");
    };
    prop_assert_eq!(&files, &real);
    for (file, len) in files {
        let bytes = match simulated.execute(DiskOp::Read { file, at: 0, len }) {
            Some(DiskReply::Data(bytes)) => bytes,
            other => panic!("a read gives data, not {other:?}"),
        };
        let real = fs::read(folder.join(file.to_string())).expect("it is there");
        prop_assert!(bytes == real, "{file:?} differs");
    }
    Ok(())
}

fn config(cases: u32) -> ProptestConfig {
    ProptestConfig {
        failure_persistence: None,
        ..ProptestConfig::with_cases(cases)
    }
}

// ---- operation by operation

fn operation() -> impl Strategy<Value = DiskOp> {
    let file = prop_oneof![
        Just(FileName::QuorumState),
        (0..3_i64).prop_map(|base| FileName::Segment {
            partition: PARTITION,
            base_offset: Offset(base),
        }),
    ];
    let bytes = prop::collection::vec(any::<u8>(), 0..1500);
    let at = 0..3000_u64;
    (0..9, file, at, bytes).prop_map(|(kind, file, at, bytes)| match kind {
        0..=3 => DiskOp::Write {
            file,
            at,
            bytes: bytes.into(),
        },
        4 => DiskOp::Truncate { file, len: at },
        5 => DiskOp::Replace {
            file,
            bytes: bytes.into(),
        },
        6 => DiskOp::Remove { file },
        7 => DiskOp::Sync { file },
        _ => DiskOp::Read {
            file,
            at,
            len: bytes.len() as u64,
        },
    })
}

/// Clamps an operation to what nodes really do: they never write beyond the end of a file, or truncate a file to a
/// greater length.
fn within(operation: DiskOp, files: &[(FileName, u64)]) -> DiskOp {
    let named = |name: FileName| files.iter().find(|(file, _)| *file == name);
    let length = |name: FileName| named(name).map_or(0, |(_, len)| *len);
    match operation {
        DiskOp::Write { file, at, bytes } => DiskOp::Write {
            file,
            at: at.min(length(file)),
            bytes,
        },
        DiskOp::Truncate { file, len } => DiskOp::Truncate {
            file,
            len: len.min(length(file)),
        },
        other => other,
    }
}

pub fn of_operations() {
    proptest!(config(24), |(script in prop::collection::vec((operation(), any::<bool>()), 1..40))| {
        let folder = TempDir::new();
        let mut simulated = Disk::default();
        let mut real = DataFolder::open(&folder.0).expect("it is there");
        for (operation, is_killed) in script {
            let operation = within(operation, &simulated.list());
            let replies = (simulated.execute(operation.clone()), real.execute(operation.clone()));
            let (simulated_reply, real_reply) = (format!("{:?}", replies.0), format!("{:?}", replies.1.expect("it works")));
            prop_assert_eq!(simulated_reply, real_reply, "{:?}", operation);
            if is_killed {
                real = DataFolder::open(&folder.0).expect("it is there");
            }
            are_alike(&mut simulated, &mut real, &folder.0)?;
        }
    });
}

// ---- as the storage of a log

#[derive(Clone, Debug)]
enum Step {
    /// Appends records, each given as one of a few keys and a value length.
    Produce(Vec<(u8, usize)>, Compression),
    Fetch(Index, u64),
    Truncate(Index),
    StartOver(i64),
    /// Deletes old segments, with the high watermark at this position in the log.
    DeleteOld(Index),
    Clean,
    Flush,
    /// Delivers a reply from the disk.
    Reply,
    /// Advances time by this many milliseconds.
    Wait(u64),
    /// The process ends, with a clean shutdown if `is_closed`.
    End {
        is_closed: bool,
    },
}

fn step() -> impl Strategy<Value = Step> {
    let codec = (0..5_i16).prop_map(|codec| Compression::of_number(codec).expect("there are five"));
    let records = prop::collection::vec((0..6_u8, 0..60_usize), 1..6);
    prop_oneof![
        12 => (records, codec).prop_map(|(records, codec)| Step::Produce(records, codec)),
        5 => (any::<Index>(), 0..900_u64).prop_map(|(from, max_bytes)| Step::Fetch(from, max_bytes)),
        2 => any::<Index>().prop_map(Step::Truncate),
        1 => (0..50_i64).prop_map(Step::StartOver),
        2 => any::<Index>().prop_map(Step::DeleteOld),
        2 => Just(Step::Clean),
        2 => Just(Step::Flush),
        6 => Just(Step::Reply),
        2 => (0..3_000_u64).prop_map(Step::Wait),
        1 => any::<bool>().prop_map(|is_closed| Step::End { is_closed }),
    ]
}

fn log_config() -> impl Strategy<Value = LogConfig> {
    let limit = |max: u64| prop_oneof![Just(Limit::NONE), (0..max).prop_map(Limit::at)];
    let numbers = (
        150..1500_u64,
        0..1000_u64,
        prop_oneof![Just(1), Just(9), Just(u64::MAX)],
    );
    (numbers, limit(3000), limit(5000), any::<[bool; 2]>()).prop_map(
        |(
            (segment_bytes, tail_cache_bytes, flush_messages),
            retention_bytes,
            retention_ms,
            [compacts, has_indexes],
        )| LogConfig {
            has_indexes,
            max_batches: 3,
            segment_bytes,
            segment_ms: 2_000,
            tail_cache_bytes,
            flush_messages,
            retention_bytes,
            retention_ms,
            compacts,
            delete_retention_ms: 1_000,
            ..LogConfig::PLAIN
        },
    )
}

/// Runs a step, and returns the replica's history of it. After the process ends, it restarts on the storage that
/// `reopen` returns.
fn run_step<S: Storage>(replica: &mut Replica<S>, step: &Step, reopen: impl FnOnce(&mut S) -> S) -> Vec<String> {
    let offset_at = |index: &Index, log: &Log| {
        let (start, end) = (log.log_start_offset().0, log.log_end_offset().0);
        Offset(start + index.index((end - start + 1) as usize) as i64)
    };
    let epoch = replica.log.latest_epoch().unwrap_or(LeaderEpoch(0));
    match step {
        Step::Produce(records, codec) => {
            let mut builder = BatchBuilder::new();
            for (key, length) in records {
                let value = (*length > 0).then(|| vec![*key; *length]);
                builder.push(replica.wall(), Some(&[*key]), value.as_deref(), &[]);
            }
            let batch = builder.build().compressed(*codec, CODECS);
            let outcome = replica.call(|log, ctx| log.append_as_leader(ctx, &batch, epoch));
            replica.history.push(format!("{outcome:?}"));
        }
        Step::Fetch(from, max_bytes) => {
            let from = offset_at(from, &replica.log);
            let fetched = replica.fetch(from, *max_bytes);
            replica.history.push(format!("{fetched:?}"));
        }
        Step::Truncate(to) => {
            let to = offset_at(to, &replica.log);
            replica.truncate(to, epoch);
            replica.log.begin_epoch(LeaderEpoch(epoch.0 + 1));
        }
        Step::StartOver(start) => {
            replica.call(|log, ctx| log.truncate_fully_and_start_at(ctx, Offset(*start), epoch));
        }
        Step::DeleteOld(committed) => {
            let committed = offset_at(committed, &replica.log);
            replica.call(|log, ctx| log.delete_old_segments(ctx, committed, ReplicaRole::Leader));
        }
        Step::Clean => replica.clean(),
        Step::Flush => replica.call(|log, ctx| log.flush(ctx)),
        Step::Reply => {
            replica.deliver();
        }
        Step::Wait(milliseconds) => replica.wait(*milliseconds),
        Step::End { is_closed } => {
            if *is_closed {
                replica.call(|log, ctx| log.close(ctx));
                while replica.deliver() {}
            }
            let storage = reopen(&mut replica.storage);
            replica.restart(storage);
        }
    }
    std::mem::take(&mut replica.history)
}

pub fn of_a_log() {
    let script = prop::collection::vec(step(), 1..120);
    proptest!(config(24), |(config in log_config(), script in script)| {
        let folder = TempDir::new();
        let open = || DataFolder::open(&folder.0).expect("it is there");
        let mut simulated = Replica::start(Disk::default(), config);
        let mut real = Replica::start(open(), config);
        for step in &script {
            let history = run_step(&mut simulated, step, std::mem::take);
            prop_assert_eq!(history, run_step(&mut real, step, |_| open()), "{:?}", step);
            are_alike(&mut simulated.storage, &mut real.storage, &folder.0)?;
        }
    });
}
