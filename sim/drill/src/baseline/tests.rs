use super::*;
use crate::results::Miss;
use crate::testing::row;

fn drill(kind: Kind, harms: &[Harm], cures: &[Cure]) -> Results {
    let mut row = row(kind, &[("orders", harms)]);
    row.cells[0].causes = cures.iter().map(|cure| cure.cause.clone()).collect();
    row.cells[0].set_weaknesses(cures);
    Results {
        rows: vec![row],
        demands: Some(demands::Demands::default()),
        ..Results::default()
    }
}

fn crash(harms: &[Harm], cures: &[Cure]) -> Results {
    drill(Kind::BrokerCrash, harms, cures)
}

fn timeout(value: u64) -> Cure {
    let text = format!("the failover waits for session.timeout.ms={value}");
    Cure::cause("session.timeout.ms", text).graded(value)
}

fn is_worse(mut results: Results, baseline: &Results) -> bool {
    results.compare(baseline);
    results.has_failed()
}

#[test]
fn a_shorter_timeout_passes_and_a_longer_one_fails_also_against_a_released_file() {
    let mut baseline = crash(&[Harm::SlowFailover], &[timeout(240)]);
    for _ in 0..2 {
        assert!(!is_worse(crash(&[Harm::SlowFailover], &[timeout(120)]), &baseline));
        assert!(is_worse(crash(&[Harm::SlowFailover], &[timeout(241)]), &baseline));
        baseline.rows[0].cells[0].suspects.clear();
        baseline = legacy(baseline);
    }
}

#[test]
fn names_and_wording_are_no_part_of_a_weakness() {
    let loss = |setting, text| crash(&[Harm::Loss], &[Cure::cause(setting, text)]);
    let baseline = loss("shop: acks", "acks=1");
    assert!(!is_worse(loss("web: acks", "weak acks"), &baseline));
    assert!(is_worse(loss("shop: retries", "acks=1"), &baseline));
}

#[test]
fn an_internal_topic_is_a_weakness_of_its_own() {
    let cause = |topic: &str| Cure::cause(&format!("{topic}: replication.factor"), "");
    let of = |topic| crash(&[Harm::Outage], &[cause(topic)]);
    assert!(is_worse(of("__consumer_offsets"), &of("orders")));
}

#[test]
fn a_lesser_harm_may_replace_a_worse_one_but_not_join_it() {
    let baseline = crash(&[Harm::Outage], &[timeout(900)]);
    assert!(!is_worse(crash(&[Harm::SlowFailover], &[timeout(200)]), &baseline));
    assert!(is_worse(
        crash(&[Harm::FailedSends, Harm::Outage], &[timeout(900)]),
        &baseline
    ));
    assert!(is_worse(crash(&[Harm::Loss], &[timeout(900)]), &baseline));
}

#[test]
fn a_kind_that_the_baseline_did_not_know_fails_nothing() {
    let mut baseline = crash(&[], &[]);
    assert!(!is_worse(drill(Kind::DiskFills, &[Harm::Outage], &[]), &baseline));
    baseline.kinds.push(Kind::DiskFills.name().into());
    assert!(is_worse(drill(Kind::DiskFills, &[Harm::Outage], &[]), &baseline));
}

/// Results of a crash that loses records. Each producer is given with the grade of its `acks` setting, where 0 means
/// `all`.
fn with_producers(producers: &[(&str, u64)]) -> Results {
    let weak = producers.iter().filter(|(_, grade)| *grade > 0);
    let cures = weak.map(|(name, grade)| Cure::cause("acks", "").graded(*grade).owned_by(name));
    let mut results = crash(&[Harm::Loss], &Vec::from_iter(cures));
    results
        .clients
        .extend(producers.iter().map(|(name, _)| (*name).to_owned()));
    results
}

/// Compares `results` with `baseline`, and returns `pass`, `not checked` or `worse`.
fn compared(mut results: Results, baseline: &Results) -> &'static str {
    results.compare(baseline);
    match (results.has_failed(), results.requirements.not_checked().count()) {
        (true, _) => "worse",
        (false, 0) => "pass",
        (false, _) => "not checked",
    }
}

/// Converts results to the format that releases before 0.12.0 stored.
fn legacy(mut results: Results) -> Results {
    results.clients.clear();
    for cell in &mut results.rows[0].cells {
        cell.weaknesses.clear();
    }
    crate::migration::migrate(&mut results);
    results
}

#[test]
fn a_known_weakness_covers_only_its_own_client() {
    let baseline = with_producers(&[("backfill", 1), ("checkout", 0)]);
    for (change, producers, expected) in [
        ("none", &[("backfill", 1), ("checkout", 0)][..], "pass"),
        ("a rename", &[("import", 1), ("checkout", 0)], "pass"),
        ("a second weak one", &[("backfill", 1), ("checkout", 1)], "worse"),
        (
            "a new weak one",
            &[("backfill", 1), ("checkout", 0), ("web", 1)],
            "worse",
        ),
        ("a swap", &[("backfill", 0), ("checkout", 1)], "worse"),
        ("the weak one is replaced by the other", &[("checkout", 1)], "worse"),
        (
            "one name for two",
            &[("import", 1), ("checkout", 0), ("web", 1)],
            "worse",
        ),
        ("a rename and a worse value", &[("import", 2), ("checkout", 0)], "worse"),
    ] {
        assert_eq!(compared(with_producers(producers), &baseline), expected, "{change}");
    }
    let baseline = legacy(baseline);
    assert_eq!(compared(with_producers(&[("import", 1)]), &baseline), "pass");
    assert_eq!(
        compared(with_producers(&[("backfill", 1), ("checkout", 1)]), &baseline),
        "not checked"
    );
}

