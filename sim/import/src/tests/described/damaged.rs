//! Tests of tool output that is empty, wrapped, truncated or replaced by an error.

use super::*;

const LOG_DIRS: &str = include_str!("log-dirs.txt");

/// Imports the `SHOP` files, with `text` added or substituted as the file `name`, and returns the first error.
fn refusal(name: &str, text: &str) -> String {
    let mut files = Vec::from_iter(SHOP.into_iter().filter(|(other, _)| *other != name));
    files.push((name, text));
    match try_import(&files) {
        Ok(_) => panic!("this was accepted as {name}:\n{text}"),
        Err(errors) => lines(&errors).remove(0),
    }
}

fn first_lines(text: &str, count: usize) -> String {
    text.split_inclusive('\n').take(count).collect()
}

/// Wraps lines at `width` like a terminal, or between words like a mail client if `at_words` is set.
fn wrapped(text: &str, width: usize, at_words: bool) -> String {
    let mut result = String::new();
    for mut line in text.lines().map(str::trim_end) {
        while line.len() > width {
            let space = line[..width].rfind([' ', '\t']).filter(|space| at_words && *space > 0);
            let (head, rest) = line.split_at(space.unwrap_or(width));
            result += &format!("{head}\n");
            line = rest;
        }
        result += &format!("{line}\n");
    }
    result
}

#[test]
fn an_empty_output_is_refused() {
    for name in [
        "topics.txt",
        "groups.txt",
        "brokers.txt",
        "log-dirs.json",
        "topics.yaml",
    ] {
        for text in ["", "\u{feff}\r\n \n"] {
            assert_eq!(refusal(name, text), format!("{name}: the file is empty"));
        }
    }
    assert_eq!(imported(&[SHOP[0], ("producer.properties", "")]).1.producers.len(), 1);
}

#[test]
fn an_error_in_place_of_an_output_is_refused_with_its_cause() {
    for (text, cause) in [
        (
            "Error while executing topic command : Timed out waiting for a node assignment. Call: listTopics",
            "could not reach the cluster",
        ),
        (
            "[2026-01-01 10:00:00,000] WARN Connection to node -1 could not be established. (NetworkClient)",
            "could not reach the cluster",
        ),
        (
            "Exception in thread \"main\" java.lang.OutOfMemoryError: Java heap space\n\tat java.base/a.B.c(B.java:1)",
            "plaintext to a TLS listener",
        ),
        (
            "org.apache.kafka.common.errors.SaslAuthenticationException: password=hunter2",
            "failed to authenticate",
        ),
        (
            "\nError: Executing consumer group command failed due to GroupAuthorizationException: failed.",
            "not authorized",
        ),
        ("bash: kafka-topics.sh: command not found", "did not start"),
        (
            "Error from server (NotFound): pods \"kafka-0\" not found",
            "did not start",
        ),
        ("zookeeper is not a recognized option", "refused its options"),
        (
            "Error while executing config command with args '--describe'",
            "the tool failed",
        ),
    ] {
        for name in ["topics.txt", "groups.txt", "brokers.txt"] {
            let error = refusal(name, text);
            assert!(
                error.starts_with(name) && error.contains(cause) && !error.contains("hunter2"),
                "{error}"
            );
        }
    }
    let session = format!("Error while executing topic command : Timed out\n{GROUPS}");
    assert!(refusal("topics.txt", &session).contains("could not reach"));
}

#[test]
fn wrapped_output_is_refused_at_any_width() {
    for (name, text) in [SHOP[0], SHOP[1]] {
        for width in (30..=120).step_by(6) {
            for at_words in [false, true] {
                let error = refusal(name, &wrapped(text, width, at_words));
                assert!(error.starts_with(name), "{width}: {error}");
            }
        }
    }
    assert!(refusal("groups.txt", &wrapped(GROUPS, 100, false)).ends_with("truncated or wrapped"));
    let json = LOG_DIRS.replace("offsetLag", "offset\nLag");
    assert!(refusal("log-dirs.txt", &json).ends_with("truncated or wrapped"));
    for rest in ["Isr: 1,\n2", "Isr: 1\n,2", "Isr: 1,2\nObservers: 2"] {
        let text = listing("a", "", &["1,2"]).replace("Isr: 1,2", rest);
        assert!(refusal("more.txt", &text).ends_with("truncated or wrapped"), "{rest}");
    }
}

#[test]
fn a_cut_between_lines_is_refused_where_the_counts_reveal_it() {
    let before_last = BROKERS[..BROKERS.rfind("\n  unclean").unwrap()].lines().count();
    let header = GROUPS.lines().position(|line| line.starts_with("GROUP")).unwrap() + 1;
    for (name, text, expected) in [
        ("groups.txt", first_lines(GROUPS, header), "this table has no rows"),
        ("brokers.txt", first_lines(BROKERS, 1), "this list is truncated"),
        ("brokers.txt", first_lines(BROKERS, 200), "this list is truncated"),
        (
            "brokers.txt",
            first_lines(BROKERS, before_last),
            "this list is truncated",
        ),
        ("log-dirs.txt", first_lines(LOG_DIRS, 5), "lacks its JSON"),
        ("log-dirs.txt", LOG_DIRS[..LOG_DIRS.len() - 20].to_owned(), "truncated"),
        (
            "topics.txt",
            TOPICS[..TOPICS.rfind("\tElr").unwrap()].to_owned(),
            "truncated",
        ),
    ] {
        let error = refusal(name, &text);
        assert!(
            error.starts_with(name) && error.contains(expected),
            "{error}, and not {expected}"
        );
    }
}

#[test]
fn output_that_may_be_partial_on_purpose_is_not_checked() {
    let rebalancing = format!(
        "Warning: Consumer group 'billing' is rebalancing.\n{}",
        first_lines(GROUPS, 6)
    );
    assert_eq!(imported(&[SHOP[0], ("groups.txt", &rebalancing)]).1.workers.len(), 1);

    let some_topics = &TOPICS[..TOPICS.find("Topic: shipments").unwrap()];
    let excerpt = first_lines(BROKERS, 20);
    for (files, expected) in [
        ([("topics.txt", some_topics), SHOP[1]], "`kafka-topics` lacks"),
        ([SHOP[0], ("brokers.txt", excerpt.as_str())], "settings lacks some"),
    ] {
        let unchecked = imported(&files).1.described.not_checked;
        assert!(
            unchecked.iter().any(|sentence| sentence.contains(expected)),
            "{unchecked:?}"
        );
    }
}

#[test]
fn a_group_without_a_row_for_a_partition_is_imported_but_not_checked() {
    let header = GROUPS.lines().position(|line| line.starts_with("GROUP")).unwrap() + 1;
    let not_checked = |groups: &str| {
        let mut files = Vec::from_iter(SHOP.into_iter().filter(|(name, _)| *name != "groups.txt"));
        files.push(("groups.txt", groups));
        imported(&files).1.described.not_checked.join("\n")
    };
    assert!(not_checked(&first_lines(GROUPS, header + 8)).contains("nobody in billing reads"));
    assert!(!not_checked(GROUPS).contains("nobody"));
}

#[test]
fn the_timestamps_of_a_ci_log_change_nothing() {
    let stamp = |text: &str| {
        String::from_iter(
            text.lines()
                .map(|line| format!("2027-01-04T10:15:00.1234567Z {line}\n")),
        )
    };
    let stamped = SHOP.map(|(name, text)| (name, stamp(text)));
    let files = Vec::from_iter(stamped.iter().map(|(name, text)| (*name, text.as_str())));
    assert_eq!(imported(&files).1, imported(&SHOP).1);
}
