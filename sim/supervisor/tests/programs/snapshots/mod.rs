//! Programs that start from snapshots. Every test runs with and without namespaces.

pub mod services;

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::os::fd::{AsFd, OwnedFd};
use std::sync::Arc;
use std::{env, thread};

use libtest_mimic::Trial;
use sim_supervisor::{Event, HostId, Nanos, Snapshots, Supervisor, TEMPORARY, on_isolated_thread};

use crate::harness::{CLOCKS, SECOND, job, start, trial};

pub fn all() -> Vec<Trial> {
    let mut tests = Vec::new();
    macro_rules! add {
        ($($test:ident,)+) => {
            $(tests.push(trial(concat!("snapshots::", stringify!($test)), || {
                for namespaces in [true, false] {
                    $test(&Hunt::new(namespaces, 1 << 30));
                }
            }));)+
        };
    }
    add![
        a_restored_program_goes_on_where_it_was,
        a_shell_is_restored_with_its_children,
        a_service_behind_an_init_process_keeps_its_group,
        lives_share_no_id,
        a_trial_does_not_depend_on_who_made_its_snapshots,
        a_restart_finds_what_earlier_lives_wrote,
        a_snapshot_is_remade_when_a_file_changes,
        a_server_listens_once_its_start_is_over,
        a_start_takes_its_time_and_only_the_wall_clock_jumps,
        what_cannot_be_saved_starts_cold_with_a_note,
        the_store_keeps_to_its_capacity,
        only_a_warm_trial_slows_rapid_timers,
    ];
    tests
}

/// Trials that share snapshots.
struct Hunt {
    snapshots: Arc<Snapshots>,
    namespaces: bool,
}

struct Session {
    supervisor: Supervisor,
    seed: u64,
}

/// The name of the seed variable, built at run time. A program whose executable contains the name gets no snapshot.
pub fn seed_variable() -> &'static str {
    "seed_of_the_test".to_uppercase().leak()
}

impl Hunt {
    fn new(namespaces: bool, capacity: usize) -> Hunt {
        let snapshots = Arc::new(Snapshots::new(capacity, seed_variable()));
        Hunt { snapshots, namespaces }
    }

    fn trial<T: Send>(&self, seed: u64, script: impl FnOnce(&mut Session) -> T + Send) -> T {
        self.trial_with(Some(Arc::clone(&self.snapshots)), seed, script)
    }

    fn trial_with<T: Send>(
        &self,
        snapshots: Option<Arc<Snapshots>>,
        seed: u64,
        script: impl FnOnce(&mut Session) -> T + Send,
    ) -> T {
        let work = || {
            let supervisor = start(seed, self.namespaces, snapshots)?;
            fs::create_dir(supervisor.folder().join(TEMPORARY))?;
            fs::create_dir(supervisor.folder().join("state"))?;
            Ok(script(&mut Session { supervisor, seed }))
        };
        on_isolated_thread(thread::Builder::new(), work).unwrap()
    }

    /// Runs a service `count` times in one trial, and returns the output of each run.
    fn lives(&self, seed: u64, count: usize, service: &str) -> Vec<String> {
        self.trial(seed, |session| {
            (0..count).map(|_| session.run(&exec(service))).collect()
        })
    }

    #[track_caller]
    fn assert_warm(&self, rehearsals: usize) {
        assert_eq!(
            (self.snapshots.take_notes(), self.snapshots.rehearsals()),
            (vec![], rehearsals)
        );
    }
}

fn exec(service: &str) -> String {
    format!("exec \"$0\" --service {service}")
}

impl Session {
    fn spawn(&mut self, script: &str) -> [OwnedFd; 2] {
        let folder = self.supervisor.inner_folder();
        let executable = env::current_exe().unwrap().into();
        let mut launch = job(vec!["sh".into(), "-c".into(), script.into(), executable]);
        launch.environment.extend([
            ("TMPDIR".into(), folder.join(TEMPORARY).into()),
            ("STATE".into(), folder.join("state").into()),
            (seed_variable().into(), self.seed.to_string().into()),
        ]);
        self.seed += 100;
        self.supervisor.spawn_warm(&launch, self.seed, CLOCKS).unwrap().1
    }

