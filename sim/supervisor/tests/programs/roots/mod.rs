//! Programs in containers. Under root, the tests also run as an unprivileged user.

mod engine;
pub mod script;

use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::Command;
use std::sync::Arc;
use std::{fs, io};

use libtest_mimic::Trial;
use sim_supervisor::{STATE, Snapshots, Source, User, probe_host};

use crate::disks::machine::{FAILING, HEALTHY, HOST, listing};
use crate::harness;
use engine::Engine;

const NOBODY: u32 = 65_534;

pub fn all() -> Vec<Trial> {
    let has_namespaces = probe_host()
        .iter()
        .any(|(name, _, result)| *name == "user namespaces" && result.is_ok());
    let mut tests = Vec::new();
    macro_rules! add {
        ($($test:ident,)+) => {
            $(let test = harness::trial(concat!("roots::", stringify!($test)), || $test(Engine::new()));
            tests.push(test.with_ignored_flag(!has_namespaces));)+
        };
    }
    add![
        changes_last_for_one_container_and_one_trial,
        volumes_are_shared_by_name_and_start_from_the_image,
        disk_faults_reach_a_volume,
        a_bind_mount_never_changes_the_host,
        absolute_links_stay_in_the_root,
        users_change_by_the_kernels_rules,
        files_show_their_owners,
        each_container_has_a_process_1,
        a_trial_with_images_is_not_advised_to_use_real_time,
        a_first_start_is_kept,
        a_snapshot_is_used_while_its_files_look_the_same,
        a_refusal_names_its_cause,
    ];
    let unprivileged = harness::trial("roots::as_an_unprivileged_user", || {
        // The unprivileged user may not be allowed to reach this executable by its real path.
        let mut command = Command::new("/proc/self/exe");
        let output = command
            .arg("roots::")
            .env_remove("TMPDIR")
            .current_dir("/")
            .uid(NOBODY)
            .gid(NOBODY)
            .output()
            .unwrap();
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
        );
    });
    tests.extend(rustix::process::geteuid().is_root().then_some(unprivileged));
    tests
}

fn volume(name: &str) -> Source {
    Source::Volume(name.to_owned())
}

fn changes_last_for_one_container_and_one_trial(engine: Engine) {
    let [one, other] = ["one", "other"].map(|name| engine.root(name, &[("/run", Source::Temporary)]));
    for _ in 0..2 {
        engine.trial(|trial| {
            trial.expect(
                &one,
                "append file +; remove folder/file; append /run/a 1; list /run",
                "[a=1]",
            );
            trial.expect(
                &one,
                "append /dev/shm/tmp/a 1; shm /dev/shm/a; shm /dev/shm/a",
                "shm /dev/shm/a: errno 17",
            );
            trial.expect(
                &one,
                "list .; list /run; list /dev/shm/tmp",
                "[file=old+ folder/[]]; []; [a=1]",
            );
            trial.expect(
                &other,
                "list .; list /dev/shm/tmp; shm /dev/shm/a",
                "[file=old folder/[file=old]]; []",
            );
            trial.expect(&other, "read /etc/passwd", "read /etc/passwd: errno 2");
        });
    }
}

fn volumes_are_shared_by_name_and_start_from_the_image(engine: Engine) {
    let one = engine.root("one", &[("/data", volume("a"))]);
    let other = engine.root("other", &[("/new/a", volume("a")), ("/data:ro", volume("b"))]);
    for _ in 0..2 {
        engine.trial(|trial| {
            trial.expect(&one, "append /data/file 1", "");
            trial.expect(
                &other,
                "append /new/a/file 2; list /data; mkdir /data/a",
                "[file=old]; mkdir /data/a: errno 30",
            );
            trial.expect(&one, "list /data", "[file=old12]");
        });
    }
}

fn disk_faults_reach_a_volume(engine: Engine) {
    let root = engine.root(
        "one",
        &[("/link", volume("a")), ("/bound", Source::Host(engine.path("missing")))],
    );
    engine.trial(|trial| {
        let state = trial.supervisor.folder().join(STATE);
        trial.supervisor.add_disk(HOST, std::slice::from_ref(&state), false);
        trial.supervisor.set_disk(HOST, HEALTHY);
        let mut outcomes = Vec::from_iter((0..6).map(|seed| {
            trial.expect(&root, "rewrite /data/file 1; fsync /data/file; append /link/file 2", "");
            trial.supervisor.lose_power(HOST, seed);
            listing(&state.join("volumes/a"))
        }));
        outcomes.sort();
        assert_eq!(outcomes[0], "file=1");
        trial.supervisor.set_disk(HOST, FAILING);
        trial.expect(
            &root,
            "mkdir /link/a; mkdir /bound/a; mkdir a",
            "mkdir /link/a: errno 5; mkdir /bound/a: errno 5",
        );
    });
    assert!(!engine.path("missing").exists());
}

