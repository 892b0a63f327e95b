//! Histories in which retention deletes records: C1, L10, log-start-regression and deleted-unread.

use broker_core::config::Limit;
use broker_core::trace::{Event, FoundSegment, TruncationCause};
use broker_core::types::Offset;
use sim_events::checks::{Check, Finding};

use super::altered::{Altered, findings};
use super::omissions::assert_found;
use super::script::{Contract, PLAIN, Step, judge, steps, watch};
use super::{BEGIN, Row, check_rows};

/// Four records in two segments. The first two records have been read.
const FOUR: &str = "
    send a b c d
    commit a
    commit b
    1,2 rolls
    commit c
    commit d
    ok a@0 b@1 c@2 d@3
    poll a@0 b@1";

/// Records are kept for a minute.
const MINUTE: Contract = Contract {
    retention_ms: Limit::at(60_000),
    ..PLAIN
};

/// Size-based retention keeps only two of the script's records.
const TWO: Contract = Contract {
    retention_bytes: Limit::at(150),
    ..PLAIN
};

/// The scripts of this and the following rows come after [`FOUR`].
const GOOD: &[Row] = &[
    (
        "a power loss brings a log back that had begun anew",
        MINUTE,
        "isr 1,2\n1 adopts 1,2\nsend e\ncommit e\nok e@4\npoll c@2 d@3 e@4\n1 rolls\n2 rolls\nwait 700\n1 deletes 5\n2 deletes 5
    3 cuts 5 by start\npower 3\nstart 3\n3 recovers 4\n3 follows\n3 cuts 5 by start",
        "",
    ),
    (
        "each replica deletes by itself",
        MINUTE,
        "1 deletes 2\n2 deletes 2\npoll c@2 d@3\n1 lists 2 first\n3 deletes 1 by leader",
        "",
    ),
    (
        "one that has deleted starts again",
        MINUTE,
        "1 deletes 2\n2 deletes 2\nkill 2\nstart 2\n2 recovers\n2 follows\npoll c@2 d@3",
        "",
    ),
    (
        "new records begin where a leader says",
        MINUTE,
        "now\nsend e\ncommit e\nok e@4\n1 lists 4 now\npoll c@2 d@3 e@4",
        "",
    ),
    (
        "a consumer begins where the log does",
        MINUTE,
        "1 deletes 2\nreset - 2\npoll c@2 d@3",
        "",
    ),
    (
        "a new record goes on in the segment before a cut",
        MINUTE,
        "isr 1,2\n1 adopts 1,2\n3 rolls\n3 cuts 2\n3 copies\n3 hw 4\nwait 700\n1 rolls\n2 rolls\n1 deletes 4\n2 deletes 4
    now\nsend e\ncommit e\nok e@4\n3 copies\npoll c@2 d@3 e@4",
        "",
    ),
    ("a topic goes with its files", MINUTE, "left 1\nleft 2\nleft 3\npoll c@2 d@3", ""),
    (
        "a client has a part of a segment deleted",
        MINUTE,
        "1 deletes 1 by request\n2 deletes 1 by leader\n3 deletes 1 by leader\n1 deleted 1\npoll c@2 d@3",
        "",
    ),
    (
        "an expired active segment is deleted after its flush",
        MINUTE,
        "1 deletes 2\n2 deletes 2\n3 deletes 2 by leader\npoll c@2 d@3\n1 defers\n1 rolls\n2 rolls\n1 deletes 4\n2 deletes 4
    3 deletes 4 by leader\nwait 700\nsend e\ncommit e\nok e@4\npoll e@4",
        "",
    ),
    (
        "an active segment that no retention check finds committed stays",
        MINUTE,
        "1 deletes 2\n2 deletes 2\n3 deletes 2 by leader\npoll c@2 d@3\nsend e\n1 appends e\n1 defers
    2 copies\n3 copies\n2 fetches\n3 fetches\n1 hw 5\n2 hw 5\n3 hw 5\nok e@4\nwait 700\nsend f\ncommit f\nok f@5\npoll e@4 f@5",
        "",
    ),
    (
        "retention is switched off while a deletion waits",
        MINUTE,
        "1 deletes 2\n2 deletes 2\n3 deletes 2 by leader\npoll c@2 d@3\n1 defers\nconfigure retention.ms -1\ntick
    wait 700\nsend e\ncommit e\nok e@4\npoll e@4",
        "",
    ),
    ("there is no room for it", TWO, "1 deletes 2 by size\npoll c@2 d@3", ""),
];

/// A consumer that is too late misses the deleted records, which the contract allows.
pub const GONE: Row = (
    "a consumer has not read it yet",
    MINUTE,
    "wait 700\n1 rolls\n2 rolls\n1 deletes 4\n2 deletes 4\n3 deletes 4 by leader\ngone 2 4",
    "(deleted-unread)",
);

