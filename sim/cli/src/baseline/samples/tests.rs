use reports::figures::Figure;
use reports::record_counts::Count;

use super::super::quantity::Kind;
use super::{Edit, Samples, Verdict};

const LOST: Kind = Kind::Records(Count::Lost);
const REPEATED: Kind = Kind::Records(Count::Repeated);
const LAG: Kind = Kind::Figure(Figure::PeakLag);
const RECOVERY: Kind = Kind::Figure(Figure::Recovery);
const THROUGHPUT: Kind = Kind::Figure(Figure::Throughput);

/// How this run differs from the baseline.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Setup {
    /// An edit that changed no other figure.
    Edited,
    /// An edit that changed the timing of every seed.
    Retimed,
    EditedWithOtherSeeds,
    OnlyOtherSeeds,
    OnlyOtherBuild,
}
use Setup::{Edited, EditedWithOtherSeeds, OnlyOtherBuild, OnlyOtherSeeds, Retimed};

fn verdict(kind: &Kind, setup: Setup, before: &str, after: &str) -> Verdict {
    let values = |text: &str| Vec::from_iter(text.split(' ').map(|value| value.parse::<f64>().unwrap()));
    let first = if matches!(setup, EditedWithOtherSeeds | OnlyOtherSeeds) {
        100
    } else {
        0
    };
    let samples = Samples {
        before: (0..).zip(values(before)).collect(),
        after: (first..).zip(values(after)).collect(),
        scale: kind.scale(&[], 0.1).unwrap(),
    };
    let jitter = if matches!(setup, Retimed | OnlyOtherBuild) {
        0.01
    } else {
        0.0
    };
    let timing = Samples {
        before: samples.before.keys().map(|seed| (*seed, 1.0)).collect(),
        after: samples.after.keys().map(|seed| (*seed, 1.0 + jitter)).collect(),
        scale: RECOVERY.scale(&[], 0.1).unwrap(),
    };
    let is_same_scenario = matches!(setup, OnlyOtherSeeds | OnlyOtherBuild);
    let edit = Edit::of(
        [&samples, &timing].into_iter(),
        is_same_scenario,
        setup != OnlyOtherBuild,
    );
    let is_new = matches!(kind, Kind::Records(_)) && samples.before.values().all(|value| *value == 0.0);
    samples.judge(&edit, is_new, 0.995).1
}

#[test]
fn what_chance_explains_poorly_is_worse() {
    for (kind, setup, before, after) in [
        // A rare loss that the baseline never had.
        (LOST, Retimed, "3 2 3", "2 474 4"),
        (LOST, EditedWithOtherSeeds, "3 2 3 1 2", "2 474 4 1 3"),
        (LOST, EditedWithOtherSeeds, "0 0 0", "0 474 0"),
        (LOST, Retimed, "0 0 0", "0 1 0"),
        // A known loss in one seed does not hide a new loss in another.
        (LOST, Retimed, "3 2 480", "3 474 480"),
        (LOST, Retimed, "0 480 0 0 0 0 0 0", "0 476 0 0 481 0 0 0"),
        (LOST, Edited, "0 480 0", "3 480 0"),
        (LOST, Edited, "0 480 0", "0 960 0"),
        // Pairing the seeds reveals a shift that is small compared with the spread.
        (LAG, Retimed, "100 300 200 500 400", "150 352 249 551 448"),
        // Large changes with few seeds.
        (LAG, EditedWithOtherSeeds, "3 4 5", "100 140 190"),
        (RECOVERY, Retimed, "7.1 8 7.5", "14 16.5 15"),
        (THROUGHPUT, EditedWithOtherSeeds, "19 20 21", "9 11 10"),
        (Kind::Outage, Retimed, "0.4 0.5 0.4", "0.5 31 0.4"),
        (Kind::Outage, Retimed, "0.4", "31"),
        (REPEATED, Retimed, "0 0 0", "1 2 1"),
    ] {
        let verdict = verdict(&kind, setup, before, after);
        assert!(verdict.is_worse(), "{setup:?}: {before} to {after} is {verdict:?}");
    }
}

#[test]
fn what_chance_explains_is_not_worse() {
    for (kind, setup, before, after) in [
        // A rare loss moves to other seeds.
        (LOST, Retimed, "3 480 3", "474 2 3"),
        (LOST, Edited, "0 480 0 0 0 0 0 0", "0 0 0 0 481 0 0 0"),
        (LOST, Retimed, "0 480 0 0 0 0 0 0", "470 0 0 0 481 0 0 475"),
        (LOST, Retimed, "0 480 0", "470 476 0"),
        (LOST, OnlyOtherSeeds, "3 2 3", "2 474 4"),
        (LOST, OnlyOtherBuild, "0 0 0", "0 474 0"),
        // Small numbers can all change by the same amount by chance.
        (LAG, Retimed, "3 4 3", "5 6 5"),
        (LOST, Retimed, "1 2 1", "2 3 2"),
        (REPEATED, Retimed, "0 0 0", "0 2 1"),
        (LAG, Retimed, "200 150 300", "210 330 290"),
        (THROUGHPUT, Retimed, "19 20 21", "39 40 41"),
    ] {
        let verdict = verdict(&kind, setup, before, after);
        assert!(!verdict.is_worse(), "{setup:?}: {before} to {after} is {verdict:?}");
    }
}

#[test]
fn an_outlier_in_a_seed_that_a_small_baseline_lacks_is_unclear() {
    for kind in [Kind::Outage, LOST] {
        let verdict = verdict(&kind, EditedWithOtherSeeds, "3 2 3", "2 474 4");
        assert_eq!(verdict, Verdict::Unclear(101));
    }
}

#[test]
fn a_shift_must_exceed_both_noise_and_tolerance() {
    for (kind, after, expected) in [
        (RECOVERY, "101 102 103 104 105", Verdict::WithinNoise),
        (RECOVERY, "107 108 109 110 111", Verdict::WithinTolerance),
        (RECOVERY, "109 110 111 112 113", Verdict::Worse),
        (RECOVERY, "87 88 89 90 91", Verdict::Better),
        (THROUGHPUT, "109 110 111 112 113", Verdict::Better),
        (THROUGHPUT, "87 88 89 90 91", Verdict::Worse),
        (LOST, "107 108 109 110 111", Verdict::Worse),
        (RECOVERY, "112 113", Verdict::TooFewSeeds),
    ] {
        let verdict = verdict(&kind, EditedWithOtherSeeds, "98 99 100 101 102", after);
        assert_eq!(verdict, expected, "{after}");
    }
}
