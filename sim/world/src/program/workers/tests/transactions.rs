//! The built-in programs with transactions, as a `read_committed` consumer sees them.

use broker_core::protocol::ErrorCode;
use sim_events::history::{Decision, TransactionStep};

use super::*;

/// Reads the topic `dead`, which these tests use for all outputs.
const READER: &str =
    "[[consumers]]\nname = \"reader\"\ntopic = \"dead\"\nconfig = { \"isolation.level\" = \"read_committed\" }\n";

/// The records of `dead` that the reader got, without probes.
fn read(history: &[Entry]) -> Vec<&SentRecord> {
    let outputs = sent(history).filter(|sent| &*sent.topic.0 == "dead" && !sent.is_probe);
    let outputs: SortedMap<Uid, &SentRecord> = outputs.map(|sent| (sent.uid, sent)).collect();
    let polled = history.iter().flat_map(|entry| match &entry.what {
        What::Polled(records) => &records[..],
        _ => &[],
    });
    polled.filter_map(|record| outputs.get(&record.uid?).copied()).collect()
}

fn steps(history: &[Entry]) -> impl Iterator<Item = (&str, &TransactionStep)> {
    history.iter().filter_map(|entry| match &entry.what {
        What::Transaction(of) => Some((&*of.transactional_id.0, &of.step)),
        _ => None,
    })
}

fn ended(history: &[Entry], decision: Decision) -> usize {
    let is_it =
        |step: &TransactionStep| matches!(step, TransactionStep::Ended(_, of, ErrorCode::None) if *of == decision);
    steps(history).filter(|(_, step)| is_it(step)).count()
}

fn initialized(history: &[Entry]) -> Vec<&str> {
    let initialized = steps(history).filter(|(_, step)| matches!(step, TransactionStep::Initialized(..)));
    initialized.map(|(id, _)| id).collect()
}

/// For each order, how many of its outputs were read.
fn outputs_per_order(history: &[Entry]) -> Vec<usize> {
    let input_of = history.iter().filter_map(|entry| match &entry.what {
        What::Transformed(made) => Some((made.output, made.input?)),
        _ => None,
    });
    let input_of: SortedMap<Uid, Uid> = input_of.collect();
    let origin = |output: &SentRecord| {
        output
            .hop
            .as_ref()
            .map_or_else(|| input_of[&output.uid], |hop| hop.origin)
    };
    let origins: Vec<Uid> = read(history).into_iter().map(origin).collect();
    let orders = sent(history).filter(|sent| &*sent.topic.0 == "orders" && !sent.is_probe);
    orders
        .map(|order| origins.iter().filter(|origin| **origin == order.uid).count())
        .collect()
}

#[test]
fn a_crash_before_the_commit_duplicates_outputs_only_without_transactions() {
    for (commit, last_request, max) in [("after", "OffsetCommit", 2), ("transaction", "EndTxn", 1)] {
        let history = history(&format!(
            "program = \"transform\"\noutput_topic = \"dead\"\ncommit = \"{commit}\"\n\
             consumer = {{ \"session.timeout.ms\" = 6000 }}\n{READER}\
             [[faults]]\nat = \"5s\"\nfor = \"2s\"\ndrop = {{ from = \"client billing/1\", to = \"broker 1\", api = \"{last_request}\" }}\n\
             [[faults]]\nat = \"6s\"\nfor = \"2s\"\nkill = \"client billing/1\"\n"
        ));
        let counts = outputs_per_order(&history);
        assert_eq!(
            (counts.iter().min(), counts.iter().max()),
            (Some(&1), Some(&max)),
            "{commit}"
        );
        let made = history
            .iter()
            .filter(|entry| matches!(entry.what, What::Transformed(_)));
        assert!(made.count() > counts.len(), "{commit}: nothing was processed again");
    }
}

