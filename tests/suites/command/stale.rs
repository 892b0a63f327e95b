//! An earlier command's results are never mistaken for the current one's, and only a finished output folder gives a
//! verdict.

use std::fs;
use std::process::Stdio;
use std::thread::sleep;
use std::time::Duration;

use tests::text::AssertText as _;

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    stale_results_go_when_any_command_fails_to_load,
    stale_results_go_when_a_run_is_killed,
    stale_results_of_a_drill_go_unless_they_are_read,
    stale_results_do_not_include_the_users_files,
    stale_results_that_are_the_baseline_stand_until_a_run_has_finished,
    stale_results_beside_others_give_no_verdict,
];

const RUN: &str = "run scenarios/a.toml --out out --junit out/junit.xml";
const RESULTS: [&str; 3] = ["out/summary.json", "out/summary.md", "out/junit.xml"];

#[track_caller]
fn assert_has_no_results(dir: &TestDir) {
    for file in RESULTS {
        assert!(!dir.0.join(file).exists(), "{file}");
    }
    let index = fs::read_to_string(dir.0.join("out/index.html")).unwrap_or_default();
    index.assert_lacks("as expected");
    dir.trial("merge out").ended(64);
}

fn stale_results_go_when_any_command_fails_to_load(dir: &TestDir) {
    dir.scenario("a", "passes", "seeds = '0..1'");
    dir.write("broken.toml", "unknown = 1");
    for command in [
        "run broken.toml",
        "run scenarios/a.toml --baseline absent",
        "run broken.toml --exec --seed 0",
        "serve broken.toml",
        "hunt broken.toml --trials 1",
        "drill broken.toml",
        "confirm broken.toml",
        "merge absent",
    ] {
        dir.trial(RUN).ended(0);
        assert!(RESULTS.iter().all(|file| dir.0.join(file).exists()));
        dir.trial(&format!("{command} --out out")).ended(64);
        assert_has_no_results(dir);
    }

    let flags = "--profile ci --junit results.xml --markdown page.md";
    dir.trial(&format!("run scenarios {flags}")).ended(0);
    dir.trial(&format!("run scenarios {flags}")).ended(0);
    let page = dir.text("page.md");
    assert!(
        page.matches("as expected").count() == 2 && !page.contains("not finished"),
        "{page}"
    );
    dir.trial(&format!("confirm broken.toml --help {flags}")).ended(0);
    assert!(dir.0.join("results.xml").exists());
    dir.trial(&format!("run broken.toml {flags}")).ended(64);
    assert!(!dir.0.join("results.xml").exists() && !dir.0.join("trial-runs/ci/summary.json").exists());
    dir.text("page.md")
        .strip_prefix(&page)
        .unwrap()
        .assert_contains("not finished");
}

fn stale_results_go_when_a_run_is_killed(dir: &TestDir) {
    dir.scenario("a", "passes", "seeds = '0..1'");
    dir.scenario("b", "passes", "seeds = '0..1'");
    dir.trial("run scenarios --out out --junit out/junit.xml").ended(0);
    let record = dir.0.join("out/a/0/record.json");
    assert!(record.exists());

    dir.scenario("a", "lasts", "seeds = '0..1'");
    let mut child = dir.command(RUN).stdout(Stdio::null()).spawn().unwrap();
    for _ in 0..3_000 {
        if !record.exists() {
            break;
        }
        sleep(Duration::from_millis(10));
    }
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(!record.exists());
    // The trial of `b` is still there, but must not make the folder count as a pass.
    dir.trial("report out").ended(2);
    dir.text("out/index.html").assert_contains("No verdict");
    assert_has_no_results(dir);
}

fn stale_results_of_a_drill_go_unless_they_are_read(dir: &TestDir) {
    dir.write("sound.toml", include_str!("drills/sound.toml"));
    dir.write("including.toml", "include = 'out/cured.toml'");
    let drill = |arguments: &str| dir.real(&format!("drill {arguments} --out out"));
    reports::atomic_file::write(&dir.0.join("out/cured.toml"), include_bytes!("drills/sound.toml")).unwrap();
    for reader in ["out/cured.toml", "including.toml"] {
        drill(&format!("{reader} --only no-failure")).ended(0);
        assert!(dir.0.join("out/cured.toml").exists(), "{reader}");
    }
    drill("sound.toml --only no-failure").ended(0);
    assert!(!dir.0.join("out/cured.toml").exists());

    dir.scenario("a", "loses", "seeds = '0..1'");
    dir.trial(RUN).ended(1);
    assert!(!dir.0.join("out/drill.json").exists() && !dir.0.join("out/drill.md").exists());
    dir.trial("merge out").ended(1);
}

fn stale_results_do_not_include_the_users_files(dir: &TestDir) {
    let user_files = [
        "index.html",
        "summary.json",
        "summary.md",
        "junit.xml",
        "notes.txt",
        "a/0/record.json",
    ];
    for file in user_files {
        dir.write(&format!("out/{file}"), "mine");
    }
    dir.trial("run absent.toml --out out --junit out/notes.txt").ended(64);
    for file in user_files {
        assert_eq!(dir.text(&format!("out/{file}")), "mine", "{file}");
    }
}

fn stale_results_that_are_the_baseline_stand_until_a_run_has_finished(dir: &TestDir) {
    let scenario = "duration = '20s'
        topics = [{ name = 'orders' }]
        producers = [{ name = 'shop', topic = 'orders', rate = 20 }]
        workers = [{ name = 'billing', topics = ['orders'] }]";
    dir.write("shop.toml", scenario);
    let run = |flags: &str| dir.real(&format!("run shop.toml --seeds 0..5 --out out {flags}"));
    run("").ended(0);
    let baseline = dir.text("out/summary.json");
    for _ in 0..2 {
        run("--baseline out --set unknown=1").ended(64);
        assert_has_no_results(dir);
    }
    for _ in 0..2 {
        run("--baseline out --set workers.billing.processing=200ms")
            .ended(1)
            .prints("worse");
    }
    assert_eq!(dir.text("out/.baseline/summary.json"), baseline);
    run("").ended(0);
    assert!(!dir.0.join("out/.baseline").exists());
}

fn stale_results_beside_others_give_no_verdict(dir: &TestDir) {
    dir.scenario("a", "passes", "seeds = '0..2'");
    dir.trial("run scenarios --out good --shard 1/2").ended(0);
    dir.write("drill/drill.json", include_str!("drills/drill.v1.json"));
    dir.trial("merge good drill --shards 2")
        .ended(64)
        .prints("merge runs and drills separately");
    for (file, why) in [
        ("drill.json", "both a run and a drill"),
        ("hunt.json", "both a run and a hunt"),
        ("unfinished.txt", "is unfinished"),
    ] {
        dir.trial("run scenarios --out out --shard 2/2").ended(0);
        dir.trial("merge good out --shards 2").ended(0);
        dir.write(&format!("out/{file}"), &dir.text("drill/drill.json"));
        dir.trial("merge good out").ended(64).prints(why);
        dir.trial("report out --baseline good").ended(64).prints(why);
        dir.trial("report out").ended(64).prints(why);
        dir.trial("report out --no-strict").ended(0).prints(why);
        dir.text("out/index.html").assert_contains("No verdict");
        let exit = if file == "unfinished.txt" { 2 } else { 64 };
        dir.trial("merge good out --shards 2").ended(exit);
        fs::remove_file(dir.0.join("out").join(file)).unwrap();
    }
}
