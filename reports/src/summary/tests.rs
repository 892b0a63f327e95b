use super::*;
use crate::details::{Batches, ErrorCount};
use crate::latency::{Distribution, Span};

fn row(scenario: &str, verdict: Word) -> SummaryRow {
    SummaryRow {
        trials: 100,
        verdict,
        sim_seconds: 6_012.4,
        wall_seconds: 12.34,
        records: 1_000_000,
        consumed: Some(990_000),
        ..SummaryRow::new(scenario)
    }
}

/// A thousand records whose latencies are 1, 2, … 1,000 times `ms` milliseconds.
fn timed((span, ms): (Span, u64)) -> (Span, Distribution) {
    let mut latency = Distribution::default();
    (1..=1_000).for_each(|record| latency.record(record * ms * 1_000_000));
    (span, latency)
}

fn details() -> Details {
    let error = |name: &str, count, cause: &str| {
        let cause = Some(cause.to_owned());
        [(name.to_owned(), ErrorCount { count, cause })].into()
    };
    let batches = Batches {
        codecs: ["gzip".into()].into(),
        batches: 10,
        records: 40,
        stored_bytes: 3_000,
        sent_records: 50,
        sent_bytes: 5_000,
    };
    Details {
        notes: vec!["this list is a choice".into(), "each seed draws `rate`".into()],
        failed_sends: error("INVALID_TIMESTAMP", 12, "the timestamp is too far ahead"),
        unknown_sends: error("REQUEST_TIMED_OUT", 3_400, "no response came"),
        failed_commits: error("NOT_COORDINATOR", 1, "the coordinator has moved"),
        compression: [("logs".into(), batches)].into(),
        ..Details::default()
    }
}

fn rows() -> Vec<SummaryRow> {
    let lost = AllowedCount {
        check: "lost-write".into(),
        name: None,
        clause: "acks=1: the leader alone has promised, and it died with the record".into(),
        count: 1_237,
        unit: Some("records".into()),
        first_seed: Some(4),
        evidence: "uid 17 was acknowledged at offset 16 of orders/0 and is not in the committed log".into(),
        reasons: ["acks=1".into(), "acks=0".into()].into(),
    };
    let duplicate = AllowedCount {
        check: "duplicate".into(),
        name: None,
        clause: "enable.idempotence=false".into(),
        count: 3,
        ..AllowedCount::default()
    };
    let measure = |name: &str, met, range| {
        let measured = MeasuredRange {
            trials: 100,
            met,
            range,
            ..MeasuredRange::default()
        };
        (name.into(), measured)
    };
    vec![
        SummaryRow {
            latencies: [(Span::Publish, 3), (Span::EndToEnd, 7)].map(timed).into(),
            ..row("durability/leader-killed-acks-all", Word::Pass)
        },
        SummaryRow {
            groups: GroupTotals {
                processed: 1_234_567,
                retried: 8_900,
                dead_lettered: 12,
                skipped: 0,
                rebalances: 1_200,
            },
            ..row("retries/retry-topic", Word::Pass)
        },
        SummaryRow {
            allowed: vec![lost.clone()],
            failed: 12,
            unknown: 3_400,
            important_notes: vec!["this list is a choice".into()],
            details: details(),
            ..row("durability/acks-one", Word::Allowed)
        },
        SummaryRow {
            detail: "expected lost-write".into(),
            trials: 1,
            records: 950,
            wall_seconds: 0.042,
            allowed: vec![lost, duplicate],
            ..row(
                "durability/unclean-election-after-power-loss-of-all-replicas",
                Word::Found,
            )
        },
        SummaryRow {
            detail: "duplicate was never found".into(),
            ..row("delivery/retries", Word::Missed)
        },
        SummaryRow {
            detail: "lost-write: truncated below the high watermark by the next leader: 3 of 100, first seed 17".into(),
            wall_seconds: 1_234.0,
            ..row("bugs/truncate-to-hw", Word::Violation)
        },
        SummaryRow {
            detail: "measure: lag(billing): 1 of 100, first seed 3".into(),
            measures: vec![
                measure("lag(billing) below 100 from 50s", 99, Some((0.0, 1_412.0))),
                measure("failed() below 1", 100, Some((0.0, 0.0))),
                measure("lag(archive) below 10", 0, None),
            ],
            ..row("delivery/slow", Word::Missed)
        },
        SummaryRow {
            detail: "limit of 5,000,000 events".into(),
            ..row("performance/öffentlich/日本", Word::Inconclusive)
        },
    ]
}

#[test]
fn tables_for_terminals_of_several_widths() {
    for width in [160, 100, 60] {
        insta::assert_snapshot!(format!("table_{width}"), table(&rows(), width, false));
    }
}

#[test]
fn one_row_and_none() {
    let mut one = row("a", Word::Pass);
    (one.trials, one.records) = (1, 1);
    insta::assert_snapshot!("table_one", table(&[one], 100, false));
    insta::assert_snapshot!("table_none", table(&[], 100, false));
}

#[test]
fn a_brief_table_has_the_short_form_of_a_passing_scenario() {
    insta::assert_snapshot!("table_brief", brief_table(&rows(), 120, false));
}

#[test]
fn a_table_of_a_few_scenarios_says_what_the_successful_ones_teach() {
    let mut rows = rows()[2..6].to_vec();
    for row in &mut rows {
        row.teaches = format!("The lesson of a scenario with the verdict {}.", row.verdict);
    }
    let expected = |check: &str, trials| Expected {
        check: check.into(),
        trials,
        required: false,
        first_seed: None,
    };
    rows[1].expected = vec![expected("duplicate", 1), expected("poll-skip", 0)];
    insta::assert_snapshot!("table_lessons", brief_table(&rows, 120, false));
    assert_eq!(table(&rows, 120, false).matches("The lesson").count(), 2);
    for (count, lessons) in [(1, 0), (2, 2), (20, 20), (21, 0)] {
        let text = brief_table(&vec![rows[0].clone(); count], 120, false);
        assert_eq!(text.matches("The lesson").count(), lessons, "{text}");
    }
}

#[test]
fn no_reason_is_cut_off() {
    let rows = rows();
    for width in 20..200 {
        let text = table(&rows, width, false);
        let text = text.split_whitespace().collect::<Vec<_>>().join(" ");
        for row in &rows {
            let allowed = row
                .allowed
                .iter()
                .flat_map(|one| [one.clause.clone(), one.evidence.clone()]);
            for reason in allowed.chain([row.detail.clone()]).chain(row.details.lines()) {
                assert!(text.contains(&reason), "{reason}\n{text}");
            }
        }
    }
}

#[test]
fn colour_changes_nothing_but_the_colour() {
    let mut coloured = table(&rows(), 120, true);
    assert!(coloured.contains("\x1b[1;31mFAILED"), "{coloured}");
    assert!(coloured.contains("\x1b[32mpassed"), "{coloured}");
    for sgr in ["\x1b[0m", "\x1b[2m", "\x1b[32m", "\x1b[33m", "\x1b[1;31m"] {
        coloured = coloured.replace(sgr, "");
    }
    assert_eq!(coloured, table(&rows(), 120, false));
}

#[test]
fn rows_fit_the_width() {
    for width in 70..200 {
        for text in [table(&rows(), width, false), brief_table(&rows(), width, false)] {
            for line in text.lines().take_while(|line| !line.is_empty()) {
                assert!(unicode_width::UnicodeWidthStr::width(line) <= width, "{width}: {line}");
            }
        }
    }
}