#[test]
fn aborted_transactions_leave_one_dead_letter_for_each_record() {
    let blocking = "program = \"blocking-retry\"\nattempts = 1\ndead_letter_topic = \"dead\"\n";
    for program in [RETRY, blocking] {
        let history = history(&format!(
            "{program}poison = 1\ncommit = \"transaction\"\ntransactions = {{ abort_rate = 0.2 }}\n\
             consumer = {{ 'isolation.level' = 'read_committed' }}\n{READER}"
        ));
        assert!(ended(&history, Decision::Abort) > 10, "{program}");
        assert_eq!(
            SortedSet::from_iter(outputs_per_order(&history)),
            SortedSet::from_iter([1]),
            "{program}"
        );
    }
}

/// A trial with a transactional load that writes to `dead`.
fn with_load(transactions: &str, rest: &str) -> Vec<Entry> {
    history(&format!(
        "{READER}[[producers]]\nname = \"job\"\ntopic = \"dead\"\nrate = 40\nconfig = {{ \"transactional.id\" = \"job\" }}\n\
         transactions = {{ {transactions} }}\n{rest}"
    ))
}

#[test]
fn a_load_ends_its_transactions_by_size_or_duration_and_aborts_some() {
    for (transactions, expected) in [
        ("size = 8, duration = \"5s\"", 85..115),
        ("duration = \"500ms\"", 35..42),
    ] {
        let history = with_load(&format!("{transactions}, abort_rate = 0.5"), "");
        let (commits, aborts) = (ended(&history, Decision::Commit), ended(&history, Decision::Abort));
        assert!(
            expected.contains(&(commits + aborts)),
            "{transactions}: {commits} + {aborts}"
        );
        assert!(commits.min(aborts) * 4 > commits + aborts, "{commits} against {aborts}");
        let committed = steps(&history).filter_map(|(_, step)| match step {
            TransactionStep::Ended(number, Decision::Commit, ErrorCode::None) => Some(Some(*number)),
            _ => None,
        });
        let committed: SortedSet<_> = committed.collect();
        let due = sent(&history).filter(|sent| committed.contains(&sent.transaction) && !sent.is_probe);
        assert_eq!(read(&history), due.collect::<Vec<_>>());
    }
}

#[test]
fn a_load_keeps_its_transactional_id_over_a_restart_unless_that_is_random() {
    for (id, is_kept) in [("stable", true), ("random", false)] {
        let fault = "[[faults]]\nat = \"5s\"\nfor = \"1s\"\nkill = \"client job/1\"\n";
        let history = with_load(&format!("id = \"{id}\""), fault);
        let [first, second] = initialized(&history)[..] else {
            panic!("{:?}", initialized(&history));
        };
        assert!(first.starts_with("job-1"), "{first}");
        assert_eq!(first == second, is_kept, "{first} and {second}");
    }
}

#[test]
fn a_fenced_load_stops_or_fences_its_successor_in_turn() {
    for (on_fenced, starts) in [("stop", 2), ("reinitialize", 3)] {
        let successor = "[[producers]]\nname = \"successor\"\ntopic = \"dead\"\nrate = 10\nstart = \"5s\"\n\
            config = { \"transactional.id\" = \"job\" }\ntransactions = { on_fenced = \"stop\" }\n";
        let history = with_load(&format!("on_fenced = \"{on_fenced}\""), successor);
        assert_eq!(initialized(&history), vec!["job-1"; starts], "{on_fenced}");
        let failures = steps(&history).filter_map(|(_, step)| match step {
            TransactionStep::Failed(error) => Some(*error),
            _ => None,
        });
        // A fenced producer may also get INVALID_TXN_STATE: its commit can arrive while its successor aborts the
        // transaction, before the epoch is bumped again.
        let fenced = failures.filter(|error| matches!(error, ErrorCode::ProducerFenced | ErrorCode::InvalidTxnState));
        assert_eq!(fenced.count(), starts - 1, "{on_fenced}");
    }
}