#[test]
fn a_setting_that_got_worse_fails_under_any_kind_of_failure() {
    for kind in [Kind::BrokerCrash, Kind::DoubleLoad] {
        let with = |value| {
            let mut results = drill(
                kind,
                &[Harm::FailedSends],
                &[Cure::cause("limit", "").graded_inversely(value)],
            );
            results.clients.insert("shop".to_owned());
            results
        };
        for (value, expected) in [(7_000, "pass"), (9_000, "pass"), (600, "worse")] {
            assert_eq!(compared(with(value), &with(7_000)), expected, "{kind:?}, {value}");
        }
        let ungraded = legacy(drill(kind, &[Harm::FailedSends], &[Cure::cause("limit", "")]));
        assert_eq!(compared(with(600), &ungraded), "not checked");
    }
}

fn miss(name: &str, bound: Option<&str>, amount: Option<u64>) -> Miss {
    Miss {
        name: name.to_owned(),
        evidence: String::new(),
        bound: bound.map(str::to_owned),
        amount,
    }
}

#[test]
fn a_known_miss_covers_only_its_own_bound_and_magnitude() {
    let with = |missed: &[Miss]| {
        let mut results = with_producers(&[("shop", 0)]);
        results.rows = vec![row(Kind::ConsumerCrash, &[("group billing", &[Harm::MissedBound])])];
        results.rows[0].cells[0].missed = missed.to_vec();
        results
    };
    let lag = |bound| miss("lag()", Some(bound), None);
    let repeated = |amount| miss("repeated", None, Some(amount));
    let baseline = with(&[lag("lag() below 50"), repeated(2)]);
    for (missed, expected) in [
        (lag("lag() below 50"), "pass"),
        (lag("lag() below 200"), "worse"),
        (repeated(20), "pass"),
        (repeated(21), "not checked"),
    ] {
        assert_eq!(
            compared(with(std::slice::from_ref(&missed)), &baseline),
            expected,
            "{missed:?}"
        );
    }
}

#[test]
fn a_known_loss_covers_only_its_own_magnitude() {
    let with = |lost| {
        let mut results = with_producers(&[("shop", 1)]);
        results.rows[0].cells[0].figures.lost.records = lost;
        results
    };
    assert_eq!(compared(with(130), &with(13)), "pass");
    assert_eq!(compared(with(913), &with(13)), "not checked");
}

#[test]
fn a_topic_may_be_renamed_but_not_vanish() {
    let with = |weak: &[&str], sound: &[&str]| {
        let cells = Vec::from_iter(weak.iter().map(|name| (*name, &[Harm::Loss][..])));
        let mut results = with_producers(&[("shop", 0)]);
        results.rows = vec![row(Kind::BrokerCrash, &cells)];
        let names = weak.iter().chain(sound);
        results.subjects = names.map(|name| Subject::Topic((*name).to_owned())).collect();
        results
    };
    let baseline = with(&["orders"], &["pay"]);
    assert_eq!(compared(with(&["purchases"], &["pay"]), &baseline), "pass");
    assert_eq!(compared(with(&[], &["pay"]), &baseline), "not checked");
    assert_eq!(compared(with(&["purchases", "refunds"], &["pay"]), &baseline), "worse");
    assert_eq!(compared(with(&["pay"], &["purchases"]), &baseline), "worse");
}

#[test]
fn a_failure_that_only_the_baseline_tried_is_not_checked() {
    for (kind, expected) in [(Kind::BrokerCrash, "pass"), (Kind::NoFailure, "not checked")] {
        let mut results = drill(kind, &[], &[]);
        results.kinds.push(kind.name().into());
        assert_eq!(compared(results, &crash(&[], &[])), expected, "{kind:?}");
    }
}

#[test]
fn a_known_miss_covers_only_its_own_subject() {
    let with = |subjects: &[&str]| {
        let cells = Vec::from_iter(subjects.iter().map(|name| (*name, &[Harm::MissedBound][..])));
        let mut results = with_producers(&[("shop", 0)]);
        results.rows = vec![row(Kind::ConsumerCrash, &cells)];
        for cell in &mut results.rows[0].cells {
            cell.missed.push(miss("repeated", None, None));
        }
        results
    };
    let baseline = with(&["group billing"]);
    assert_eq!(compared(with(&["group billing"]), &baseline), "pass");
    assert_eq!(compared(with(&["group billing", "group audit"]), &baseline), "worse");
    assert_eq!(compared(with(&["billing"]), &baseline), "worse");

    let mut baseline = legacy(baseline);
    baseline.rows[0].cells[0].subject = Subject::Cluster;
    assert_eq!(compared(with(&["group billing"]), &baseline), "not checked");
}
