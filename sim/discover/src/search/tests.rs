use super::choice::{Experiment, next};
use super::*;
use crate::analysis::Reception;
use crate::flow::{self, tests::datasets};
use crate::pipelines::{self, Proposal};

const LOAD: &str = "load post >api all id=order-#";
const PUBLISHED: &str = "topic orders api>worker all id=order-#";

type Change = fn(&mut Knowledge, &mut Analysis);

/// A first run in which nothing was missing, and whose requests reached these datasets.
fn first_run(outputs: &[&str]) -> (Knowledge, Analysis) {
    let sample = "curl api/orders -d 'event_id=concert-1&customer=ada-lovelace'";
    let draft = Draft {
        load: Some(crate::load::tests::load(&[sample])),
        ..Draft::default()
    };
    let places = datasets(&[&[LOAD], outputs].concat().join("\n"));
    let flow = flow::follow(&places);
    let proposal = |hop: &flow::Hop| Proposal {
        title: places[hop.to[0].dataset].to_string(),
        pipeline: pipelines::listing("db"),
        ends: hop.to.iter().map(|end| places[end.dataset].to_string()).collect(),
        has_failed: false,
    };
    let analysis = Analysis {
        draft: draft.clone(),
        has_reached_cluster: true,
        proposals: flow.hops.iter().map(proposal).collect(),
        datasets: places,
        flow,
        ..Analysis::default()
    };
    let knowledge = Knowledge {
        draft,
        ..Knowledge::default()
    };
    (knowledge, analysis)
}

fn choice(knowledge: &Knowledge, analysis: &Analysis) -> String {
    let name = match next(knowledge, analysis) {
        Some(Experiment::KeepReferences(load) | Experiment::VaryLoad(load)) => return load.summary(),
        Some(Experiment::Broker(refused)) => return refused.host,
        Some(Experiment::Repeat) => "repeat",
        Some(Experiment::Probe(_)) => "probe",
        Some(Experiment::VaryRecords(_)) => "other ids",
        Some(Experiment::Revert) => "revert",
        Some(Experiment::Overload) => "overload",
        Some(Experiment::StartLater) => "start later",
        Some(Experiment::Wait) => "wait",
        Some(Experiment::Check { waits: false }) => "check",
        Some(Experiment::Check { waits: true }) => "check and wait",
        Some(Experiment::Withdraw) => "withdraw",
        None => "stop",
    };
    name.to_owned()
}

/// Applies the changes cumulatively, and checks the chosen experiment after each.
#[track_caller]
fn check_steps(outputs: &[&str], steps: &[(Change, &str)]) {
    let (mut knowledge, mut analysis) = first_run(outputs);
    for (index, (change, expected)) in steps.iter().enumerate() {
        change(&mut knowledge, &mut analysis);
        assert_eq!(choice(&knowledge, &analysis), *expected, "step {index}");
    }
}

#[test]
fn the_places_decide_what_follows_the_first_run() {
    for (output, expected) in [
        ("table paid worker> all id=order-#", "check"),
        ("table paid worker> 1246 id=order-#", "check and wait"),
        ("table paid worker> 345678 id=order-#", "start later"),
        ("seeded countries worker> 123 id+=#", "check"),
        ("seeded seats worker> 123 event_id=concert-1", "POST /orders"),
        ("topic orders.dlq worker> all id=order-#", "POST /orders"),
        (
            "stub mail worker> all to=ada-lovelace",
            "POST /orders (new event_id, customer)",
        ),
    ] {
        let (knowledge, analysis) = first_run(&[PUBLISHED, output]);
        assert_eq!(choice(&knowledge, &analysis), expected, "{output}");
    }
}

#[test]
fn a_run_is_repeated_only_for_what_it_lacked() {
    check_steps(
        &[PUBLISHED],
        &[
            (|known, _| known.draft.topics.extend(["orders".to_owned()]), "repeat"),
            (|_, run| run.used_topics.extend(["orders".to_owned()]), "check"),
            (|_, run| run.lacked_restart = true, "repeat"),
            (|_, run| run.lacked_restart = false, "check"),
            (|_, run| run.may_be_slow = true, "overload"),
            (|known, _| known.tried.overload = true, "check"),
            (|_, run| run.refusals.push(Refused::new("api/1", "bus", 7)), "check"),
            (|_, run| run.has_reached_cluster = false, "bus"),
            (|known, _| known.tried.brokers.extend([("bus".to_owned(), 7)]), "check"),
            (|known, _| known.draft.hosts.serve("api/1", "db", 5432), "repeat"),
        ],
    );
}

