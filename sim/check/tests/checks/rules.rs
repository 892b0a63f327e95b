//! Rules can be switched off one by one, and selected by the evidence that they need.

use std::collections::BTreeSet;

use super::script::{PLAIN, found, judge_with};
use super::{BEGIN, Case};
use sim_check::{EvidenceLevel, RULES, RuleInfo};

/// A broker serves a fetch of another epoch (R12), a high watermark passes what the ISR has (R6), and two producers get one id (S4).
const THREE_DEFECTS: &str = "
    identity 101 7 0
    identity 102 7 0
    send a
    1 appends a
    1 learns 2 0 in 7
    1 hw 1
    2 copies
    3 copies
    ok a@0
    poll a@0";

fn found_with(keep: impl Fn(RuleInfo) -> bool) -> Vec<String> {
    let judged = judge_with(&format!("{BEGIN}{THREE_DEFECTS}"), PLAIN, keep);
    found(&judged).split_whitespace().map(str::to_owned).collect()
}

const OWNERS: [(&str, &str); 3] = [
    ("fetch_fencing", "R12"),
    ("high_watermarks", "R6"),
    ("producer_ids", "S4"),
];

#[test]
fn a_rule_finds_its_defect_alone() {
    for (name, check) in OWNERS {
        assert_eq!(found_with(|rule| rule.name == name), [check], "{name}");
    }
    assert!(found_with(|_| false).is_empty());
}

#[test]
fn switching_off_a_rule_removes_only_its_findings() {
    let all = found_with(|_| true);
    for (name, check) in OWNERS {
        let mut others = all.clone();
        others.retain(|other| other != check);
        assert_eq!(others.len() + 1, all.len(), "{check} is among {all:?}");
        assert_eq!(found_with(|rule| rule.name != name), others, "{name}");
    }
}

#[test]
fn a_tier_leaves_out_the_rules_that_need_more() {
    let checks = |evidence_level| {
        let found = found_with(|rule| rule.evidence <= evidence_level);
        OWNERS.map(|(_, check)| found.iter().any(|other| other == check))
    };
    assert_eq!(checks(EvidenceLevel::Clients), [true, true, true]);
    assert_eq!(checks(EvidenceLevel::Brokers), [true, true, false]);
    assert_eq!(checks(EvidenceLevel::Requests), [false, false, false]);
}

/// No rule depends on another having run.
#[test]
#[ignore = "long"]
fn the_rules_together_find_what_each_finds_alone() {
    for &Case {
        name, contract, script, ..
    } in super::broken::CASES
    {
        let findings_with = |keep: &dyn Fn(RuleInfo) -> bool| -> BTreeSet<String> {
            let judged = judge_with(&format!("{BEGIN}{script}"), contract, keep);
            found(&judged).split_whitespace().map(str::to_owned).collect()
        };
        let alone = RULES.iter().flat_map(|only| findings_with(&|rule| rule == *only));
        assert_eq!(alone.collect::<BTreeSet<_>>(), findings_with(&|_| true), "{name}");
    }
}
