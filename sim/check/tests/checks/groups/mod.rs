//! Scripted histories of consumer groups.

mod allowed;
mod broken;
mod commits;
mod counts;
mod good;
mod near_misses;

use broker_core::config::{AutoOffsetReset, GroupProtocol};
use sim_events::checks::Check;
use sim_scenario::scenario::CommitMode;

use super::script::{Contract, PLAIN, Program, WORK, Work, judge, steps, watch};
use super::{BEGIN, Row, check_rows, check_waits};
pub(super) use allowed::{COPY_LOST, FORGOTTEN, OVERLOAD};
pub(super) use broken::BROKEN;

/// Workers that process at least once.
pub(super) const AFTER: Contract = Contract {
    work: Some(WORK),
    ..PLAIN
};
/// Workers that process at most once.
pub(super) const BEFORE: Contract = Contract {
    work: Some(Work {
        commit: CommitMode::Before,
        ..WORK
    }),
    ..PLAIN
};
/// Workers that process records in a pool of tasks.
pub(super) const POOL: Contract = Contract {
    work: Some(Work {
        commit: CommitMode::AsyncPool { tasks: 4 },
        ..WORK
    }),
    ..PLAIN
};
const fn working(program: Program) -> Contract {
    Contract {
        work: Some(Work { program, ..WORK }),
        ..PLAIN
    }
}

/// Workers with a retry topic.
pub(super) const RETRY: Contract = working(Program::Retry { copy_first: true });
/// Workers that commit a record before they forward it to the retry topic.
pub(super) const LATE: Contract = working(Program::Retry { copy_first: false });
/// Two groups of workers with a retry topic.
const TWO_GROUPS: Contract = Contract {
    has_second_group: true,
    ..RETRY
};
/// Two groups of workers that commit a record before they forward it.
const LATE_TWO_GROUPS: Contract = Contract {
    has_second_group: true,
    ..LATE
};
/// Workers with `auto.offset.reset=none`, which must seek to their starting position.
const NO_RESET: Contract = Contract {
    work: Some(Work {
        resets: AutoOffsetReset::None,
        ..WORK
    }),
    ..PLAIN
};
/// Workers that retry a record in place before they continue.
pub(super) const BLOCKING: Contract = working(Program::Blocking);
/// Workers of the classic protocol.
const CLASSIC: Contract = Contract {
    work: Some(Work {
        protocol: GroupProtocol::Classic,
        ..WORK
    }),
    ..PLAIN
};

/// Records a to d are committed, and w1 is the only member.
pub(super) const ONE: &str = "
    send a b c d
    commit a b
    commit c d
    ok a@0 b@1 c@2 d@3
    1 coordinates
    group Assigning 1 2
    member w1 1 0
    group Stable 1 2
    w1 joins 0 -
    w1 polls a@0 b@1";

fn after_one(rest: &str) -> String {
    format!("{ONE}\n{rest}")
}

#[test]
fn groups_have_settled_when_nothing_is_waited_for() {
    // Each row has the next script line, and what the checks are still waiting for after it.
    let rows = [
        ("meta 1 leader 1", "group g is at offset 2 in orders/0, which ends at 4"),
        (
            "w1 does a@0 b@1\nw1 commits 0 2 1",
            "group g has committed offset 2 in orders/0, which ends at 4",
        ),
        ("w1 polls c@2 d@3\nw1 does c@2 d@3\nw1 commits 0 4 1", ""),
        ("w1 gives 0", "orders/0 has 0 owners in group g"),
        (
            "group Reconciling 2 2",
            "orders/0 has 0 owners in group g; group g is not stable (Reconciling)",
        ),
        ("w1 owns 0\ngroup Stable 2 2", ""),
        ("group Stable 3 1", "group g has 1 of its 2 running workers as members"),
        ("group Stable 4 2", ""),
        ("w2 owns 0", "orders/0 has 2 owners in group g"),
        ("kill 302\nstart 302", ""),
    ];
    check_group_waits(AFTER, &rows);
}

#[test]
fn a_retry_topic_is_drained_by_who_reads_it_to_its_end_without_commits() {
    let none = Contract {
        work: Some(Work {
            commit: CommitMode::None,
            program: Program::Retry { copy_first: true },
            ..WORK
        }),
        ..PLAIN
    };
    let rows = [
        (
            "meta 1 leader 1
             w1 polls c@2 d@3
             w1 works a@0
             w1 copies x a@0 1
             w1 copied x@0
             w1 retried a@0 x
             w1 does b@1 c@2 d@3
             member w1 1 0,r
             w1 joins r -",
            "group g is at offset 0 in retry/0, which ends at 1",
        ),
        // The retry arrived before it was due, so the program seeks back to it and waits.
        ("w1 polls x@r0", ""),
        ("w1 seeks r 0", "group g is at offset 0 in retry/0, which ends at 1"),
        ("w1 moves r 1 0", "group g is at offset 0 in retry/0, which ends at 1"),
        ("w1 polls x@r0", ""),
    ];
    check_group_waits(none, &rows);
}

