//! Tests of the hosts' simulated disks. Every test runs with and without namespaces.

pub mod machine;
pub mod script;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use libtest_mimic::Trial;
use sim_supervisor::{ChangeKind, DiskEvent, DiskSettings, FileChange, Snapshots};

use crate::harness::trial;
use machine::{FAILING, FULL, HEALTHY, HOST, Machine, OTHER_HOST, STUCK, listing, with_machine};

/// Half of all power losses discard as much as they can, so a few seeds are enough to reach the worst case.
const FEW_SEEDS: u64 = 6;
const MANY_SEEDS: u64 = 80;

pub fn all() -> Vec<Trial> {
    let mut tests = Vec::new();
    macro_rules! add {
        ($($test:ident,)+) => {
            $(tests.push(trial(concat!("disks::", stringify!($test)), || {
                for namespaces in [true, false] {
                    with_machine(namespaces, None, $test);
                }
            }));)+
        };
    }
    add![
        every_kind_of_change_is_undone,
        what_is_synced_stays,
        a_temporary_file_needs_a_sync_too,
        a_file_keeps_a_prefix_for_each_sector,
        names_lose_a_suffix_or_nothing,
        ext4_leaves_a_replaced_file_old_or_new,
        a_loss_names_the_write_and_follows_its_seed,
        a_sync_takes_time_unless_it_has_nothing_to_do,
        a_sync_covers_its_start_and_counts_at_its_end,
        the_log_outlives_a_kill_but_not_write_back,
        a_full_disk_refuses_growth_and_a_failing_one_everything,
        time_passes_while_a_refused_call_is_retried,
        a_kill_lands_between_two_calls,
        mapped_and_shared_files_are_spared,
        nothing_outside_is_undone,
    ];
    tests.push(trial("disks::a_restored_program_has_a_disk", || {
        [true, false].into_iter().for_each(a_restored_program_has_a_disk);
    }));
    tests
}

/// The distinct disk contents that a power loss can leave after `work`.
fn outcomes(machine: &mut Machine, seeds: u64, work: impl Fn(&mut Machine)) -> Vec<String> {
    let outcome = |seed| {
        machine.reset(HEALTHY);
        work(machine);
        machine.lose_power(seed);
        machine.files()
    };
    Vec::from_iter((0..seeds).map(outcome).collect::<BTreeSet<_>>())
}

fn running(script: &str) -> impl Fn(&mut Machine) {
    move |machine| drop(machine.run(HOST, script))
}

#[track_caller]
fn assert_among(expected: &str, outcomes: &[String]) {
    assert!(
        outcomes.iter().any(|files| files == expected),
        "{expected} is not in {outcomes:?}"
    );
}

fn every_kind_of_change_is_undone(machine: &mut Machine) {
    let changes = [
        "append a new",
        "append-at-0 b new",
        "rewrite c x",
        "pwrite d 1 longer; pwrite d 20 far",
        "resize e 1; resize e 9",
        "allocate f 9",
        "sendfile a g",
        "copy a h",
        "splice i new",
        "append j new; sync-range j",
        "symlink $STATE/k absolute; rewrite absolute x",
        "append l new; link l second; remove l; append second new",
        "mkdir folder; rename m folder/../folder/m; append folder/m new; rename folder moved",
        "append n new; rewrite next x; rename next n; rmdir z",
    ];
    let each = |text: &str| {
        ('a'..='n')
            .map(|name| text.replace('_', &name.to_string()))
            .collect::<String>()
    };
    let script = format!("{}mkdir z; sync; {}", each("append _ old; "), changes.join("; "));
    assert_among(
        &(each("_=old ") + "z/[]"),
        &outcomes(machine, FEW_SEEDS, running(&script)),
    );
}

fn what_is_synced_stays(machine: &mut Machine) {
    let script = "append a 1; sync; append b 2; fsync b; dsync c 3; append d 4; msync d; \
                  append next 5; fsync next; rename next e; fsync .";
    assert_eq!(outcomes(machine, FEW_SEEDS, running(script)), ["a=1 b=2 c=3 d=4 e=5"]);
}

