//! A log writes the same bytes to the simulated disk and to real files, other programs can read them, and the log is
//! intact after a crash.

mod crashes;
mod kafka_python;
mod parity;

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

use broker_core::disk::DiskError;
use broker_core::log::LogConfig;
use broker_core::protocol::{BatchBuilder, ErrorCode};
use broker_core::types::{LeaderEpoch, Offset, Timestamp};
use libtest_mimic::Trial;
use tests::data_folder::DataFolder;
use tests::replica::{PARTITION, Replica};
use tests::text::AssertText as _;

pub fn trials() -> Vec<Trial> {
    let test = |name: &str, test: fn()| {
        Trial::test(format!("disk::{name}"), move || {
            test();
            Ok(())
        })
    };
    let mut trials = vec![
        test("disk operations do the same to real files", parity::of_operations),
        test("a log does the same on real files", parity::of_a_log),
        test(
            "a crash between any two operations",
            crashes::between_any_two_operations,
        ),
    ];
    if cfg!(target_os = "linux") {
        trials.push(test("a log on a full device goes offline", a_full_device));
    }
    trials.extend(kafka_python::trials());
    trials
}

/// A temporary folder that is removed on drop.
struct TempDir(PathBuf);

impl TempDir {
    fn new() -> TempDir {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let name = format!("disk-{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
        let path = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join(name);
        fs::create_dir_all(&path).expect("a temporary folder");
        TempDir(path)
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Puts the second segment on `/dev/full`, the Linux device that is always full.
fn a_full_device() {
    let folder = TempDir::new();
    let config = LogConfig {
        segment_bytes: 100,
        ..LogConfig::PLAIN
    };
    let mut replica = Replica::start(DataFolder::open(&folder.0).expect("it is there"), config);
    let mut builder = BatchBuilder::new();
    builder.push(Timestamp(0), None, Some(b"value"), &[]);
    let batch = builder.build();
    let mut append = || replica.call(|log, ctx| log.append_as_leader(ctx, &batch, LeaderEpoch(0)));
    append().expect("there is room");
    let second = format!("{PARTITION}/00000000000000000001.log");
    symlink("/dev/full", folder.0.join(second)).expect("it is not there");
    append().expect("nothing waits for a write");
    assert_eq!(replica.log.log_end_offset(), Offset(2));
    while replica.deliver() {}
    let history = replica.history.join("\n");
    assert!(replica.log.is_offline(), "{history}");
    history.assert_contains(&format!("Failed({:?})", DiskError::NoSpace));
    let refused = replica.call(|log, ctx| log.append_as_leader(ctx, &batch, LeaderEpoch(0)));
    assert_eq!(refused, Err(ErrorCode::KafkaStorageError));
}
