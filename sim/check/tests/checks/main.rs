//! Histories that the checks must accept, and for each check, some histories that it must catch.

mod allowed;
mod altered;
mod authorization;
mod broken;
mod clauses;
mod cluster;
mod combinations;
mod compaction;
mod delays;
mod eligible;
mod forgetting;
mod forwarding;
mod good;
mod groups;
mod idle;
mod independence;
mod interpreter;
mod interpreter_disk;
mod interpreter_groups;
mod interpreter_quorum;
mod interpreter_reader;
mod interpreter_retention;
mod interpreter_wire;
mod kinds;
mod large_batches;
mod late_expansion;
mod libraries;
mod liveness;
mod lookalikes;
mod mutation;
mod omissions;
mod operators;
mod ordinary;
mod outages;
mod owners;
mod races;
mod racks;
mod readers;
mod real_brokers;
mod reassignments;
mod retention;
mod rules;
mod script;
mod share;
mod share_faults;
mod throttling;
mod transactions;
mod versions;
mod weaknesses;
mod witness;

use script::{Contract, PLAIN, found, judge, steps, watch};

use sim_check::Judged;
use sim_events::checks::Ruling;

/// Three replicas in sync, broker 1 leading.
const BEGIN: &str = "
elect 1 isr 1,2,3
1 leads
2 follows
3 follows
";

/// A contract whose producers are not idempotent.
const NON_IDEMPOTENT: Contract = Contract {
    idempotent: false,
    ..PLAIN
};
/// `min.insync.replicas=1`.
const MIN_ISR_ONE: Contract = Contract {
    min_insync_replicas: 1,
    ..PLAIN
};
/// `unclean.leader.election.enable=true`.
const UNCLEAN: Contract = Contract {
    unclean: true,
    ..MIN_ISR_ONE
};

/// A scripted history, and the findings that it must produce.
struct Case<'a> {
    name: &'static str,
    contract: Contract,
    script: &'a str,
    /// The ids of the expected checks. `X` is a violation, `(X)` is allowed by the contract, and `(X?)` cannot be
    /// decided.
    finds: &'static str,
}

const fn case<'a>(name: &'static str, contract: Contract, script: &'a str, finds: &'static str) -> Case<'a> {
    Case {
        name,
        contract,
        script,
        finds,
    }
}

/// A case under the contract [`PLAIN`].
const fn plain<'a>(name: &'static str, script: &'a str, finds: &'static str) -> Case<'a> {
    case(name, PLAIN, script, finds)
}

/// The name, the contract, a part of a script, and the expected findings.
type Row<Script = &'static str> = (&'static str, Contract, Script, &'static str);

/// Runs every row as a case, with the script that `complete` makes of the row's part.
fn check_rows(rows: &[Row<impl AsRef<str>>], complete: impl Fn(&str) -> String) {
    let scripts = Vec::from_iter(rows.iter().map(|(_, _, part, _)| complete(part.as_ref())));
    let rows = rows.iter().zip(&scripts);
    let cases = rows.map(|((name, contract, _, finds), script)| case(name, *contract, script, finds));
    check_cases(&Vec::from_iter(cases));
}

/// Runs each row's script line in turn after `setup`, and asserts what the checks are then waiting for.
fn check_waits(setup: &str, contract: Contract, rows: &[(&str, &str)]) {
    let mut script = setup.to_owned();
    for (next, waits) in rows {
        script.push_str(next);
        script.push('\n');
        let settled = watch(&steps(&script, contract), contract).settled();
        assert_eq!(settled.err().unwrap_or_default().join("; "), *waits, "after {next}");
    }
}

/// Lists the malformed witnesses. A witness must have at most eight events, in order, and none after the finding.
fn unfit_witnesses(judged: &Judged) -> impl Iterator<Item = String> {
    let step = |line: &String| -> u64 {
        let (_, rest) = line.split_once(" step ").expect("a step");
        let (step, _) = rest.split_once(": ").expect("words");
        step.parse().expect("a number")
    };
    judged.findings.kept().iter().filter_map(move |finding| {
        let steps: Vec<u64> = finding.witness.iter().map(step).collect();
        let fits = steps.len() <= 8
            && steps.is_sorted()
            && steps.iter().all(|step| *step <= finding.at.step)
            && !finding.witness.iter().any(|line| line.contains(" node "));
        (!fits).then(|| format!("{} at {}: {:#?}", finding.check.id(), finding.at.step, finding.witness))
    })
}

/// Lists the allowed findings whose clause is not one of their check's clauses.
fn unlisted_clauses(judged: &Judged) -> impl Iterator<Item = String> {
    let allowed = judged
        .findings
        .kept()
        .iter()
        .filter(|finding| matches!(finding.ruling, Ruling::Allowed(_)));
    allowed
        .filter(|finding| !finding.check.clauses().any(|clause| finding.clause == Some(clause)))
        .map(|finding| format!("{:?} is no clause of {}", finding.ruling, finding.check.id()))
}

/// Runs every case, then reports all that failed.
fn check_cases(cases: &[Case<'_>]) {
    let mut wrong = Vec::new();
    for case in cases {
        let judged = judge(&format!("{BEGIN}{}", case.script), case.contract);
        let found = found(&judged);
        wrong.extend(
            unfit_witnesses(&judged)
                .chain(unlisted_clauses(&judged))
                .map(|why| format!("{}: {why}", case.name)),
        );
        if found != case.finds {
            let evidence = judged
                .findings
                .kept()
                .iter()
                .map(|finding| format!("  {} {:?}: {}", finding.check.id(), finding.ruling, finding.evidence));
            let evidence: Vec<String> = evidence.collect();
            wrong.push(format!(
                "{}\n  expected: {}\n  found:    {found}\n{}",
                case.name,
                case.finds,
                evidence.join("\n")
            ));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