fn a_bind_mount_never_changes_the_host(engine: Engine) {
    let [project, single] = ["project", "single"].map(|name| Source::Host(engine.path(name)));
    let writer = engine.root("writer", &[("/app/inner", single.clone()), ("/app", project.clone())]);
    let reader = engine.root("reader", &[("/app:ro", project), ("/single:ro", single)]);
    engine.trial(|trial| {
        trial.expect(
            &writer,
            "append /app/file +; append /app/inner +; list /app",
            "[file=old+ inner=old+]",
        );
        trial.expect(
            &reader,
            "read /app/file; remove /app/file",
            "old+; remove /app/file: errno 30",
        );
        trial.expect(&reader, "append /single +", "append /single +: errno 30");
        let summary = trial.supervisor.finish();
        assert_eq!(
            summary.inputs,
            ["project/file", "single"].map(|name| engine.path(name)).into()
        );
        assert_eq!(summary.written, [].into());
    });
    assert_eq!(listing(&engine.path("project")), "file=old");
    assert_eq!(fs::read_to_string(engine.path("single")).unwrap(), "old");
}

fn absolute_links_stay_in_the_root(engine: Engine) {
    symlink(engine.path("project"), engine.path("image/etc")).unwrap();
    let mut root = engine.root("one", &[("/etc/volume", volume("a"))]);
    engine.trial(|trial| {
        trial.expect(
            &root,
            "sleep 2000; mkdir /link/a; sleep 1000; age /data/a; age /data",
            "1 s; 1 s",
        );
        trial.expect(&root, "list /etc/volume; serve /link/socket", "[]");
        root.user.uid = 7;
        trial.expect(&root, "connect /data/socket; wait", "peer 7");
    });
    assert_eq!(listing(&engine.path("project")), "file=old");
}

fn users_change_by_the_kernels_rules(engine: Engine) {
    let mut root = engine.root("one", &[]);
    engine.trial(|trial| {
        for (script, printed) in [
            (
                "id; thread; setgroups 9; setgid 8; setuid 7; id; child id",
                "0/0:0 []; 7/7:8 [9]; 7/7:8 [9]",
            ),
            (
                "setuid 7; setuid 0; setgroups 9",
                "setuid 0: errno 1; setgroups 9: errno 1",
            ),
            ("chroot /; chroot /srv", "chroot /srv: errno 38"),
            ("seteuid 7; id; seteuid 0; id", "0/7:0 []; 0/0:0 []"),
            (
                "keepcaps; setuid 7; setgid 8; id; child setgid 9",
                "7/7:8 []; setgid 9: errno 1",
            ),
            ("chown /dev/stdout 7 7; setuid 7; append /dev/stdout text", "text"),
        ] {
            trial.expect(&root, script, printed);
        }
        root.user = User {
            uid: 1,
            gid: 2,
            groups: vec![3],
        };
        trial.expect(&root, "id", "1/1:2 [3]");
    });
}

fn files_show_their_owners(engine: Engine) {
    fs::set_permissions(engine.path("image/srv/file"), PermissionsExt::from_mode(0o444)).unwrap();
    let root = engine.root("one", &[("/data", volume("a"))]);
    engine.trial(|trial| {
        for (script, printed) in [
            (
                "chown /link 7 8; chown folder 5 6; chown none 7 8",
                "chown none 7 8: errno 2",
            ),
            (
                "setuid 9; mkdir folder/a; owner file; chown file 7 0",
                "9:0; chown file 7 0: errno 1",
            ),
            ("owner /data; owner folder; owner folder/a", "7:8; 5:6; 9:0"),
            (
                "append file +; lock /data; append /data/file +; read /data/file",
                "old+",
            ),
        ] {
            trial.expect(&root, script, printed);
        }
    });
}

