//! Kafka's everyday words come first, and every label that Trial prints has an explanation.

use reports::requirements::Kind;
use reports::summary::Change;
use sim_runner::trial::outcome::Signature;

use super::*;

/// The tables of labels that are private to their modules: the source file, and the texts before and after the table.
const PRIVATE_TABLES: [(&str, &str, &str); 17] = [
    ("reports/src/summary/table.rs", "const FIGURES:", "\n"),
    ("reports/src/account/text.rs", "const LABEL: &str = ", "\n"),
    ("reports/src/account/text.rs", "const FIGURES: &[&str] = ", "\n"),
    ("reports/src/figures.rs", "pub fn name(", "\n    }"),
    ("reports/src/latency.rs", "pub const fn name(", "\n    }"),
    ("reports/src/requirements.rs", "let head = ", "\n"),
    ("reports/src/requirements.rs", "Display for Kind", "\n}"),
    ("reports/src/requirements.rs", "Display for Status", "\n}"),
    ("reports/src/findings.rs", "let head = ", "];"),
    ("sim/command/src/baseline/text.rs", "let verdict = match", "};"),
    ("sim/drill/src/output/tables.rs", "const HEAD:", "\n];"),
    ("sim/drill/src/output/words.rs", "fn harm(", "\n}"),
    ("sim/drill/src/mutate/output.rs", "fn words(", "\n    }"),
    ("sim/drill/src/mutate/output.rs", "Table::new(", "\n"),
    ("sim/drill/src/mutate/weakenings.rs", "\n        name: ", "\n"),
    ("reports/src/summary/table.rs", "pad(\"scenario\", ", "for "),
    ("reports/src/account/text.rs", "let labels = ", "\n"),
];

/// The string literals between each `start` and the next `end` in a source file, other than format strings.
fn literals(file: &str, start: &str, end: &str) -> Vec<String> {
    let source = std::fs::read_to_string(format!("{}/../../{file}", env!("CARGO_MANIFEST_DIR"))).expect(file);
    let tables = source.split(start).skip(1).filter_map(|rest| rest.split(end).next());
    let texts = tables.flat_map(|table| table.split('"').skip(1).step_by(2));
    let found = Vec::from_iter(texts.filter(|text| !text.contains('{')).map(str::to_owned));
    assert!(!found.is_empty(), "{file} has no labels after `{start}`");
    found
}

#[test]
fn every_label_of_a_table_is_explained() {
    let public = (Word::ALL.iter().map(|(word, _)| word.as_str()))
        .chain(Count::ALL.iter().map(|count| count.name()))
        .chain(Change::HEAD)
        .chain(sim_drill::Kind::names());
    let private = PRIVATE_TABLES
        .iter()
        .flat_map(|(file, start, end)| literals(file, start, end));
    // A nested key or a value that happens to have the same name does not explain a label.
    let is_explained = |label: &String| {
        let texts = meanings_of(label);
        let mut titles = texts.iter().filter_map(|text| text.lines().next());
        titles.any(|title| !title.contains("(key of `") && !title.contains("(value of"))
    };
    let labels = public.map(str::to_owned).chain(private);
    assert_eq!(Vec::from_iter(labels.filter(|label| !is_explained(label))), [""; 0]);
}

#[test]
fn every_cause_is_explained() {
    for (cause, meaning) in reports::account::Cause::ALL {
        let text = explanation(cause.text()).unwrap();
        assert!(text.contains(meaning), "{text}");
    }
}

#[test]
fn every_signature_is_explained_with_its_subject() {
    let mut signatures = vec![
        (
            Signature::Measure("lag(billing)".to_owned()),
            "lag (Kafka term)".to_owned(),
        ),
        (Signature::Inconclusive("wall limit".to_owned()), "judged".to_owned()),
        (
            Signature::Internal("internal error at a.rs:1".to_owned()),
            "itself".to_owned(),
        ),
    ];
    for kind in [Kind::Forbid, Kind::AtMost, Kind::AtLeast, Kind::Expect] {
        let of_count = |count: &Count| (Signature::Count(kind, *count), count.meaning().to_owned());
        signatures.extend(Count::ALL.iter().map(of_count));
    }
    for &check in Check::ALL {
        let finding = Signature::Finding(check, "some shape".to_owned());
        let all = [finding, Signature::AtMost(check), Signature::AtLeast(check)];
        signatures.extend(all.map(|signature| (signature, check.meaning().to_owned())));
    }
    for (signature, subject) in signatures {
        let text = signature.readable();
        let said = said(&text);
        assert!(said.starts_with(&format!("{text} (signature)\n")), "{said}");
        assert!(said.contains(&subject), "{said}");
    }
}

#[test]
fn numbers_values_and_spelling_do_not_hide_a_name() {
    for (text, title) in [
        ("1,212 lost, as expected", "lost (count)"),
        ("FAILED: 12 duplicated", "duplicated (count)"),
        ("recovered in 11 s", "recovered in (label)"),
        ("acks=1", "acks (Kafka term)"),
        ("Lost Write", "lost-write (check)"),
        ("R3 isr-member-lacks-committed", "R3 isr-member-lacks-committed (check)"),
        ("min insync replicas", "\"min.insync.replicas\""),
        ("Dead-Letter Queues", "dead letter queue (Kafka term)"),
    ] {
        assert!(said(text).starts_with(title), "{text}: {}", said(text));
    }
    for text in ["12", ":", "sausage: 12"] {
        assert!(explanation(text).is_err(), "{text}");
    }
}

#[test]
fn the_everyday_meaning_comes_first_and_hides_no_other() {
    for concept in concepts::all() {
        let title = format!("{} (Kafka term)\n", concept.names[0]);
        for name in concept.names {
            assert!(said(name).starts_with(&title), "{name}: {}", said(name));
        }
        for related in concept.related.split(", ") {
            assert!(!meanings_of(related).is_empty(), "{title}{related}");
        }
    }
    for word in ["partition", "broker", "topic", "leader", "lag", "batching"] {
        assert!(said(word).starts_with(&format!("{word} (Kafka term)\n")), "{word}");
    }
    assert!(said("consumer rebalance").contains("\nrebalance (Kafka term)\n"));
    assert!(said("exactly once delivery").contains("\nexactly-once (Kafka term)\n"));
    assert!(said("partition").contains("\npartition (fault)\n"));
}

#[test]
fn results_from_the_manual_are_plain_text() {
    for name in results::names() {
        assert!(
            !String::from_iter(results::result(name).chain(results::case(name))).contains("]("),
            "{name}"
        );
    }
    assert!(said("consumer-crash").contains("\n  One member of each group dies during a commit.\n"));
}
