//! No command leaves an earlier one's results as its own, and only a finished folder gives a verdict.

use std::fs;
use std::process::Stdio;
use std::thread::sleep;
use std::time::Duration;

use crate::Test;
use crate::place::Place;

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
fn assert_has_no_results(place: &Place) {
    for file in RESULTS {
        assert!(!place.0.join(file).exists(), "{file}");
    }
    let index = fs::read_to_string(place.0.join("out/index.html")).unwrap_or_default();
    assert!(!index.contains("as expected"));
    place.trial("merge out").ended(64);
}

fn stale_results_go_when_any_command_fails_to_load(place: &Place) {
    place.scenario("a", "passes", "seeds = '0..1'");
    place.write("broken.toml", "unknown = 1");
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
        place.trial(RUN).ended(0);
        assert!(RESULTS.iter().all(|file| place.0.join(file).exists()));
        place.trial(&format!("{command} --out out")).ended(64);
        assert_has_no_results(place);
    }

    let flags = "--profile ci --junit results.xml --markdown page.md";
    place.trial(&format!("run scenarios {flags}")).ended(0);
    place.trial(&format!("run scenarios {flags}")).ended(0);
    let page = place.text("page.md");
    assert!(
        page.matches("as expected").count() == 2 && !page.contains("not finished"),
        "{page}"
    );
    place.trial(&format!("confirm broken.toml --help {flags}")).ended(0);
    assert!(place.0.join("results.xml").exists());
    place.trial(&format!("run broken.toml {flags}")).ended(64);
    assert!(!place.0.join("results.xml").exists() && !place.0.join("trial-runs/ci/summary.json").exists());
    assert!(
        place
            .text("page.md")
            .strip_prefix(&page)
            .unwrap()
            .contains("not finished")
    );
}

fn stale_results_go_when_a_run_is_killed(place: &Place) {
    place.scenario("a", "passes", "seeds = '0..1'");
    place.scenario("b", "passes", "seeds = '0..1'");
    place.trial("run scenarios --out out --junit out/junit.xml").ended(0);
    let record = place.0.join("out/a/0/record.json");
    assert!(record.exists());

    place.scenario("a", "lasts", "seeds = '0..1'");
    let mut child = place.command(RUN).stdout(Stdio::null()).spawn().unwrap();
    for _ in 0..3_000 {
        if !record.exists() {
            break;
        }
        sleep(Duration::from_millis(10));
    }
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(!record.exists());
    // The trial of `b` is still there, but makes no pass.
    place.trial("report out").ended(2);
    assert!(place.text("out/index.html").contains("No verdict"));
    assert_has_no_results(place);
}

fn stale_results_of_a_drill_go_unless_they_are_read(place: &Place) {
    place.write("sound.toml", include_str!("drills/sound.toml"));
    place.write("including.toml", "include = 'out/cured.toml'");
    let drill = |arguments: &str| place.real(&format!("drill {arguments} --out out"));
    reports::whole::write(&place.0.join("out/cured.toml"), include_bytes!("drills/sound.toml")).unwrap();
    for reader in ["out/cured.toml", "including.toml"] {
        drill(&format!("{reader} --only no-failure")).ended(0);
        assert!(place.0.join("out/cured.toml").exists(), "{reader}");
    }
    drill("sound.toml --only no-failure").ended(0);
    assert!(!place.0.join("out/cured.toml").exists());

    place.scenario("a", "loses", "seeds = '0..1'");
    place.trial(RUN).ended(1);
    assert!(!place.0.join("out/drill.json").exists() && !place.0.join("out/drill.md").exists());
    place.trial("merge out").ended(1);
}

fn stale_results_do_not_include_the_users_files(place: &Place) {
    let own = [
        "index.html",
        "summary.json",
        "summary.md",
        "junit.xml",
        "notes.txt",
        "a/0/record.json",
    ];
    for file in own {
        place.write(&format!("out/{file}"), "mine");
    }
    place.trial("run absent.toml --out out --junit out/notes.txt").ended(64);
    for file in own {
        assert_eq!(place.text(&format!("out/{file}")), "mine", "{file}");
    }
}

fn stale_results_that_are_the_baseline_stand_until_a_run_has_finished(place: &Place) {
    let scenario = "duration = '20s'
        topics = [{ name = 'orders' }]
        producers = [{ name = 'shop', topic = 'orders', rate = 20 }]
        workers = [{ name = 'billing', topics = ['orders'] }]";
    place.write("shop.toml", scenario);
    let run = |flags: &str| place.real(&format!("run shop.toml --seeds 0..5 --out out {flags}"));
    run("").ended(0);
    let baseline = place.text("out/summary.json");
    for _ in 0..2 {
        run("--baseline out --set unknown=1").ended(64);
        assert_has_no_results(place);
    }
    for _ in 0..2 {
        run("--baseline out --set workers.billing.processing=200ms")
            .ended(1)
            .prints("worse");
    }
    assert_eq!(place.text("out/.baseline/summary.json"), baseline);
    run("").ended(0);
    assert!(!place.0.join("out/.baseline").exists());
}

fn stale_results_beside_others_give_no_verdict(place: &Place) {
    place.scenario("a", "passes", "seeds = '0..2'");
    place.trial("run scenarios --out good --shard 1/2").ended(0);
    place.write("drill/drill.json", include_str!("drills/drill.v1.json"));
    place
        .trial("merge good drill --shards 2")
        .ended(64)
        .prints("merge runs and drills separately");
    for (file, why) in [
        ("drill.json", "both a run and a drill"),
        ("hunt.json", "both a run and a hunt"),
        ("unfinished.txt", "is unfinished"),
    ] {
        place.trial("run scenarios --out out --shard 2/2").ended(0);
        place.trial("merge good out --shards 2").ended(0);
        place.write(&format!("out/{file}"), &place.text("drill/drill.json"));
        place.trial("merge good out").ended(64).prints(why);
        place.trial("report out --baseline good").ended(64).prints(why);
        place.trial("report out").ended(64).prints(why);
        place.trial("report out --no-strict").ended(0).prints(why);
        assert!(place.text("out/index.html").contains("No verdict"));
        let exit = if file == "unfinished.txt" { 2 } else { 64 };
        place.trial("merge good out --shards 2").ended(exit);
        fs::remove_file(place.0.join("out").join(file)).unwrap();
    }
}
