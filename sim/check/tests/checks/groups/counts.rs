//! Findings count distinct records, however many events involve them.

use sim_events::checks::Check;

use super::*;
use crate::script::judge;

const LATEST: &str = "
    w1 gives 0
    send e f g
    commit e f
    commit g
    w1 owns 0
    w1 fetched 0 -
    w1 begins 0 7";

const THREE_TIMES: &str = "
    w1 does a@0 b@1
    w1 gives 0
    w1 joins 0 -
    w1 polls a@0 b@1
    w1 does a@0 b@1
    w1 gives 0
    w1 joins 0 -
    w1 polls a@0
    w1 does a@0";

const EARLY_COMMITS: &str = "
    w1 commits 0 1 1
    w1 does a@0
    w1 commits 0 2 1
    w1 does b@1
    w1 polls c@2 d@3
    w1 commits 0 4 1
    w1 commits 0 4 1
    w1 does c@2";

#[test]
fn findings_count_records() {
    let all_processed = format!("{EARLY_COMMITS}\nw1 does d@3");
    for (script, contract, check, count) in [
        (LATEST, AFTER, Check::PollSkip, 3),
        ("send e\ncommit e\nw1 polls e@4", AFTER, Check::PollSkip, 2),
        (THREE_TIMES, AFTER, Check::Reprocessed, 2),
        (EARLY_COMMITS, BEFORE, Check::SkippedProcessing, 1),
        (EARLY_COMMITS, AFTER, Check::SkippedProcessing, 1),
        (&all_processed, BEFORE, Check::SkippedProcessing, 0),
        (&all_processed, AFTER, Check::SkippedProcessing, 4),
        ("w1 commits 0 4 1", RETRY, Check::TerminalOutcome, 4),
        ("commit a\ncommit a", AFTER, Check::Duplicate, 1),
    ] {
        let findings = judge(&format!("{BEGIN}{}", after_one(script)), contract).findings;
        assert_eq!(findings.found(check), count, "{script}\n{:#?}", findings.kept());
    }
}

#[test]
fn a_finding_that_is_judged_at_the_end_has_the_time_of_its_cause() {
    let script = format!("{BEGIN}{}", after_one("w1 commits 0 2 1\nwait 100\nmeta 1 leader 1"));
    let findings = judge(&script, RETRY).findings;
    for check in [Check::SkippedProcessing, Check::TerminalOutcome] {
        let first = findings.kept().iter().find(|finding| finding.check == check);
        assert!(first.expect("it is found").at.time.seconds() < 1.0, "{first:#?}");
    }
}