/// A leader that never had the first copy of a record accepts a duplicate, which the contract allows.
const UNKNOWN: Row = (
    "a record is sent again to who began behind it",
    MINUTE,
    "isr 1,2\n1 adopts 1,2\nsend e\ncommit e\nok e@4\npoll c@2 d@3 e@4\n1 rolls\n2 rolls\n1 deletes 5\n2 deletes 5\n3 cuts 5 by start
    isr 1,2,3\n1 adopts 1,2,3\nelect 3 isr 1,2,3\n3 leads\n1 follows\n2 follows\ncommit e\npoll e@5",
    "(duplicate)",
);

pub const BROKEN: &[Row] = &[
    (
        "a record is sent again to who has the first",
        MINUTE,
        "commit d\npoll c@2 d@3 d@4",
        "duplicate",
    ),
    (
        "a log begins anew behind what its leader still has",
        MINUTE,
        "isr 1,2\n1 adopts 1,2\nsend e\ncommit e\nok e@4\npoll c@2 d@3 e@4\n3 cuts 5 by start",
        "R11",
    ),
    ("the log of a deleted topic stays", MINUTE, "delete\nleft 2", "L10"),
    (
        "what is not committed is deleted",
        MINUTE,
        "send e\n1 appends e\n1 rolls\n1 deletes 5\npoll c@2 d@3\nunsettled",
        "C1",
    ),
    (
        "a client has deleted what is not committed",
        MINUTE,
        "send e\n1 appends e\n1 deletes 5 by request\npoll c@2 d@3\nunsettled",
        "C1",
    ),
    (
        "a client learns too early that records are deleted",
        MINUTE,
        "wait 5\n1 deletes 1 by request\n2 deletes 1 by leader\n1 deleted 1\npoll c@2 d@3",
        "L10",
    ),
    (
        "what a client has deleted comes back",
        MINUTE,
        "1 deletes 1 by request\n2 deletes 1 by leader\n3 deletes 1 by leader\nkill 2\nstart 2\n2 recovers\n2 follows\npoll c@2 d@3",
        "L10",
    ),
    (
        "a part of a segment is deleted",
        MINUTE,
        "1 deletes 1\npoll c@2 d@3",
        "C1",
    ),
    (
        "a log that was lost and copied again is deleted up to where a segment once ended",
        MINUTE,
        "isr 1,3\n1 adopts 1,3\npower 2\nstart 2\n2 vanishes\n2 follows\n2 copies\n2 fetches\n2 deletes 2\npoll c@2 d@3\nunsettled",
        "C1",
    ),
    (
        "new records are deleted",
        MINUTE,
        "now\nsend e\ncommit e\nok e@4\n1 rolls\npoll c@2 d@3 e@4\n1 deletes 5",
        "C1",
    ),
    (
        "what there is room for is deleted",
        MINUTE,
        "1 deletes 2 by size\npoll c@2 d@3",
        "C1",
    ),
    (
        "more is deleted than there is no room for",
        TWO,
        "1 rolls\n1 deletes 4 by size\npoll c@2 d@3",
        "C1",
    ),
    (
        "a follower deletes what its leader has",
        MINUTE,
        "3 deletes 1 by leader\npoll c@2 d@3",
        "C1",
    ),
    (
        "a log's start goes back",
        MINUTE,
        "1 deletes 2\n1 deletes 0\npoll c@2 d@3",
        "log-start-regression",
    ),
    (
        "a leader names another beginning",
        MINUTE,
        "1 deletes 2\n1 lists 0 first\npoll c@2 d@3",
        "log-start-regression",
    ),
    (
        "a leader names the first offset for new records",
        MINUTE,
        "now\nsend e\ncommit e\nok e@4\n1 lists 0 now\npoll c@2 d@3 e@4",
        "offsets-for-times-wrong",
    ),
    (
        "a leader names a record that is older than the time",
        MINUTE,
        "now\nsend e\ncommit e\nok e@4\n1 lists 4 now old\npoll c@2 d@3 e@4",
        "offsets-for-times-wrong",
    ),
    (
        "a consumer leaves a position that is still there",
        MINUTE,
        "1 deletes 2\ngone 3 4",
        "unexplained-reset",
    ),
    (
        "an expired active segment stays because it is still written to",
        MINUTE,
        "1 deletes 2\n2 deletes 2\n3 deletes 2 by leader\npoll c@2 d@3\n1 defers\nwait 700\nsend e\ncommit e\nok e@4\npoll e@4",
        "L10",
    ),
    (
        "a deletion waits although the new retention.ms demands it too",
        MINUTE,
        "1 deletes 2\n2 deletes 2\n3 deletes 2 by leader\npoll c@2 d@3\n1 defers\nconfigure retention.ms 30000\ntick
    wait 700\nsend e\ncommit e\nok e@4\npoll e@4",
        "L10",
    ),
    ("what is too old stays", MINUTE, "wait 700\npoll c@2 d@3", "L10"),
    (
        "more stays than there is room for",
        TWO,
        "wait 700\npoll c@2 d@3",
        "L10",
    ),
];

