//! Histories in which logs are compacted: C2, C3 and C4.

use broker_core::config::CleanupPolicy;

use super::script::{Contract, PLAIN};
use super::{case, check_cases, check_rows};

const COMPACTED: Contract = Contract {
    cleanup: CleanupPolicy::Compact,
    ..PLAIN
};

/// A closed segment with two values of one key, one value of a second key, and a tombstone for a third. A new segment
/// is active.
const FOUR: &str = "
    send a A b c-
    commit a
    commit A
    commit b
    commit c-
    ok a@0 A@1 b@2 c-@3
    1,2 rolls";

/// The name, the script that follows [`FOUR`], and the expected findings.
type Row = (&'static str, &'static str, &'static str);

const GOOD: &[Row] = &[
    (
        "the latest of each key stays",
        "1 cleans 4 1,2,3\npoll A@1 b@2 c-@3",
        "",
    ),
    (
        "each replica cleans by itself, and one starts again",
        "1 cleans 4 1,2,3\n2 cleans 4 1,2,3\nkill 2\nstart 2\n2 recovers\n2 follows\npoll a@0 A@1 b@2 c-@3",
        "",
    ),
    (
        "a process ends before the cleaner has removed a segment that it put into the one before",
        "2 cleans 4 1,2,3\nkill 2\nstart 2\n2 recovers beside 1\n2 follows\npoll a@0 A@1 b@2 c-@3",
        "",
    ),
    (
        "a tombstone goes after a day",
        "wait 86400\n1 cleans 4 1,2\npoll A@1 b@2",
        "",
    ),
    (
        "the cleaner has gone over all of them",
        "send B\ncommit B\nok B@4\n1 cleaned 4\n2 cleaned 4\n3 cleaned 4\nwait 60\npoll a@0 A@1 b@2 c-@3 B@4",
        "",
    ),
    (
        "a tombstone keeps its time in the next pass",
        "1 cleans 4 1,2,3 until 50\n1 cleans 4 1,2,3 until 50\npoll A@1 b@2 c-@3",
        "",
    ),
    (
        "a new replica copies what is left",
        "1 cleans 4 1,2,3\nisr 1,2\n1 adopts 1,2\npower 3\nstart 3\n3 recovers 0\n3 follows\n3 copies\n3 fetches\npoll A@1 b@2 c-@3",
        "",
    ),
];

pub const BROKEN: &[Row] = &[
    ("the latest record goes", "1 cleans 4 1,3\npoll A@1 c-@3", "C3"),
    ("the only record goes", "1 cleans 4 0,2,3\npoll a@0 b@2 c-@3", "C3"),
    ("a tombstone goes at once", "1 cleans 4 1,2\npoll A@1 b@2", "C4"),
    (
        "nothing is left of what a producer wrote last",
        "now\nsend B\ncommit B\nok B@4\n1 rolls\n1 cleans 5 1,2,3 bare\npoll A@1 b@2 c-@3 B@4",
        "C3 C5",
    ),
    (
        "a tombstone gets more time in the next pass",
        "1 cleans 4 1,2,3 until 50\n1 cleans 4 1,2,3 until 60\npoll A@1 b@2 c-@3",
        "C4",
    ),
    (
        "the active segment is cleaned",
        "send B\ncommit B\nok B@4\n1 cleans 5 1,3,4\npoll A@1 c-@3 B@4",
        "C2",
    ),
    (
        "what is not committed counts",
        "send B\n1 appends B\n1 rolls\n1 cleans 5 1,3,4\npoll A@1 c-@3\nunsettled",
        "C2 C3",
    ),
    (
        "a consumer jumps over what nothing removed",
        "1 cleans 4 1,2,3\npoll b@2 c-@3",
        "poll-skip",
    ),
];

#[test]
fn compaction_leaves_the_latest_of_each_key() {
    let rows = [GOOD, BROKEN].concat().into_iter();
    let rows = rows.map(|(name, then, finds)| (name, COMPACTED, then, finds));
    check_rows(&Vec::from_iter(rows), |then| format!("{FOUR}\n{then}"));
}

/// `min.compaction.lag.ms` keeps every record for a while.
#[test]
fn records_stay_for_the_compaction_lag() {
    let contract = Contract {
        compaction_lag_ms: 60_000,
        ..COMPACTED
    };
    for (wait, finds) in [(30, "C2"), (90, "")] {
        check_cases(&[case(
            "an older value goes",
            contract,
            &format!("now\n{FOUR}\nwait {wait}\n1 cleans 4 1,2,3\npoll A@1 b@2 c-@3"),
            finds,
        )]);
    }
}