#[test]
fn a_group_that_cannot_begin_by_itself_is_not_waited_for() {
    let begun = ONE.replace("w1 joins 0 -\n    w1 polls a@0 b@1", "w1 owns 0\n    w1 fetched 0 -");
    let script = format!("{BEGIN}{begun}\nmeta 1 leader 1");
    let waits = |contract| watch(&steps(&script, contract), contract).settled();
    assert_eq!(
        waits(AFTER),
        Err(vec!["group g has no position in orders/0, which ends at 4".to_owned()])
    );
    assert_eq!(waits(NO_RESET), Ok(()));
}

/// Group g belongs to a user's own program, so the checks do not know what it should process.
#[test]
fn a_group_that_gets_none_of_what_comes_in_is_idle() {
    let begun = ONE.replace("w1 joins 0 -\n    w1 polls a@0 b@1", "w1 owns 0");
    let later = "send e f\ncommit e f\nok e@4 f@5";
    let cases = [
        (
            "it gets nothing",
            format!("{later}\nwait 20\nmeta 1 leader 1"),
            "idle-group",
        ),
        ("nothing comes in", "wait 20\nmeta 1 leader 1".to_owned(), ""),
        ("it comes late", format!("wait 20\n{later}\nmeta 1 leader 1"), ""),
        (
            "it gets something",
            format!("{later}\nw1 fetched 0 -\nw1 begins 0 4\nw1 polls e@4\nwait 20\nmeta 1 leader 1"),
            "",
        ),
        (
            "something held it up",
            format!("{later}\nwait 20\nkill 3\nstart 3\nmeta 1 leader 1"),
            "",
        ),
        (
            "it is gone",
            format!("{later}\nwait 20\nw1 gives 0\nmeta 1 leader 1"),
            "",
        ),
        (
            "the trial was cut off",
            format!("{later}\nwait 20\nmeta 1 leader 1\ncut off"),
            "",
        ),
    ];
    let rows = cases.map(|(name, script, finds)| (name, PLAIN, script, finds));
    check_rows(&rows, |script| format!("{begun}\n{script}"));
}

/// Checks the waits after each of the script lines that follow [`ONE`].
fn check_group_waits(contract: Contract, rows: &[(&str, &str)]) {
    check_waits(&format!("{BEGIN}{ONE}\n"), contract, rows);
}

/// A row under the contract [`AFTER`].
const fn at_least_once<Script>(name: &'static str, script: Script, finds: &'static str) -> Row<Script> {
    (name, AFTER, script, finds)
}

/// Checks rows whose scripts follow [`ONE`].
fn check_group_cases(rows: &[Row<impl AsRef<str>>]) {
    check_rows(rows, after_one);
}

#[test]
fn committing_first_repeats_a_record_only_if_the_first_commit_failed() {
    for (commit, violations) in [
        ("w1 asks 0 2; w1 answered 0 2 NotCoordinator", 0),
        ("w1 commits 0 2 1", 1),
    ] {
        let script = format!(
            "{BEGIN}{ONE}; {commit}; w1 does a@0; w1 loses 0
            w1 joins 0 -; w1 polls a@0 b@1; w1 commits 0 2 1; w1 does a@0"
        );
        let found = judge(&script.replace(';', "\n"), BEFORE).findings;
        assert_eq!(found.found(Check::Reprocessed), 1, "{commit}");
        assert_eq!(found.violations(Check::Reprocessed), violations, "{commit}");
    }
}

#[test]
fn a_coordinator_may_answer_for_the_recreated_partition_that_it_has_no_offset() {
    for (response, violations) in [("n -", 0), ("n 1", 1), ("m -", 1)] {
        let script = format!(
            "{BEGIN}{ONE}; w1 gives 0; delete; recreate; keep n x; keep m y
            w1 owns 0; w1 fetched {response}; w1 begins 0 0"
        );
        let found = judge(&script.replace(';', "\n"), AFTER).findings;
        assert_eq!(found.violations(Check::UnexplainedReset), violations, "{response}");
    }
}
