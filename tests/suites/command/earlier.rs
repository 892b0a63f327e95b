//! A recording and a hunt that Trial 0.6.0 wrote, with these commands:
//!
//! ```text
//! trial exec old.toml -- sh -c 'exit 3'
//! trial hunt scenarios/small.toml --trials 5 --fail-fast --quirk ack-before-isr --no-shrink
//! ```

use std::fs;
use std::path::Path;

use sim_hunt::Corpus;

use crate::Test;
use crate::place::Place;

pub const TESTS: &[(&str, Test)] = tests![
    an_earlier_recording_shows_its_stored_verdict_and_report,
    a_recording_that_cannot_be_repeated_gets_no_other_verdict,
    an_earlier_finding_that_still_fails_counts,
    an_earlier_finding_that_no_longer_fails_is_kept,
    merging_hunts_with_other_quirks_loses_no_finding,
];

const RESUME: &str = "hunt scenarios --trials 1 --no-shrink --out old";

/// Copies a fixture to `old`.
fn unpack(place: &Place, fixture: &str) {
    place.write("scenarios/small.toml", include_str!("hunt.toml"));
    fs::create_dir_all(place.0.join("old")).unwrap();
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("suites/command/data");
    for file in fs::read_dir(folder.join(fixture)).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), place.0.join("old").join(file.file_name())).unwrap();
    }
}

fn an_earlier_recording_shows_its_stored_verdict_and_report(place: &Place) {
    unpack(place, "recording-0.6.0");
    place.real("report old").ended(1);
    assert!(place.text("old/report.html").contains("exited with code 3"));
    let said = place.real("replay old --json");
    said.prints("stored verdict of Trial 0.6.0")
        .prints("report to open: old/report.html");
    let line = &said.json()[0];
    assert_eq!(line["verdict"], "violation");
    said.ended(if line["repeated"] == false { 3 } else { 1 });
}

fn a_recording_that_cannot_be_repeated_gets_no_other_verdict(place: &Place) {
    // These stand for a build that simulates differently, and for one that cannot read the scenario.
    for added in ["[[topics]]\nname = 'more'\nreplication_factor = 1", "unknown = 1"] {
        unpack(place, "recording-0.6.0");
        place.write("old/scenario.toml", &(place.text("old/scenario.toml") + added));
        let stored = reports::record::load(&place.0.join("old/record.json")).unwrap();
        for flags in ["--out new", "--trace", "--until 5", "--allow command-failed"] {
            let said = place.real(&format!("replay old --json {flags}")).ended(3);
            let line = &said.prints("this build cannot repeat").json()[0];
            assert!(
                line["verdict"] == "violation" && line["digest"] == stored.digest,
                "{line}"
            );
            assert!(
                !said.err.contains("reproduced") && said.err.lines().count() < 20,
                "{}",
                said.err
            );
        }
        assert!(!place.0.join("new/old").exists());
    }
}

fn an_earlier_finding_that_still_fails_counts(place: &Place) {
    unpack(place, "hunt-0.6.0");
    let finding = || {
        Corpus::load(&place.0.join("old")).unwrap().scenarios["small"]
            .findings
            .values()
            .next()
            .cloned()
            .unwrap()
    };
    let stored = finding();
    let said = place.real(&format!("{RESUME} --quirk ack-before-isr")).ended(1);
    said.prints("2 of 2 trials").prints(&format!("seed {}", stored.seed));
    assert_eq!(finding().scenario, stored.scenario);
}

fn an_earlier_finding_that_no_longer_fails_is_kept(place: &Place) {
    unpack(place, "hunt-0.6.0");
    // Without its quirk, it is the finding of a bug that has been fixed.
    place.write(
        "old/hunt.json",
        &place.text("old/hunt.json").replace(r#"\"ack-before-isr\""#, ""),
    );
    let stored = Corpus::load(&place.0.join("old")).unwrap().scenarios["small"]
        .findings
        .clone();
    for command in [RESUME, RESUME, "merge old --out whole --verbose"] {
        let said = place.real(command).ended(0);
        let (_, rest) = said
            .out
            .split_once("no longer reproduces it; kept as ")
            .expect(&said.out);
        assert_eq!(
            place.text(rest.lines().next().unwrap()),
            stored.values().next().unwrap().scenario
        );
    }
    assert!(place.text("whole/index.html").contains("found earlier"));
    assert_eq!(
        Corpus::load(&place.0.join("whole")).unwrap().scenarios["small"]
            .earlier
            .len(),
        1
    );
}

fn merging_hunts_with_other_quirks_loses_no_finding(place: &Place) {
    unpack(place, "hunt-0.6.0");
    let stored = Corpus::load(&place.0.join("old")).unwrap();
    let mut whole = Corpus::default();
    whole.rebase("small", "a text".to_owned(), "a key".to_owned());
    whole.merge(stored.clone());
    let kept = whole.scenarios["small"].earlier.iter().map(|earlier| &earlier.finding);
    assert!(kept.eq(stored.scenarios["small"].findings.values()));
}
