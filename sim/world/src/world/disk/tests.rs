use broker_core::protocol::BatchBuilder;
use broker_core::types::{Offset, Timestamp, TopicId};
use proptest::prelude::*;

use super::*;

#[derive(Clone, Debug)]
enum Step {
    Write { file: u8, len: usize },
    Truncate { file: u8, len: u64 },
    Remove { file: u8 },
}

fn step() -> impl Strategy<Value = Step> {
    let file = 0u8..3;
    prop_oneof![
        4 => (file.clone(), 0usize..1500).prop_map(|(file, len)| Step::Write { file, len }),
        1 => (file.clone(), 0u64..3000).prop_map(|(file, len)| Step::Truncate { file, len }),
        1 => file.prop_map(|file| Step::Remove { file }),
    ]
}

impl Disk {
    /// Starts a sync and completes it.
    fn sync_now(&mut self, file: FileName) {
        let (point, _) = self.sync(file);
        self.done(file, point);
    }
}

fn name(file: u8) -> FileName {
    match file {
        0 => FileName::QuorumState,
        _ => FileName::Segment {
            partition: TopicPartition::new(TopicId(100), 0),
            base_offset: Offset(i64::from(file)),
        },
    }
}

#[test]
fn a_link_survives_a_power_loss_once_it_is_synced() {
    let partition = TopicPartition::new(TopicId(100), 0);
    let [synced, unsynced] = [1, 2].map(|number| FileName::Stray { partition, number });
    let mut disk = Disk::default();
    disk.write(name(1), 0, vec![1; 700].into());
    disk.link(name(1), synced);
    disk.link(name(1), unsynced);
    disk.remove(name(1));
    disk.sync_now(synced);
    disk.lose_power(&mut Random::new(1, "link"));
    assert_eq!(disk.list(), [(synced, 700)]);
    assert_eq!(disk.size(), 700);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    #[test]
    fn what_was_synced_survives_every_power_loss(
        script in prop::collection::vec(step(), 1..40), seed: u64, written in 1usize..3000, more in 0usize..3000,
    ) {
        let mut disk = Disk::default();
        let kept = FileName::HighWatermarkCheckpoint;
        disk.write(kept, 0, vec![1; written].into());
        let (point, dirty) = disk.sync(kept);
        prop_assert_eq!(dirty, written as u64);
        disk.done(kept, point);
        disk.write(kept, written as u64, vec![2; more].into());
        for step in script {
            match step {
                Step::Write { file, len } => disk.write(name(file), 0, vec![3; len].into()),
                Step::Remove { file } => disk.remove(name(file)),
                Step::Truncate { file, len } => disk.truncate(name(file), len),
            }
            prop_assert_eq!(disk.size(), disk.list().iter().map(|(_, len)| len).sum::<u64>());
        }
        let before = disk.size();
        let lost = disk.lose_power(&mut Random::new(seed, "power"));
        let after = disk.read(kept, 0, u64::MAX);
        prop_assert_eq!(&after[..written], &vec![1; written][..]);
        prop_assert!(after[written..].iter().all(|byte| *byte == 2 || *byte == 0));
        prop_assert!(after.len() <= written + more);
        prop_assert!(lost <= before + 60_000);
    }
}

const FILE: FileName = FileName::QuorumState;

/// All contents that `FILE` has after a power loss, over many seeds.
fn outcomes(prepare: impl Fn(&mut Disk)) -> std::collections::BTreeSet<Option<Vec<u8>>> {
    (0..300)
        .map(|seed| {
            let mut disk = Disk::default();
            prepare(&mut disk);
            disk.lose_power(&mut Random::new(seed, "power"));
            let exists = !disk.list().is_empty();
            exists.then(|| disk.read(FILE, 0, u64::MAX).to_vec())
        })
        .collect()
}

fn write_synced(disk: &mut Disk, bytes: &[u8]) {
    disk.write(FILE, 0, bytes.to_vec().into());
    disk.sync_now(FILE);
}

#[test]
fn a_power_loss_keeps_any_subset_of_unsynced_sectors() {
    let sectors = |pattern: &[u8]| pattern.iter().flat_map(|byte| [*byte; 512]).collect::<Vec<u8>>();
    let seen = outcomes(|disk| disk.write(FILE, 0, sectors(&[1, 2]).into()));
    // The file may be missing, but never empty: that would need an operation that wrote nothing.
    let all = [
        None,
        Some(sectors(&[1])),
        Some(sectors(&[0, 2])),
        Some(sectors(&[1, 2])),
    ];
    assert_eq!(seen, all.into_iter().collect());
}