#[test]
fn a_consumer_that_starts_after_a_deletion_has_missed_what_it_had_not_read() {
    let written = format!("{BEGIN}{}", FOUR.replace("poll a@0 b@1", ""));
    let deleted = "1 deletes 2\n1 lists 2 first\nreset - 2\npoll c@2 d@3";
    for (read, missed) in [("", 2), ("poll a@0", 1), ("poll a@0 b@1", 0)] {
        let findings = judge(&format!("{written}\n{read}\n{deleted}"), MINUTE).findings;
        assert_eq!(findings.allowed(Check::DeletedUnread), missed, "{read}");
        // Scripted records have timestamps in 1970.
        let names_cause = |finding: &Finding| finding.evidence.contains("their timestamps were already");
        assert_eq!(findings.kept().iter().any(names_cause), missed > 0, "{read}");
    }
}

#[test]
fn retention_deletes_what_is_due_and_nothing_else() {
    let rows = [GOOD, &[GONE, UNKNOWN], BROKEN].concat();
    check_rows(&rows, |then| with_ticks(&format!("{FOUR}\n{then}")));
}

#[test]
fn a_follower_may_diverge_only_in_records_that_it_has_deleted() {
    let scenario = include_str!("../../../../scenarios/regressions/divergence-in-deleted-records.toml");
    let still_kept = Altered::Events(|event| match event {
        Event::LogStartRaised(payload) => payload.to = Offset(1),
        Event::LogRecovered(payload) => payload.log_start_offset = payload.log_start_offset.min(Offset(1)),
        _ => {}
    });
    assert_found(scenario, &[(still_kept, "differs from its leader's")]);

    // A real broker keeps the segment with the deleted records, so its files show a truncation instead of a reset.
    let as_on_kafka = Altered::Events(|event| {
        if let Event::Truncated(payload) = event {
            payload.cause = TruncationCause::DivergingEpoch;
        }
    });
    let found = findings(scenario, as_on_kafka);
    assert!(found.is_clean(), "{found:#?}");
}

#[test]
fn a_replica_may_end_with_a_divergence_below_its_log_start_offset() {
    for (start, violations) in [(2, 0), (1, 1)] {
        let script = format!(
            "{BEGIN}send a b c; commit a; isr 1,2; 1 adopts 1,2; 3 writes c; commit b; 3 deletes {start}; 3 hw 2"
        );
        let found = judge(&script.replace(';', "\n"), MINUTE).findings;
        assert_eq!(found.violations(Check::ReplicaDivergence), violations, "{start}");
    }
}

#[test]
fn a_follower_owes_no_flush_below_its_log_start_offset() {
    let contract = Contract {
        flushes_each: true,
        ..MINUTE
    };
    for (start, violations) in [(2, 0), (1, 1)] {
        let script = format!("{BEGIN}send a b; 1 appends a; 1 appends b; 3 copies; 3 deletes {start}; 3 fetches");
        let found = judge(&script.replace(';', "\n"), contract).findings;
        assert_eq!(found.violations(Check::D5), violations, "{start}");
    }
}

#[test]
fn a_follower_may_take_the_log_start_offset_of_a_leader_that_has_since_deleted_its_replica() {
    for (start, violations) in [(1, 0), (2, 1)] {
        let script = format!("{BEGIN}{FOUR}; 1 deletes 1 by request; 1 removes; 3 deletes {start} by leader");
        let found = judge(&script.replace(';', "\n"), MINUTE).findings;
        assert_eq!(found.violations(Check::C1), violations, "{start}");
    }
}

#[test]
fn a_file_that_recovery_discards_does_not_end_an_expired_segment() {
    let contract = Contract {
        retention_ms: Limit::at(3_600_000),
        ..PLAIN
    };
    let script = "send a; commit a; now; send b; commit b; ok a@0 b@1; poll a@0 b@1
        power 3; start 3; 3 recovers; 3 follows; 3 hw 2; wait 100; wait 700";
    let script = format!("{BEGIN}{}", with_ticks(&script.replace(';', "\n")));
    // Only `a` has expired. A second segment starts at `b`, but an undone truncation may have put `b` into the first.
    for is_undone in [true, false] {
        let mut steps = steps(&script, contract);
        for step in &mut steps {
            if let Step::Event(_, Event::LogRecovered(event)) = step {
                let first = &mut event.files[0].bytes;
                let kept = if is_undone {
                    first.len()
                } else {
                    event.batches[0].bytes().len()
                };
                let bytes = first.split_off(kept);
                event.files.push(FoundSegment {
                    base_offset: Offset(1),
                    known_end: Offset(1),
                    known_bytes: 0,
                    bytes,
                });
            }
        }
        let overdue = watch(&steps, contract).findings().violations(Check::L10);
        assert_eq!(overdue == 0, is_undone);
    }
}

/// Adds ticks to a script, so that a calm period begins before each wait and the retention timer is checked at the end.
fn with_ticks(script: &str) -> String {
    format!(
        "meta 1 leader 1\n{}\ntick",
        script.replace("wait ", "tick\ntick\nwait ")
    )
}
