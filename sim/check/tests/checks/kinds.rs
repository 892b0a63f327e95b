//! The effect of a violation depends on its rule's kind, and on whether the trial runs simulated clients or a user's
//! programs.

use broker_core::protocol::{ErrorCode, Response};
use broker_core::trace::Event;
use broker_core::types::NodeId;
use sim_check::{Checks, Contract, Judged, MODEL_DEFECT};
use sim_events::checks::Check;
use sim_events::history::What;
use sim_scenario::scenario::parse::parse;
use sim_world::world;

use super::altered::{Altered, Between, findings, judge, run};

const SCENARIO: &str = r#"duration = "16s"
settle = "5s"
cluster = { brokers = 1, config = { "log.retention.check.interval.ms" = 500, "log.initial.task.delay.ms" = 0 } }
topics = [{ name = "orders", config = { "retention.ms" = 60001, "segment.ms" = 1000 } }]
producers = [{ name = "shop", topic = "orders", rate = 5 }]
consumers = [{ name = "audit", topic = "orders" }]"#;

/// Violates R8, which is a self-check rule.
const INVALID_ISR: Altered = Altered::Events(|event| {
    if let Event::PartitionChanged(payload) = event {
        payload.isr.push(NodeId(1));
    }
});
/// Violates L10, which is a timer rule.
const LATE_RETENTION: Altered = Altered::Scenario("60001", "2000");
const QUIRK: &str = "quirks = ['vote-not-persisted']";

const SIMULATED: fn(&mut Contract) = |_| {};
const REAL: fn(&mut Contract) = |contract| contract.real_clients.push(NodeId(9999));
const RUST: fn(&mut Contract) = |contract| contract.has_user_programs = true;

fn judged(keys: &str, programs: fn(&mut Contract), altered: Altered) -> Judged {
    let text = format!("{keys}\n{SCENARIO}");
    let read = |text: &str| parse("kinds", "kinds.toml", text).unwrap().scenario;
    let seen = match altered {
        Altered::Scenario(original, other) => read(&text.replace(original, other)),
        _ => read(&text),
    };
    let mut contract = Contract::of(&seen, &world::names(&seen, &[]));
    programs(&mut contract);
    let (report, Between(_, checks)) = run(&read(&text), 0, Between(altered, Checks::of(&contract)));
    judge(checks, &report)
}

#[test]
fn a_failed_self_check_names_its_rule_and_the_model() {
    let findings = judged("", SIMULATED, INVALID_ISR).findings;
    assert_eq!(
        Vec::from_iter(findings.violated_rules()),
        [(Check::R8, "partition_states")]
    );
    assert!(findings.worst().unwrap().evidence.contains("in Trial's model"));
}

#[test]
fn the_model_is_not_blamed_for_metadata_that_a_wiped_voter_has_lost() {
    let scenario = r#"duration = "30s"
        settle = "5s"
        topics = [{ name = "orders" }]
        faults = [
            { at = "5s", for = "12s", stop = "broker 3" },
            { at = "15s", for = "2s", wipe = "broker 2" },
            { at = "15s", for = "12s", kill = "broker 1" },
        ]"#;
    let lost = findings(scenario, Altered::Nothing);
    assert!(lost.violations(Check::Q4) > 0);
    assert!(
        lost.kept()
            .iter()
            .all(|finding| !finding.evidence.contains("in Trial's model")),
        "{lost:#?}"
    );
    let earlier_defect = findings(scenario, INVALID_ISR);
    assert!(earlier_defect.kept()[0].evidence.contains("in Trial's model"));
}

#[test]
fn programs_are_not_blamed_for_a_self_check() {
    for programs in [REAL, RUST] {
        let judged = judged("forbid = ['duplicate']", programs, INVALID_ISR);
        assert!(judged.findings.is_clean(), "{:#?}", judged.findings);
        assert!(judged.undecided.unwrap().starts_with(&format!("{MODEL_DEFECT}: R8")));
    }
}

#[test]
fn a_guarantee_still_fails_a_trial_of_programs() {
    let stalled = Altered::Missing(|what| matches!(what, What::Polled(_)));
    assert!(judged("", RUST, stalled).findings.violations(Check::L8) > 0);
}

#[test]
fn a_quirk_a_named_check_or_a_self_test_makes_any_kind_a_violation() {
    for keys in [
        QUIRK,
        "self_test = true",
        "expect = ['R8', 'L10']",
        "at_most = { R8 = 1, L10 = 1 }",
    ] {
        for (altered, check) in [(INVALID_ISR, Check::R8), (LATE_RETENTION, Check::L10)] {
            assert!(
                judged(keys, REAL, altered).findings.violations(check) > 0,
                "{keys}: {check:?}"
            );
        }
    }
}

#[test]
fn timers_are_off_in_other_scenarios() {
    for keys in ["", "forbid = ['duplicate']"] {
        assert_eq!(judged(keys, SIMULATED, LATE_RETENTION).findings.kept(), []);
    }
}

#[test]
fn a_timer_judges_only_before_a_fault_and_after_the_recovery() {
    let first_found = |period: &str| {
        let keys = format!("self_test = true\nfaults = [{{ {period}, pause = 'client audit/1' }}]");
        let findings = judged(&keys, SIMULATED, LATE_RETENTION).findings;
        findings.worst().expect("retention is late").at.time.seconds()
    };
    assert!(first_found("at = '10s', for = '2s'") < 10.0);
    assert!(first_found("at = '2s', for = '8s'") > 11.0);
}

#[test]
fn only_a_real_administrators_arguments_may_be_invalid() {
    fn refuse(response: &mut Response, error: ErrorCode) {
        if let Response::IncrementalAlterConfigs(body) = response {
            body.error = error;
        }
    }
    let invalid = Altered::Responses(|response| refuse(response, ErrorCode::InvalidRequest));
    let unknown = Altered::Responses(|response| refuse(response, ErrorCode::UnknownServerError));
    let keys = "self_test = true
        faults = [{ at = '3s', alter_config = { topic = 'orders', config = { 'segment.ms' = 2000 } } }]";
    for (programs, altered, is_found) in [
        (REAL, invalid, false),
        (REAL, unknown, true),
        (SIMULATED, invalid, true),
    ] {
        let findings = judged(keys, programs, altered).findings;
        assert_eq!(findings.violations(Check::WrongResponse) > 0, is_found, "{findings:#?}");
    }
}
