//! Tests that a word's Kafka meaning is explained first, and that every label that Trial prints has an explanation.

use reports::requirements::Kind;
use reports::summary::Change;
use sim_runner::trial::outcome::Signature;

use super::*;

/// The headings and cells of printed tables whose modules do not export them, separated by commas.
const LABELS: &str = "\
    accepted, acks, at risk, at_least, at_most, baseline, better, caught, check, commit-before, \
    commit-in-background, delivery-timeout, disorder, dropped-keys, duplicated, end to end, expect, failed, failure, \
    falls behind, fault, finding, forbid, group, half-the-workers, harm, harmless here, idempotence, invariant, \
    isolation-level, longest outage, loss, lost, measure, met, min-insync-replicas, missed, no standby, not checked, \
    not forbidden, of, offset-reset, offsets-topic, one-replica, option, outage, outcome, peak lag, pipeline, \
    processed, program, publish, racks, reason, records, recovery, reordered, request to ack, request to fetch, \
    requirement, result, retention, retries, salted-keys, scenario, sends fail, session-timeout, shards, sim time, \
    slow, status, step, throughput, too few seeds, topic, trials, two-replicas, unavailable, unclean-elections, \
    wall, weakening, who, why, within noise, within tolerance, worse";

#[test]
fn every_label_of_a_table_is_explained() {
    let public = (Word::ALL.iter().map(|(word, _)| word.as_str()))
        .chain(Count::ALL.iter().map(|count| count.name()))
        .chain(Change::HEAD)
        .chain(sim_drill::Kind::names());
    // A nested key or a value that happens to have the same name does not explain a label.
    let is_explained = |label: &String| {
        let texts = meanings_of(label);
        let mut titles = texts.iter().filter_map(|text| text.lines().next());
        titles.any(|title| !title.contains("(key of `") && !title.contains("(value of"))
    };
    let labels = public.chain(LABELS.split(", ")).map(str::to_owned);
    assert_eq!(Vec::from_iter(labels.filter(|label| !is_explained(label))), [""; 0]);
}

#[test]
fn every_cause_is_explained() {
    for (cause, meaning) in reports::record_counts::Cause::ALL {
        let text = explanation(cause.text()).unwrap();
        assert!(text.contains(meaning), "{text}");
    }
}

#[test]
#[ignore = "long"]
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
        let output = explained(&text);
        assert!(output.starts_with(&format!("{text} (signature)\n")), "{output}");
        assert!(output.contains(&subject), "{output}");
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
        assert!(explained(text).starts_with(title), "{text}: {}", explained(text));
    }
    for text in ["12", ":", "sausage: 12"] {
        assert!(explanation(text).is_err(), "{text}");
    }
}

#[test]
#[ignore = "long"]
fn the_everyday_meaning_comes_first_and_hides_no_other() {
    for concept in concepts::all() {
        let title = format!("{} (Kafka term)\n", concept.names[0]);
        for name in concept.names {
            assert!(explained(name).starts_with(&title), "{name}: {}", explained(name));
        }
        for related in concept.related.split(", ") {
            assert!(!meanings_of(related).is_empty(), "{title}{related}");
        }
    }
    for word in ["partition", "broker", "topic", "leader", "lag", "batching"] {
        assert!(explained(word).starts_with(&format!("{word} (Kafka term)\n")), "{word}");
    }
    assert!(explained("consumer rebalance").contains("\nrebalance (Kafka term)\n"));
    assert!(explained("exactly once delivery").contains("\nexactly-once (Kafka term)\n"));
    assert!(explained("partition").contains("\npartition (fault)\n"));
}

#[test]
fn a_failure_of_a_drill_is_explained_by_itself() {
    assert!(
        meanings_of("ephemeral-storage")
            .concat()
            .contains("The brokers restart in turn")
    );
    assert!(
        meanings_of("lag-and-crash")
            .concat()
            .contains("followers fall out of the ISR")
    );
}