fn a_temporary_file_needs_a_sync_too(machine: &mut Machine) {
    let script = "append ../tmp/x 1; rename ../tmp/x a; link-unnamed b 2; \
                  append ../tmp/x 3; fsync ../tmp/x; pwrite ../tmp/x 0 late; rename ../tmp/x c; \
                  dsync ../tmp/x 4; rename ../tmp/x d; append ../tmp/x 5; rename ../tmp/x e; fsync e; \
                  rewrite ../tmp/left 6";
    let lose = |seed| {
        machine.reset(HEALTHY);
        machine.run(HOST, script);
        let undone = machine.lose_power(seed).undone.into_iter();
        let names = Vec::from_iter(undone.map(|file| file.first.path.display().to_string()));
        assert_eq!(listing(&machine.state.join("../tmp")), "left=6");
        assert!(machine.files().ends_with("d=4 e=5"));
        format!("{}: {}", names.join(" "), machine.files())
    };
    assert_among("a b c: a= b= c=3 d=4 e=5", &Vec::from_iter((0..FEW_SEEDS).map(lose)));
}

fn a_file_keeps_a_prefix_for_each_sector(machine: &mut Machine) {
    let mut ends = |script| {
        let outcomes = outcomes(machine, MANY_SEEDS, running(script));
        Vec::from_iter(outcomes.iter().map(|files| files["a=".len() + 510..].to_owned()))
    };
    assert_eq!(
        ends("pwrite a 510 ....; sync; pwrite a 510 1234"),
        ["....", "..34", "12..", "1234"]
    );
    assert_eq!(
        ends("resize a 510; sync; append a 1234; append a 56"),
        ["", "12", "1234", "123456"]
    );
}

fn names_lose_a_suffix_or_nothing(machine: &mut Machine) {
    let script = "append a old; append b new; sync; rename b a; mkdir c; remove a";
    assert_eq!(
        outcomes(machine, MANY_SEEDS, running(script)),
        ["a=new", "a=new c/[]", "a=old b=new", "c/[]"]
    );
    let with_names_kept = outcomes(machine, FEW_SEEDS, |machine| {
        machine.reset(DiskSettings {
            loses_names: false,
            ..HEALTHY
        });
        machine.run(HOST, "append a old; sync; append b new; rename b a");
    });
    assert_among("a=", &with_names_kept);
    assert!(with_names_kept.iter().all(|files| files == "a=" || files == "a=new"));
}

fn ext4_leaves_a_replaced_file_old_or_new(machine: &mut Machine) {
    for (script, seconds, expected) in [
        ("append b new; rename b a", 0, &["a=new", "a=old b=new"][..]),
        ("append b new; rename b a", 6, &["a=new"]),
        ("append b new; sync; rename b a", 0, &["a=new"]),
        ("append b new; rename b a; mkdir c", 0, &["a=new c/[]", "a=old b=new"]),
        ("resize a 0; append a ne; append a w", 0, &["a=new", "a=old"]),
        ("resize a 0; append a new", 6, &["a=new"]),
        // These scripts do not replace an existing file's contents.
        ("append b new; rename b c", 6, &["a=old c=", "a=old c=new"]),
        ("append a er", 6, &["a=old", "a=older"]),
    ] {
        let left = outcomes(machine, MANY_SEEDS, |machine| {
            machine.reset(DiskSettings {
                loses_names: false,
                auto_da_alloc: true,
                ..HEALTHY
            });
            machine.run(HOST, &format!("append a old; sync; {script}"));
            machine.step(seconds);
        });
        assert_eq!(left, expected, "{script}, {seconds} s ago");
    }
}

