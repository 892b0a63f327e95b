//! Operations that reach outside a trial are refused, with a message that says how to allow or avoid them.
#![cfg(target_os = "linux")]
#![allow(clippy::disallowed_methods, reason = "that it is refused is the point")]

use std::fs;
use std::net::{TcpListener, TcpStream};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::Duration;

use sim::trial::{Keep, Trial};

const SCENARIO: &str =
    "duration = \"3s\"\ncluster = { brokers = 1 }\ntopics = [{ name = \"orders\", replication_factor = 1 }]";

/// A new folder with one file, `secret`, that no trial is allowed to read.
fn folder(name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("guarded-{name}"));
    let _ = fs::remove_dir_all(&folder);
    fs::create_dir_all(&folder).expect("a new folder");
    fs::write(folder.join("secret"), "text").expect("a new file");
    folder
}

fn trial(operation: impl Fn() + Clone + Send + Sync + 'static) -> Trial {
    Trial::from_toml(SCENARIO)
        .keep(Keep::Nothing)
        .program("app", move |env| {
            let operation = operation.clone();
            async move {
                env.clock.sleep(Duration::from_secs(1)).await;
                operation();
                env.clock.sleep(Duration::from_secs(1)).await;
            }
        })
}

/// The failure message of a trial whose program runs `operation`.
fn refused(operation: impl Fn() + Clone + Send + Sync + 'static) -> String {
    let panic = catch_unwind(AssertUnwindSafe(|| {
        trial(operation).run(0).assert_pass();
    }));
    *panic
        .expect_err("it was refused")
        .downcast::<String>()
        .expect("a message")
}

#[track_caller]
fn assert_says(message: &str, what: &str, hint: &str) {
    let what = format!("app/1 wanted to {what}");
    assert!(message.contains(&what) && message.contains(hint), "{message}");
}

#[test]
fn a_socket_is_refused() {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = listener.local_addr().expect("it is bound");
    assert_says(
        &refused(move || drop(TcpStream::connect(address))),
        "open a socket",
        "`Env`",
    );
    listener.set_nonblocking(true).expect("a socket can do that");
    assert!(listener.accept().is_err(), "the program has connected");
}

#[test]
fn processes_and_threads_are_refused() {
    let message = refused(|| drop(Command::new("true").status()));
    assert_says(&message, "start a process", "before the trial");
    let message = refused(|| drop(thread::Builder::new().spawn(|| ())));
    assert_says(&message, "start a thread", "env.spawn");
}

#[test]
fn files_and_folders_are_refused() {
    let folder = folder("files");
    let (secret, new) = (folder.join("secret"), folder.join("new"));
    type Operation = fn(&Path);
    let cases: [(&str, &Path, &str, Operation); 3] = [
        ("read the file", &secret, "Trial::reads", |path| drop(fs::read(path))),
        ("write the file", &new, "after the trial", |path| {
            drop(fs::write(path, "x"))
        }),
        ("read the folder", &folder, "Trial::reads", |path| {
            drop(fs::read_dir(path))
        }),
    ];
    for (what, path, hint, operation) in cases {
        let (what, path) = (format!("{what} {}", path.display()), path.to_owned());
        assert_says(&refused(move || operation(&path)), &what, hint);
    }
    assert!(!new.exists());
}

/// If the program panics on the resulting OS error, the message still names the refused operation.
#[test]
fn a_program_that_unwraps_the_refusal_is_no_riddle() {
    let secret = folder("unwrap").join("secret");
    let what = format!("read the file {}", secret.display());
    let message = refused(move || drop(fs::read(&secret).expect("it is there")));
    assert_says(&message, &what, "Trial::reads");
}

#[test]
fn fixtures_are_read_by_name() {
    let read = || {
        assert!(
            fs::read_to_string("suites/own_program.toml")
                .expect("a fixture")
                .contains("orders")
        )
    };
    trial(read).reads("suites").run(0).assert_pass();
    trial(read).reads("suites/own_program.toml").run(0).assert_pass();
    let panic = catch_unwind(AssertUnwindSafe(|| {
        trial(read).reads("benches").run(0).assert_pass();
    }));
    assert!(panic.is_err(), "another folder was allowed");
}

/// The guard ends with its trial, and applies only to the trial's thread.
#[test]
fn outside_of_the_trial_everything_is_there() {
    trial(|| ()).run(0).assert_pass();
    assert!(fs::read("Cargo.toml").is_ok());
    assert!(
        thread::spawn(|| Command::new("true").status().is_ok())
            .join()
            .expect("no panic")
    );
}