    fn pass(&mut self, time: Nanos) {
        let (idle, _writer) = io::pipe().unwrap();
        let until = self.supervisor.now() + time;
        loop {
            match self.supervisor.run(until, idle.as_fd()) {
                Event::Time => return,
                Event::Exited(_, status) if status.success() => {}
                other => panic!("{other:?}"),
            }
        }
    }

    fn run(&mut self, script: &str) -> String {
        let pipes = self.spawn(script);
        self.pass(4 * SECOND);
        printed(pipes)
    }
}

/// Returns the program's output. Panics if the program has not exited.
fn printed(pipes: [OwnedFd; 2]) -> String {
    let texts = pipes.map(|pipe| {
        rustix::io::ioctl_fionbio(&pipe, true).unwrap();
        io::read_to_string(File::from(pipe)).unwrap()
    });
    texts.concat().trim_end().to_owned()
}

fn a_restored_program_goes_on_where_it_was(hunt: &Hunt) {
    for (service, expected) in [
        ("threads", "same thread true, 1 signal, slept 3000 ms"),
        ("descriptors", "early pipe pair file deleted 10000000000 5 WouldBlock"),
        ("memory", "0 8 9 true"),
        ("datagrams", "true"),
    ] {
        for seed in 0..2 {
            assert_eq!(hunt.lives(seed, 1, service), [expected]);
        }
    }
    hunt.assert_warm(4);
}

fn a_shell_is_restored_with_its_children(hunt: &Hunt) {
    let script = "(\"$0\" --service threads | tr a-z A-Z; exit 7) & wait $!; echo $?";
    assert_eq!(
        hunt.trial(0, |session| session.run(script)),
        "SAME THREAD TRUE, 1 SIGNAL, SLEPT 3000 MS\n7"
    );
    hunt.assert_warm(1);
}

fn a_service_behind_an_init_process_keeps_its_group(hunt: &Hunt) {
    assert_eq!(
        hunt.lives(0, 1, "init group"),
        ["group true, session false, worker Some(15), subreaper true"]
    );
    assert_eq!(
        hunt.lives(0, 1, "init session"),
        ["group true, session true, worker Some(15), subreaper true"]
    );
    hunt.assert_warm(2);
}

fn lives_share_no_id(hunt: &Hunt) {
    let lives = hunt.lives(0, 10, "ids");
    let ids: BTreeSet<_> = lives.iter().flat_map(|life| life.split(' ').enumerate()).collect();
    assert_eq!(ids.len(), 10 * 5, "{lives:#?}");
    assert_eq!(
        hunt.snapshots.take_notes(),
        ["job/1 starts cold: only its first 8 lives have snapshots"]
    );
}

fn a_trial_does_not_depend_on_who_made_its_snapshots(hunt: &Hunt) {
    let parallel = thread::scope(|scope| {
        let trials = [1, 2, 3].map(|seed| scope.spawn(move || hunt.lives(seed, 2, "ids")));
        trials.map(|trial| trial.join().unwrap())
    });
    hunt.assert_warm(2);
    for (seed, lives) in (1..).zip(&parallel) {
        assert_eq!(Hunt::new(hunt.namespaces, 1 << 30).lives(seed, 2, "ids"), *lives);
    }
    let [first, second, _] = parallel.each_ref().map(|lives| lives[0].rsplit_once(' ').unwrap());
    assert_eq!(first.0, second.0, "drawn before the contact");
    assert_ne!(first.1, second.1, "drawn after the contact");
}