#[test]
fn a_replacement_is_old_or_new_and_never_a_mixture() {
    let seen = outcomes(|disk| {
        write_synced(disk, b"old content");
        disk.replace(FILE, Bytes::from_static(b"new"));
    });
    assert_eq!(seen, [Some(b"old content".to_vec()), Some(b"new".to_vec())].into());
    let seen = outcomes(|disk| {
        write_synced(disk, b"old content");
        let point = disk.replace(FILE, Bytes::from_static(b"new"));
        disk.done(FILE, point);
    });
    assert_eq!(seen, [Some(b"new".to_vec())].into());
}

#[test]
fn the_cut_of_a_replacement_leaves_the_old_file_whole() {
    let seen = outcomes(|disk| {
        write_synced(disk, b"old content");
        disk.replace(FILE, Bytes::from_static(b"new"));
        disk.truncate(FILE, 1);
    });
    assert_eq!(
        seen,
        ["old content", "new", "n"]
            .map(|text| Some(text.as_bytes().to_vec()))
            .into()
    );
}

#[test]
fn a_truncation_is_durable_only_after_the_next_sync() {
    let cut = |synced: bool| {
        outcomes(move |disk| {
            write_synced(disk, b"0123456789");
            disk.truncate(FILE, 4);
            if synced {
                disk.sync_now(FILE);
            }
        })
    };
    assert_eq!(
        cut(false),
        [Some(b"0123456789".to_vec()), Some(b"0123".to_vec())].into()
    );
    assert_eq!(cut(true), [Some(b"0123".to_vec())].into());
}

#[test]
fn a_removal_may_be_undone_until_a_file_of_its_folder_is_synced() {
    let removed = |synced: Option<FileName>| {
        outcomes(move |disk| {
            write_synced(disk, b"here");
            disk.remove(FILE);
            if let Some(other) = synced {
                disk.sync_now(other);
            }
        })
    };
    let both = [None, Some(b"here".to_vec())];
    assert_eq!(removed(None), both.clone().into());
    assert_eq!(removed(Some(name(1))), both.into(), "another folder");
    assert_eq!(removed(Some(FileName::HighWatermarkCheckpoint)), [None].into());
}

#[test]
fn a_new_file_may_be_missing_until_a_later_file_of_its_folder_is_synced() {
    let written = |synced: FileName| {
        outcomes(move |disk| {
            disk.write(FILE, 0, Bytes::from_static(b"new"));
            disk.sync_now(synced);
        })
    };
    let (empty, full) = (Some(Vec::new()), Some(b"new".to_vec()));
    assert_eq!(written(name(1)), [None, full.clone()].into(), "another folder");
    assert_eq!(written(FileName::HighWatermarkCheckpoint), [empty, full].into());
}

#[test]
fn a_file_under_the_name_of_a_removed_one_has_none_of_its_bytes() {
    let seen = outcomes(|disk| {
        write_synced(disk, b"old content");
        disk.remove(FILE);
        disk.write(FILE, 0, Bytes::from_static(b"new"));
    });
    assert_eq!(
        seen,
        [None, Some(b"old content".to_vec()), Some(b"new".to_vec())].into()
    );
}

#[test]
fn a_sync_covers_nothing_that_came_after_it() {
    let seen = outcomes(|disk| {
        disk.write(FILE, 0, Bytes::from_static(b"first"));
        let (point, _) = disk.sync(FILE);
        disk.write(FILE, 5, Bytes::from_static(b" second"));
        disk.done(FILE, point);
    });
    assert_eq!(seen, [Some(b"first".to_vec()), Some(b"first second".to_vec())].into());
}

/// Whether the data was cached or durable, the damaged batch becomes unreadable, and all earlier batches stay readable.
#[test]
fn damage_is_seen_and_stays() {
    let partition = TopicPartition::new(TopicId(100), 0);
    let file = FileName::Segment {
        partition,
        base_offset: Offset(0),
    };
    for synced in [false, true] {
        let mut disk = Disk::default();
        let mut builder = BatchBuilder::new();
        builder.push(Timestamp(0), None, Some(&Bytes::from_static(b"value")), &[]);
        let batch = builder.build().bytes().clone();
        disk.write(file, 0, batch.clone());
        if synced {
            disk.sync_now(file);
        }
        let mut random = Random::new(1, "damage");
        assert_eq!(disk.damage(&mut random), [(partition, Offset(0))]);
        assert!(RecordBatch::parse(&disk.read(file, 0, 1000)).is_err());
        disk.lose_power(&mut random);
        let left = disk.read(file, 0, 1000);
        assert!(left != batch && (!synced || left.len() == batch.len()), "{left:?}");
    }
}

