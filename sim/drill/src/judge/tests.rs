use reports::requirements::{Status, SubjectResult};

use super::*;
use crate::case::loads;
use crate::results::Results;
use crate::testing::{row, scenario};

const PAYMENTS: &str = "
topics = [{ name = 'payments' }]
producers = [{ name = 'shop', topic = 'payments', rate = 2000 }]
workers = [{ name = 'payments', topics = ['payments'] }]";

#[test]
fn a_miss_is_filed_under_the_subject_that_has_it() {
    let (topic, group) = (Subject::Topic("payments".into()), Subject::Group("payments".into()));
    let measured = serde_json::json!([
        { "what": "lag(payments)", "unit": "records", "bounds": "below 5", "window": "", "met": false, "evidence": "" }
    ]);
    let measured: Vec<Measured> = serde_json::from_value(measured).unwrap();
    for (limit, subject, is_missed, expected) in [
        ("forbid = ['failed']", &topic, true, ["failed", ""]),
        ("at_most = { failed = 0 }", &topic, true, ["failed", ""]),
        ("forbid = ['failed']", &topic, false, ["", ""]),
        ("forbid = ['repeated']", &group, true, ["", "repeated"]),
        (
            "measures = [{ that = 'lag(payments)', below = 5 }]",
            &group,
            true,
            ["", "lag(payments)"],
        ),
    ] {
        let limits = Limit::all(&scenario(&format!("{limit}{PAYMENTS}")));
        let mut part = SubjectResult::default();
        (part.subject, part.is_missed) = (subject.clone(), is_missed);
        let mut result = limits[0].open().missed("too many");
        result.subjects.push(part);
        let mut results = Requirements::default();
        results.add(result);

        let mut cells = vec![Cell::new(topic.clone()), Cell::new(group.clone())];
        add_misses(&limits, &results, &measured, &mut cells);
        let names = cells
            .iter()
            .map(|cell| cell.missed.first().map_or("", |miss| &miss.name));
        assert_eq!(Vec::from_iter(names), expected, "{limit}");
    }
}

#[test]
fn every_limit_is_tried_under_the_full_load() {
    for (limit, expected) in [
        ("", &[Load::Probe][..]),
        ("forbid = ['failed']", &[Load::Probe, Load::Full]),
        ("forbid = ['lost-write']", &[Load::Probe, Load::Full]),
        ("at_most = { failed = 0 }", &[Load::Probe, Load::Full]),
    ] {
        let base = scenario(&format!("{limit}{PAYMENTS}"));
        assert_eq!(loads(&base, Kind::BrokerCrash, false), expected, "{limit}");
    }
}

#[test]
fn a_failure_is_met_only_if_it_was_tested_and_survived() {
    for (kind, harms, inconclusive, expected) in [
        (Kind::BrokerCrash, &[][..], None, Some(Status::Met)),
        (Kind::BrokerCrash, &[Harm::SlowFailover], None, Some(Status::Met)),
        (Kind::BrokerCrash, &[], Some("no effect"), Some(Status::NotChecked)),
        (
            Kind::BrokerCrash,
            &[Harm::Loss],
            Some("no effect"),
            Some(Status::Missed),
        ),
        (Kind::BrokerCrash, &[Harm::MissedBound], None, Some(Status::Missed)),
        (Kind::NoFailure, &[Harm::FallsBehind], None, Some(Status::Missed)),
        (Kind::TwoBrokers, &[Harm::Loss], None, None),
    ] {
        let mut results = Results::default();
        results.rows.push(row(kind, &[("orders", harms)]));
        results.rows[0].inconclusive = inconclusive.map(str::to_owned);
        results.judge_failures();
        let status = results.requirements.iter().next().map(|one| one.status);
        assert_eq!(status, expected, "{kind:?}, {harms:?}, {inconclusive:?}");
        assert_eq!(results.has_failed(), expected == Some(Status::Missed));
    }
}