fn a_loss_names_the_write_and_follows_its_seed(machine: &mut Machine) {
    let mut lose = |seed| {
        machine.reset(HEALTHY);
        machine.run(
            HOST,
            "append a old; append b old; sync; append b 12; append a 3; append b 456",
        );
        assert_eq!(
            machine.supervisor.unsynced_from(HOST, &machine.state.join("b")),
            Some(3)
        );
        let undone = machine.lose_power(seed).undone.into_iter();
        Vec::from_iter(undone.map(|file| (file.first, file.calls, file.bytes)))
    };
    let losses = Vec::from_iter((0..FEW_SEEDS).map(&mut lose));
    assert_eq!(losses, Vec::from_iter((0..FEW_SEEDS).map(lose)));
    let write = |path: &str, length| FileChange {
        path: path.into(),
        kind: ChangeKind::Write { offset: 3, length },
    };
    assert!(losses.contains(&vec![(write("b", 2), 2, 5), (write("a", 1), 1, 1)]));
}

fn a_sync_takes_time_unless_it_has_nothing_to_do(machine: &mut Machine) {
    let script = "append a 1; fsync a; fsync a; fsync .; dsync a 2; mkdir b; fsync b; append ../c 1; fsync ../c";
    assert_eq!(
        machine.run(HOST, script),
        "fsync a: 10 ms; dsync a 2: 10 ms; fsync b: 10 ms"
    );
    machine.reset(STUCK);
    assert_eq!(machine.run(HOST, "dsync a 1"), "");
    machine.supervisor.set_disk(HOST, HEALTHY);
    assert_eq!(machine.settle(), "dsync a 1: 1000 ms");
    assert_eq!(machine.files(), "a=1");
}

fn a_sync_covers_its_start_and_counts_at_its_end(machine: &mut Machine) {
    let overtaken = outcomes(machine, FEW_SEEDS, running("append a 1; &fsync a; sleep 5; append a 2"));
    assert_eq!(overtaken[0], "a=1");
    let unfinished = outcomes(machine, FEW_SEEDS, |machine| {
        machine.reset(STUCK);
        machine.run(HOST, "append a 1; fsync a");
    });
    assert_among("", &unfinished);
}

fn the_log_outlives_a_kill_but_not_write_back(machine: &mut Machine) {
    let left = outcomes(machine, FEW_SEEDS, |machine| {
        for script in ["append a 1", "append a 2"] {
            machine.run(HOST, script);
            machine.kill(HOST);
            machine.step(20);
        }
        assert_eq!(machine.files(), "a=12");
    });
    assert_eq!(left[0], "a=1");
}

fn a_full_disk_refuses_growth_and_a_failing_one_everything(machine: &mut Machine) {
    let growing = "append a x; pwrite a 2 xx; allocate a 9";
    let others = "pwrite a 0 x; fsync a; resize a 2; rewrite b x; rename b c; mkdir d; remove e; resize f 0";
    let mut run = |settings, errno: i32| {
        machine.reset(HEALTHY);
        machine.run(HOST, "append a old; append b old; append e old");
        machine.supervisor.set_disk(
            HOST,
            DiskSettings {
                sync_time: 0,
                ..settings
            },
        );
        machine.start(HOST, &format!("{growing}; {others}; append ../outside x"));
        [
            machine.settle().replace(&format!(": errno {errno}"), ""),
            machine.files(),
        ]
    };
    assert_eq!(
        run(FULL, libc::ENOSPC),
        [&format!("{growing}; rewrite b x"), "a=xl c= d/[] f="]
    );
    assert_eq!(
        run(FAILING, libc::EIO),
        [&format!("{growing}; {others}"), "a=old b=old e=old"]
    );
}

fn time_passes_while_a_refused_call_is_retried(machine: &mut Machine) {
    machine.reset(FULL);
    machine.start(HOST, "retry append a 1");
    assert!(matches!(machine.step(1)[..], [.., DiskEvent::Full(_)]));
    machine.supervisor.set_disk(HOST, HEALTHY);
    machine.settle();
    assert_eq!(machine.files(), "a=1");
}