#[test]
fn a_missing_topic_does_not_delay_the_check_of_a_working_consumer() {
    let (mut knowledge, analysis) = first_run(&[PUBLISHED, "table paid worker> all id=order-#"]);
    knowledge.draft.topics.insert("refunds".to_owned());
    assert_eq!(choice(&knowledge, &analysis), "check");
}

#[test]
fn an_invalid_sample_ends_the_search() {
    for (is_invalid, blames_changes, expected) in
        [(true, false, "stop"), (true, true, "probe"), (false, false, "repeat")]
    {
        let (mut knowledge, mut analysis) = first_run(&[]);
        knowledge.draft.topics.insert("orders".to_owned());
        analysis.reception = Reception::Refused {
            is_invalid,
            blames_changes,
        };
        assert_eq!(choice(&knowledge, &analysis), expected);
    }
}

#[test]
fn an_idle_program_is_awaited_once_unless_an_error_explains_it() {
    check_steps(
        &["table orders api> all id=order-#"],
        &[
            (
                |_, run| run.unchecked_programs.extend(["worker".to_owned()]),
                "check and wait",
            ),
            (|_, run| run.repeated_error = Some("cannot send".to_owned()), "check"),
            (|known, run| known.draft.pipelines.clone_from(&run.proposals), "stop"),
            (|_, run| run.repeated_error = None, "wait"),
            (|_, run| run.lacks_listing = true, "stop"),
            (|_, run| run.lacks_listing = false, "wait"),
            (|known, _| known.tried.wait = true, "stop"),
        ],
    );
}

#[test]
fn a_refuted_pipeline_is_revised_before_it_is_withdrawn() {
    check_steps(
        &[PUBLISHED],
        &[
            (|known, run| known.draft.pipelines.clone_from(&run.proposals), "stop"),
            (|_, run| run.refuted.push(0), "withdraw"),
            (|_, run| run.proposals[0].title += " or declined", "check"),
            (|known, _| known.tried.proposals = 3, "withdraw"),
        ],
    );
}

#[test]
fn an_outcome_that_only_the_longer_run_reaches_is_checked_too() {
    let (mut knowledge, short) = first_run(&[PUBLISHED, "topic held worker>api all id=order-#"]);
    knowledge.draft.pipelines.clone_from(&short.proposals);
    assert_eq!(choice(&knowledge, &short), "stop");
    let (_, long) = first_run(&[
        PUBLISHED,
        "topic held worker>api 1234 id=order-#",
        "topic failed worker>api 5678 id=order-#",
    ]);
    assert_eq!(choice(&knowledge, &long), "check");
}

#[test]
fn other_unique_values_are_taken_back_unless_they_show_more() {
    let (mut knowledge, analysis) = first_run(&[PUBLISHED]);
    knowledge.keep_fallback(&Rc::new(analysis));
    for (outputs, expected) in [
        (&[PUBLISHED][..], "revert"),
        (&[PUBLISHED, "stub mail worker> all to=order-#"], "check"),
    ] {
        assert_eq!(choice(&knowledge, &first_run(outputs).1), expected);
    }
}

#[test]
fn no_run_is_spent_on_changing_a_reference_to_seed_data() {
    let sample = r#"curl api/orders --json '{"clientId": 1, "street": "Broadway"}'"#;
    for (table, expected) in [("clients", "street"), ("countries", "clientId")] {
        let seeded = format!("seeded {table} > 1 id=#");
        let (mut knowledge, mut analysis) = first_run(&[&seeded, "table t api> all client_id=1 street=Broadway"]);
        knowledge.draft.load = Some(crate::load::tests::load(&[sample]));
        analysis.draft = knowledge.draft.clone();
        assert_eq!(choice(&knowledge, &analysis), format!("POST /orders (new {expected})"));
    }
}
