//! Legal histories of groups that look like violations, each beside a similar one that is a violation.

use super::*;

#[test]
fn a_redelivered_record_may_be_retried() {
    let redelivered = "w1 does a@0\nw1 gives 0\nw1 joins 0 -\nw1 works a@0";
    let script = |rest| format!("{redelivered}\n{rest}");
    let unexplained = "(reprocessed) unexplained-reprocess";
    check_group_cases(&[
        (
            "after a failure",
            BLOCKING,
            &script("w1 again a@0\nw1 works a@0 2"),
            "(reprocessed)",
        ),
        (
            "after a success",
            BLOCKING,
            &script("w1 done a@0\nw1 works a@0 2"),
            unexplained,
        ),
        (
            "as a new delivery",
            BLOCKING,
            &script("w1 again a@0\nw1 works a@0"),
            unexplained,
        ),
    ]);
}

#[test]
fn a_group_that_was_reset_to_the_end_owes_no_commit_until_it_reads_on() {
    let lags = |end| format!("group g has committed offset 2 in orders/0, which ends at {end}");
    check_group_waits(
        AFTER,
        &[
            ("meta 1 leader 1\nw1 does a@0 b@1\nw1 commits 0 2 1", &lags(4)),
            ("w1 gives 0\nw1 owns 0\nw1 fetched 0 -\nw1 begins 0 4", ""),
            ("send e\ncommit e\nok e@4\nw1 polls e@4\nw1 does e@4", &lags(5)),
        ],
    );
}

#[test]
fn a_removed_first_owner_may_process_what_its_successor_has_committed() {
    for (rejoin, violations) in [("", 0), ("w1 loses 0; w1 joins 0 -; w1 polls a@0;", 1)] {
        let script = format!(
            "{BEGIN}{ONE}; remove w1 SessionTimeout; member w2 1 0; w2 joins 0 -; w2 polls a@0
            w2 commits 0 1 1; w2 does a@0; {rejoin} w1 does a@0"
        );
        let found = judge(&script.replace(';', "\n"), BEFORE).findings;
        assert_eq!(found.found(Check::Reprocessed), 1, "{rejoin}");
        assert_eq!(found.violations(Check::Reprocessed), violations, "{rejoin}");
    }
}