#[test]
fn a_write_copies_nothing() {
    let bytes = Bytes::from(vec![1; 4096]);
    let mut disk = Disk::default();
    disk.write(FILE, 0, bytes.clone());
    assert_eq!(disk.read(FILE, 0, 4096).as_ptr(), bytes.as_ptr());
}

#[test]
fn compression_changes_neither_reads_nor_what_a_power_loss_leaves() {
    let name = FileName::Segment {
        partition: TopicPartition::CLUSTER_METADATA,
        base_offset: Offset::ZERO,
    };
    let contents = |seed: u64, compresses: bool| {
        let mut random = Random::new(seed, "script");
        let mut disk = Disk::default();
        let mut syncs = VecDeque::new();
        let mut seen = Vec::new();
        for _ in 0..6 {
            for byte in 0..40 {
                let len = 20_000 + random.below(10_000) as usize;
                disk.write(name, disk.size(), vec![byte; len].into());
            }
            let at = random.below(disk.size());
            let file = disk.files.get_mut(&name).unwrap();
            if compresses {
                let writes = file.pending.len();
                file.compress();
                assert!(file.pending.len() < writes, "nothing was compressed");
            }
            match random.below(4) {
                0 => file.flip(at, 1),
                1 => disk.truncate(name, at),
                2 if !syncs.is_empty() => disk.done(name, syncs.pop_front().unwrap()),
                _ => syncs.push_back(disk.sync(name).0),
            }
            seen.push(disk.read(name, at / 2, at));
        }
        let lost = disk.lose_power(&mut random);
        (seen, lost, disk.read(name, 0, u64::MAX))
    };
    for seed in 0..12 {
        assert!(contents(seed, true) == contents(seed, false), "seed {seed}");
    }
}

#[test]
fn a_segment_that_was_closed_early_is_compressed_when_the_disk_becomes_large() {
    let segment = |base| FileName::Segment {
        partition: TopicPartition::CLUSTER_METADATA,
        base_offset: Offset(base),
    };
    let mut disk = Disk::default();
    let fill = |disk: &mut Disk, name, writes| {
        for index in 0..writes {
            disk.write(name, index * 100, vec![7; 100].into());
        }
    };
    let pending = |disk: &Disk| disk.files[&segment(0)].pending.len();
    fill(&mut disk, segment(0), 8_000);
    assert_eq!(pending(&disk), 8_000);
    fill(&mut disk, segment(8_000), MANY_OPERATIONS);
    assert!(pending(&disk) < 200, "{}", pending(&disk));
    assert!(disk.read(segment(0), 0, u64::MAX) == vec![7; 800_000]);
}

/// Only synced data is durable, and nothing after an unsynced truncation is.
#[test]
fn a_log_is_durable_as_far_as_its_files_are_synced() {
    let partition = TopicPartition::new(TopicId(100), 0);
    let segment = |base| FileName::Segment {
        partition,
        base_offset: Offset(base),
    };
    let batch = |base: i64| Bytes::copy_from_slice(&base.to_be_bytes());
    let mut disk = Disk::default();
    let unsynced = |disk: &Disk, end| disk.not_durable(partition, Offset(end)).map(|from| from.0);

    disk.write(segment(0), 0, batch(0));
    let (point, _) = disk.sync(segment(0));
    disk.write(segment(0), 8, batch(3));
    assert_eq!(unsynced(&disk, 3), Some(0), "the sync is not done");
    disk.done(segment(0), point);
    assert_eq!(
        (unsynced(&disk, 3), unsynced(&disk, 5)),
        (None, Some(3)),
        "it covers what came before it"
    );

    disk.sync_now(segment(0));
    disk.truncate(segment(0), 8);
    disk.write(segment(3), 0, batch(3));
    disk.sync_now(segment(3));
    assert_eq!(
        (unsynced(&disk, 3), unsynced(&disk, 5)),
        (None, Some(3)),
        "the cut may come back"
    );
    disk.sync_now(segment(0));
    assert_eq!(unsynced(&disk, 5), None);

    disk.replace(segment(0), batch(0));
    assert_eq!(unsynced(&disk, 5), None, "the old file or the new one is there");
}
