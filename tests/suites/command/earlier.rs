//! Tests that Trial still reads a recording and a hunt that release 0.6.0 wrote with these commands:
//!
//! ```text
//! trial exec old.toml -- sh -c 'exit 3'
//! trial hunt scenarios/small.toml --trials 5 --fail-fast --quirk ack-before-isr --no-shrink
//! ```

use std::fs;
use std::path::Path;

use sim_hunt::Corpus;

use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    an_earlier_recording_shows_its_stored_verdict_and_report,
    a_recording_that_cannot_be_repeated_gets_no_other_verdict,
    an_earlier_finding_that_still_fails_counts,
    an_earlier_finding_that_no_longer_fails_is_kept,
    merging_hunts_with_other_quirks_loses_no_finding,
];

const RESUME: &str = "hunt scenarios --trials 1 --no-shrink --out old";

/// Copies a fixture to `old`.
fn unpack(dir: &TestDir, fixture: &str) {
    dir.write("scenarios/small.toml", include_str!("hunt.toml"));
    fs::create_dir_all(dir.0.join("old")).unwrap();
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("suites/command/data");
    for file in fs::read_dir(folder.join(fixture)).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), dir.0.join("old").join(file.file_name())).unwrap();
    }
}

fn an_earlier_recording_shows_its_stored_verdict_and_report(dir: &TestDir) {
    unpack(dir, "recording-0.6.0");
    dir.real("report old").ended(1);
    assert!(dir.text("old/report.html").contains("exited with code 3"));
    let output = dir.real("replay old --json");
    output
        .prints("stored verdict of Trial 0.6.0")
        .prints("report to open: old/report.html");
    let line = &output.json()[0];
    assert_eq!(line["verdict"], "violation");
    output.ended(if line["repeated"] == false { 3 } else { 1 });
}

fn a_recording_that_cannot_be_repeated_gets_no_other_verdict(dir: &TestDir) {
    // These additions imitate a build that simulates differently, and a build that cannot read the scenario.
    for added in ["[[topics]]\nname = 'more'\nreplication_factor = 1", "unknown = 1"] {
        unpack(dir, "recording-0.6.0");
        dir.write("old/scenario.toml", &(dir.text("old/scenario.toml") + added));
        let stored = dir.record("old/record.json");
        for flags in ["--out new", "--trace", "--until 5", "--allow command-failed"] {
            let output = dir.real(&format!("replay old --json {flags}")).ended(3);
            let line = &output.prints("this build cannot repeat").json()[0];
            assert!(
                line["verdict"] == "violation" && line["digest"] == stored.digest,
                "{line}"
            );
            assert!(
                !output.err.contains("reproduced") && output.err.lines().count() < 20,
                "{}",
                output.err
            );
        }
        assert!(!dir.0.join("new/old").exists());
    }
}

fn an_earlier_finding_that_still_fails_counts(dir: &TestDir) {
    unpack(dir, "hunt-0.6.0");
    let finding = || {
        Corpus::load(&dir.0.join("old")).unwrap().scenarios["small"]
            .findings
            .values()
            .next()
            .cloned()
            .unwrap()
    };
    let stored = finding();
    let output = dir.real(&format!("{RESUME} --quirk ack-before-isr")).ended(1);
    output.prints("2 of 2 trials").prints(&format!("seed {}", stored.seed));
    assert_eq!(finding().scenario, stored.scenario);
}

fn an_earlier_finding_that_no_longer_fails_is_kept(dir: &TestDir) {
    unpack(dir, "hunt-0.6.0");
    // Removing the quirk makes the finding look like that of a bug that has since been fixed.
    let text = dir.text("old/hunt.json").replace(r#"\"ack-before-isr\""#, "");
    dir.write("old/hunt.json", &text);
    let stored = Corpus::load(&dir.0.join("old")).unwrap().scenarios["small"]
        .findings
        .clone();
    for command in [RESUME, RESUME, "merge old --out whole --verbose"] {
        let output = dir.real(command).ended(0);
        let (_, rest) = output
            .out
            .split_once("no longer reproduces it; kept as ")
            .expect(&output.out);
        assert_eq!(
            dir.text(rest.lines().next().unwrap()),
            stored.values().next().unwrap().scenario
        );
    }
    assert!(dir.text("whole/index.html").contains("found earlier"));
    assert_eq!(
        Corpus::load(&dir.0.join("whole")).unwrap().scenarios["small"]
            .earlier
            .len(),
        1
    );
}

fn merging_hunts_with_other_quirks_loses_no_finding(dir: &TestDir) {
    unpack(dir, "hunt-0.6.0");
    let stored = Corpus::load(&dir.0.join("old")).unwrap();
    let mut merged = Corpus::default();
    merged.rebase("small", "a text".to_owned(), "a key".to_owned());
    merged.merge(stored.clone());
    let kept = merged.scenarios["small"].earlier.iter().map(|earlier| &earlier.finding);
    assert!(kept.eq(stored.scenarios["small"].findings.values()));
}
