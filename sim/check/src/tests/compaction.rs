//! Histories in which logs are compacted: C2, C3 and C4.

use broker_core::config::{CleanupPolicy, Limit};

use super::script::{Contract, PLAIN, judge};
use super::{Story, check_stories};
use crate::verdict::Check;

const COMPACTED: Contract = Contract {
    cleanup: CleanupPolicy::Compact,
    ..PLAIN
};

/// Two values of one key, one of another, and the tombstone of a third, in a segment; another segment is written to.
const FOUR: &str = "
    send a A b c-
    commit a
    commit A
    commit b
    commit c-
    ok a@0 A@1 b@2 c-@3
    1 rolls
    2 rolls";

/// Name, what happens after [`FOUR`], and what is found.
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
        "the cleaner never comes to one replica",
        "send B\ncommit B\nok B@4\n2 cleaned 4\n3 cleaned 4\nwait 60\npoll a@0 A@1 b@2 c-@3 B@4",
        "L10",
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
    let rows: Vec<&Row> = GOOD.iter().chain(BROKEN).collect();
    let scripts: Vec<String> = rows.iter().map(|(_, then, _)| format!("{FOUR}\n{then}")).collect();
    let stories = rows.iter().zip(&scripts).map(|((name, _, finds), script)| Story {
        name,
        contract: COMPACTED,
        script,
        finds,
    });
    check_stories(&stories.collect::<Vec<_>>());
}

#[test]
fn without_a_cleaner_nothing_is_waited_for() {
    let script = format!("{FOUR}\nsend B\ncommit B\nok B@4\nwait 60\npoll a@0 A@1 b@2 c-@3 B@4");
    for (cleaner, finds) in [(true, "L10"), (false, "")] {
        check_stories(&[Story {
            name: "no log is cleaned",
            contract: Contract { cleaner, ..COMPACTED },
            script: &script,
            finds,
        }]);
    }
}

/// `min.compaction.lag.ms` keeps every record for a while.
#[test]
fn records_stay_for_the_compaction_lag() {
    let contract = Contract {
        compaction_lag_ms: 60_000,
        ..COMPACTED
    };
    for (wait, finds) in [(30, "C2"), (90, "")] {
        check_stories(&[Story {
            name: "an older value goes",
            contract,
            script: &format!("now\n{FOUR}\nwait {wait}\n1 cleans 4 1,2,3\npoll A@1 b@2 c-@3"),
            finds,
        }]);
    }
}

/// Retention deletes what the cleaner has gone over; the rest waits for its next pass.
#[test]
fn the_cleaner_has_time_for_what_retention_leaves() {
    let contract = Contract {
        cleanup: CleanupPolicy::CompactAndDelete,
        keeps_ms: Limit::at(600_000),
        ..PLAIN
    };
    let deleted = "wait 700\nnow\nsend B\ncommit B\nok B@4\n1 rolls\n2 rolls\n3 rolls
        send d\ncommit d\nok d@5\n1 cleaned 4\n2 cleaned 4\n3 cleaned 4
        poll a@0 A@1 b@2 c-@3\nwait 60\n1 deletes 4\n2 deletes 4\n3 deletes 4 by leader";
    for (wait, finds) in [(0, ""), (60, "L10")] {
        check_stories(&[Story {
            name: "the cleaned part is deleted",
            contract,
            script: &format!("{FOUR}\n{deleted}\nwait {wait}\npoll B@4 d@5"),
            finds,
        }]);
    }
}

#[test]
fn only_a_damaged_closed_segment_makes_its_log_uncleanable() {
    for (damage, finds) in [("damage 1 2", ""), ("damage 1 4", "L10"), ("damage 2 2", "L10")] {
        let cleaned = "2 cleaned 4\n3 cleaned 4\npoll a@0 A@1 b@2 c-@3 B@4";
        check_stories(&[Story {
            name: damage,
            contract: COMPACTED,
            script: &format!("{FOUR}\nsend B\ncommit B\nok B@4\n{cleaned}\n{damage}\nwait 60\n1 flushes"),
            finds,
        }]);
    }
}

#[test]
fn a_follower_that_lags_owes_a_pass_from_when_it_closes_its_segment() {
    let lags = "wait 2\n3 hw 4\nisr 1,2\n1 adopts 1,2\nsend B\ncommit B\nok B@4\n1 cleaned 4\n2 cleaned 4\nwait 60";
    for (wait, finds) in [(0, ""), (60, "L10")] {
        check_stories(&[Story {
            name: "broker 3 catches up",
            contract: COMPACTED,
            script: &format!("{FOUR}\n{lags}\n3 rolls\n3 copies\n3 hw 5\nwait {wait}\npoll a@0 A@1 b@2 c-@3 B@4"),
            finds,
        }]);
    }
}

#[test]
fn what_a_truncation_leaves_of_a_cleaned_log_is_still_clean_after_a_restart() {
    for (pass, is_overdue) in [("3 cleaned 3", false), ("", true)] {
        let script = format!(
            "{}now; send a b c; commit a; commit b; commit c; {pass}; isr 1,2; 1 adopts 1,2; 3 cuts 2
            kill 3; start 3; 3 recovers; 3 follows; 3 rolls; 3 copies; 3 hw 3; wait 60; poll a@0 b@1 c@2",
            super::BEGIN
        );
        let found = judge(&script.replace(';', "\n"), COMPACTED).findings;
        assert_eq!(found.violations(Check::L10) > 0, is_overdue, "{found:#?}");
    }
}