fn a_kill_lands_between_two_calls(machine: &mut Machine) {
    for (changes, left) in (1..).zip(["a=", "a=old", "a=", "a=new", "b=new", ""]) {
        machine.reset(DiskSettings {
            is_watched: true,
            ..HEALTHY
        });
        machine.start(HOST, "append a old; rewrite a new; rename a b; remove b");
        for _ in 0..changes {
            assert!(matches!(machine.step(1)[..], [DiskEvent::Changed(_)]));
        }
        machine.kill(HOST);
        assert_eq!(machine.files(), left);
    }
}

fn mapped_and_shared_files_are_spared(machine: &mut Machine) {
    let work = |machine: &mut Machine| {
        machine.run(HOST, "append mapped 1; map mapped; append own 1; append shared 1");
        machine.run(OTHER_HOST, "append shared 2; append theirs 1");
        machine.run(HOST, "append shared 3");
    };
    work(machine);
    let loss = machine.lose_power(0);
    assert_eq!(loss.unchecked, ["mapped", "shared"].map(Path::new));
    assert_eq!(loss.shared, Some("shared".into()));
    assert_eq!(
        outcomes(machine, FEW_SEEDS, work)[0],
        "mapped=1 own= shared=123 theirs=1"
    );
    let alone = outcomes(machine, FEW_SEEDS, |machine| {
        work(machine);
        machine.kill(OTHER_HOST);
    });
    assert_eq!(alone[0], "mapped=1 own= shared=12 theirs=1");
}

fn nothing_outside_is_undone(machine: &mut Machine) {
    let scripts = [
        "append OUT/file new; rewrite OUT/other new; remove OUT/folder/file",
        "symlink OUT/file a; rewrite a new; symlink OUT/missing b; append b new",
        "symlink OUT/folder a; append a/file new; append a/other new; rename a/file a/../moved",
        "link OUT/file a; sync; append a new",
        "append a new; link a OUT/linked; sync; append a new; remove a",
        "append a new; rename a OUT/file",
        "rename OUT/file a; append a new",
        "append a new; exchange a OUT/file",
        "mkdir a; append a/file new; rename a OUT/moved; symlink OUT/moved a",
        "mkdir a; append a/file new; remove a/file; rmdir a; symlink OUT/folder a",
        "append a new; mkdir b; rename $STATE OUT/moved; symlink OUT/moved $STATE",
    ];
    // Links and renames cannot cross mounts, so with namespaces the outside folder is a sibling of the disk's folder.
    let elsewhere = tempfile::tempdir().unwrap();
    let mut parents = [machine.supervisor.folder(), machine.supervisor.inner_folder()];
    if parents[0] == parents[1] {
        parents = [elsewhere.path(); 2];
    }
    let [outside, inner] = parents.map(|parent| parent.join("state-of-others"));
    for script in scripts {
        let mut has_undone = false;
        for seed in 0..FEW_SEEDS {
            machine.reset(HEALTHY);
            fs::create_dir_all(outside.join("folder")).unwrap();
            fs::write(outside.join("file"), "old").unwrap();
            fs::write(outside.join("folder/file"), "old").unwrap();
            machine.run(
                HOST,
                &(script.replace("OUT", inner.to_str().unwrap()) + "; append inside new"),
            );
            let written = listing(&outside);
            has_undone |= !machine.lose_power(seed).undone.is_empty();
            assert_eq!(listing(&outside), written, "{script}");
            fs::remove_dir_all(&outside).unwrap();
        }
        assert_eq!(has_undone, !machine.state.is_symlink(), "{script}");
    }
}

fn a_restored_program_has_a_disk(namespaces: bool) {
    let snapshots = Arc::new(Snapshots::new(1 << 30, crate::snapshots::seed_variable()));
    with_machine(namespaces, Some(Arc::clone(&snapshots)), |machine| {
        let left = outcomes(machine, FEW_SEEDS, |machine| {
            assert_eq!(machine.run(HOST, "append a 1; fsync a; append a 2"), "fsync a: 10 ms");
        });
        assert_eq!(left[0], "a=1");
    });
    assert_eq!(
        (snapshots.take_notes(), snapshots.rehearsals()),
        (vec![], FEW_SEEDS as usize)
    );
}