fn each_container_has_a_process_1(engine: Engine) {
    let [one, other] = ["one", "other"].map(|name| engine.root(name, &[]));
    engine.trial(|trial| {
        let first = trial.start(&one, "is-first; parent; child parent; wait").unwrap();
        assert_eq!(trial.settle(), "true; 0; 1");
        trial.expect(&other, "is-first; kill -1; child kill 1; id", "true; kill -1: errno 3");
        trial.expect(&one, "is-first; append /proc/1/fd/1 first,", "first,false");
        trial.supervisor.terminate(first);
        trial.settle();
        assert_eq!(trial.last_exit.unwrap().signal(), Some(libc::SIGINT));
        trial.expect(&one, "is-first", "true");
    });
}

fn a_trial_with_images_is_not_advised_to_use_real_time(engine: Engine) {
    let root = engine.root("one", &[]);
    engine.trial(|trial| {
        trial.expect(&root, "msgget", "msgget: errno 38");
        assert!(trial.supervisor.finish().warnings[0].ends_with("turn off the feature that uses it"));
    });
}

fn a_first_start_is_kept(engine: Engine) {
    let mut root = engine.root("one", &[("/data", volume("a"))]);
    engine.trial(|trial| {
        trial.expect(
            &root,
            "rename file moved; remove folder/file; rmdir folder; mkdir folder; append /data/file 1",
            "",
        );
        trial.supervisor.keep_root("one", &engine.path("kept")).unwrap();
    });
    root.kept = Some(engine.path("kept"));
    for _ in 0..2 {
        engine.trial(|trial| {
            trial.expect(
                &root,
                "append moved 2; append /data/file 2; list .; list /data",
                "[folder/[] moved=old2]; [file=old12]",
            );
        });
    }
}

fn a_snapshot_is_used_while_its_files_look_the_same(mut engine: Engine) {
    const SCRIPT: &str = "read file; read /app/file; append /dev/shm/tmp/a 1; load; \
        append file +; remove /dev/shm/tmp/a; is-first; id";
    let snapshots = Arc::new(Snapshots::new(1 << 30, crate::snapshots::seed_variable()));
    engine.snapshots = Some(Arc::clone(&snapshots));
    let mut root = engine.root("one", &[("/app", Source::Host(engine.path("project")))]);
    root.user.uid = 7;
    for _ in 0..2 {
        engine.trial(|trial| trial.expect(&root, SCRIPT, "old; old; true; 7/7:0 []"));
    }
    assert_eq!((snapshots.take_notes(), snapshots.rehearsals()), (vec![], 1));
    fs::write(engine.path("project/file"), "edited").unwrap();
    engine.trial(|trial| {
        trial.expect(&root, SCRIPT, "old; edited; true; 7/7:0 []");
        assert_eq!((snapshots.take_notes(), snapshots.rehearsals()), (vec![], 2));
        trial.expect(&root, SCRIPT, "old+; edited; true; 7/7:0 []");
    });
    assert_eq!(
        snapshots.take_notes(),
        ["one starts cold: its snapshot cannot be restored: /srv/file has changed in its container"]
    );
}

fn a_refusal_names_its_cause(mut engine: Engine) {
    symlink("loop", engine.path("image/loop")).unwrap();
    for (mount, expected) in [
        (
            ("/a", volume("../a")),
            "failed to mount /a: `../a` is not the name of a volume",
        ),
        (
            ("/..", volume("a")),
            "failed to mount /..: it would cover the whole image",
        ),
        (("/loop", volume("a")), "failed to mount /loop: Too many levels"),
        (
            ("/data", Source::Host(engine.path("single"))),
            "failed to mount /data: Not a directory",
        ),
    ] {
        engine.trial(|trial| {
            let error = trial.start(&engine.root("one", &[mount]), "id").unwrap_err();
            assert!(error.to_string().starts_with(expected), "{error}");
        });
    }
    let executable = engine.path("image/bin/app");
    fs::write(&executable, "#!/bin/sh\n").unwrap();
    engine.trial(|trial| {
        let error = trial.start(&engine.root("one", &[]), "id").unwrap_err().to_string();
        assert!(error.contains("lacks the interpreter of /bin/app"), "{error}");
        fs::remove_file(&executable).unwrap();
        let error = trial.start(&engine.root("other", &[]), "id").unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
    });
    engine.namespaces = false;
    engine.trial(|trial| {
        let error = trial.start(&engine.root("one", &[]), "id").unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::Unsupported);
        assert!(error.to_string().contains("user.max_user_namespaces"), "{error}");
    });
}