fn a_restart_finds_what_earlier_lives_wrote(hunt: &Hunt) {
    for seed in 0..2 {
        assert_eq!(hunt.lives(seed, 3, "recovers STATE"), ["0", "1", "2"]);
    }
    hunt.assert_warm(3);

    let folder = tempfile::tempdir().unwrap();
    let on_the_host = format!("recovers '{}'", folder.path().display());
    assert_eq!(hunt.lives(0, 2, &on_the_host), ["0", "1"]);
    assert_eq!(hunt.lives(0, 2, &on_the_host), ["2", "3"]);
    hunt.assert_warm(7);

    assert_eq!(hunt.lives(0, 3, "recovers TMPDIR"), ["0", "1", "2"]);
    assert!(hunt.snapshots.take_notes()[0].ends_with("it was saved without `lives` in TMPDIR"));
}

fn a_snapshot_is_remade_when_a_file_changes(hunt: &Hunt) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("settings");
    let read = || hunt.lives(0, 1, &format!("reads '{}'", path.display())).concat();
    assert_eq!(read(), "missing");
    for text in ["first", "second"] {
        fs::write(&path, text).unwrap();
        assert_eq!(read(), text);
        fs::write(folder.path().join(text), "unrelated").unwrap();
        assert_eq!(read(), text);
    }
    hunt.assert_warm(3);
}

fn a_server_listens_once_its_start_is_over(hunt: &Hunt) {
    hunt.trial(0, |session| {
        let server = session.spawn(&exec("server"));
        assert!(!session.supervisor.is_listening(HostId(0), 8080));
        assert_eq!(rustix::io::ioctl_fionread(&server[0]), Ok(0));
        session.pass(SECOND);
        assert_eq!(session.run(&exec("client")), "hello");
        assert_eq!(printed(server), "listening");
    });
    hunt.assert_warm(2);
}

fn a_start_takes_its_time_and_only_the_wall_clock_jumps(hunt: &Hunt) {
    for second in [0, 40, 400] {
        let output = hunt.trial(0, |session| {
            session.pass(second * SECOND);
            session.run(&exec("clocks"))
        });
        assert_eq!(output, format!("2100 {}100", 1_700_000_002 + second));
    }
    hunt.assert_warm(2);
}

fn what_cannot_be_saved_starts_cold_with_a_note(hunt: &Hunt) {
    let script = tempfile::NamedTempFile::new().unwrap();
    fs::write(&script, seed_variable()).unwrap();
    for (service, reason) in [
        ("locks", "it holds a lock on "),
        ("shares", "it has mapped shared memory"),
        ("large", "its snapshot would be larger than 4 MiB"),
        ("quick", "it does too little before it uses the trial's `state`"),
        (
            &format!("reads '{}'", script.path().display()),
            &format!("uses {}", seed_variable()),
        ),
    ] {
        let hunt = Hunt::new(hunt.namespaces, 8 << 20);
        assert_eq!(hunt.lives(0, 1, service), hunt.lives(1, 1, service));
        let notes = hunt.snapshots.take_notes();
        assert!(matches!(&notes[..], [note] if note.contains(reason)), "{notes:?}");
        assert_eq!((hunt.snapshots.rehearsals(), hunt.snapshots.size()), (1, 0));
    }
}

fn the_store_keeps_to_its_capacity(hunt: &Hunt) {
    let hunt = Hunt::new(hunt.namespaces, 24 << 20);
    hunt.lives(0, 4, "large");
    assert!((16 << 20..=24 << 20).contains(&hunt.snapshots.size()));
    hunt.lives(0, 1, "large");
    hunt.assert_warm(5);
}

fn only_a_warm_trial_slows_rapid_timers(hunt: &Hunt) {
    let wakeups = |session: &mut Session| -> u32 {
        let output = session.run(&exec("ticks"));
        output
            .strip_suffix(" 1000")
            .expect("the event is not late")
            .parse()
            .unwrap()
    };
    assert!((45..50).contains(&hunt.trial(0, wakeups)));
    assert!(hunt.trial_with(None, 0, wakeups) > 900);
}
