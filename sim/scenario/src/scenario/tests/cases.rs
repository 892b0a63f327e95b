//! Tests of files with ranges and choices, from which each seed draws its own values.

use std::collections::BTreeSet;

use super::*;

const FILE: &str = r#"
duration = { from = "20s", to = "90s" }
[cluster]
brokers = [3, 5]
[[topics]]
name = "orders"
replication_factor = { from = 1, to = 4 }
partitions = { from = 1, to = 64, log = true }
[[producers]]
name = "app"
topic = "orders"
rate = { from = 10, to = 500, log = true }
config = { acks = { choose = ["1", "all"] }, "linger.ms" = { from = 0, to = 50 } }
[[faults]]
at = "5s"
kill = { choose = ["broker 1", "leader of orders/0"] }
sometimes = 0.5
[nemesis]
sometimes = 0.25
"#;

fn file() -> Scenario {
    parse("cases", "cases.toml", FILE).expect("it is a scenario").scenario
}

#[test]
fn each_seed_has_a_case_of_its_own() {
    let scenario = file();
    let cases: Vec<Scenario> = (0..400).map(|seed| scenario.case(seed).into_owned()).collect();
    let values = |value: fn(&Scenario) -> String| -> BTreeSet<String> { cases.iter().map(value).collect() };
    assert_eq!(values(|case| case.cluster.brokers.to_string()).len(), 2);
    assert_eq!(values(|case| case.topics[0].replication_factor.to_string()).len(), 4);
    assert_eq!(values(|case| format!("{:?}", case.producers[0].config.acks)).len(), 2);
    assert_eq!(values(|case| case.producers[0].config.linger_ms.to_string()).len(), 51);
    assert_eq!(
        values(|case| format!("{:?}", case.faults)).len(),
        3,
        "two targets, or no fault"
    );
    for case in &cases {
        assert!(case.duration >= Duration::from_secs(20) && case.duration <= Duration::from_secs(90));
        assert!((1..=64).contains(&case.topics[0].partitions));
        assert!((10.0..=500.0).contains(&case.producers[0].rate));
        // A replication factor of 4 is only drawn together with five brokers.
        assert!(u32::from(case.topics[0].replication_factor) <= case.cluster.brokers);
    }
    let share = |is_so: fn(&&Scenario) -> bool| cases.iter().filter(is_so).count() as f64 / cases.len() as f64;
    assert!((0.4..0.6).contains(&share(|case| case.faults.is_empty())));
    assert!((0.17..0.33).contains(&share(|case| case.nemesis.is_some())));
    // On a logarithmic scale, 1 to 8 partitions are half of the range 1 to 64.
    assert!((0.4..0.65).contains(&share(|case| case.topics[0].partitions <= 8)));
}

#[test]
fn a_case_is_a_whole_file_and_the_same_again() {
    let scenario = file();
    for seed in 0..50 {
        let case = scenario.case(seed);
        assert_eq!(case, file().case(seed));
        let written = parse("cases", "written.toml", &to_toml(&case)).expect("it is written as a scenario");
        // A written case has nothing left to draw.
        let undrawn_faults = Vec::new();
        assert_eq!(
            written.scenario,
            Scenario {
                undrawn_faults,
                ..case.into_owned()
            },
            "seed {seed}"
        );
    }
}

#[test]
fn one_draw_more_leaves_the_others() {
    let more = FILE.replace(
        "topic = \"orders\"",
        "topic = \"orders\"\nrecord_size = { from = 8, to = 900 }",
    );
    let more = parse("cases", "cases.toml", &more).expect("it is a scenario").scenario;
    for seed in 0..50 {
        let mut case = more.case(seed).into_owned();
        case.producers[0].record_size = 100;
        assert_eq!(case, *file().case(seed), "seed {seed}");
    }
}

#[test]
fn what_holds_for_all_seeds_cannot_be_drawn() {
    for line in [
        r#"quirks = { choose = [[], ["ack-before-isr"]] }"#,
        r#"quirks = [{ choose = ["read-above-hw", "ack-before-isr"] }]"#,
        r#"seeds = ["0..3", "3..6"]"#,
        r#"expect = { choose = ["pass", ["lost-write"]] }"#,
    ] {
        let error = parse("cases", "cases.toml", &format!("{line}\n{FILE}")).expect_err(line);
        assert!(error.render(false).contains("cannot be drawn"), "{line}");
    }
}

#[test]
fn a_choice_that_no_trial_can_have_is_a_warning_in_whatever_order() {
    let warned = |text: &str| -> Vec<String> {
        let parsed = parse("cases", "cases.toml", text).expect(text);
        let warnings = crate::scenario::lint::warnings(&parsed.scenario, &parsed.marks).into_iter();
        let of_choices = warnings.filter(|warning| warning.message.starts_with("no trial has"));
        of_choices.map(|warning| text[warning.span].to_owned()).collect()
    };
    for brokers in ["[3, 5]", "[5, 3]"] {
        let text = FILE.replace("[3, 5]", brokers) + "[[faults]]\nat = \"9s\"\nkill = \"broker 5\"\n";
        assert_eq!(warned(&text), ["3"]);
    }
    assert!(warned(FILE).is_empty(), "three brokers go with up to three replicas");
}

#[test]
fn a_list_of_targets_is_no_draw() {
    let faults = |target: &str| {
        let text = format!("topics = [{{ name = \"orders\" }}]\nfaults = [{{ at = \"1s\", kill = {target} }}]");
        let scenario = parse("cases", "cases.toml", &text).expect(target).scenario;
        assert!(scenario.cases.is_none(), "{target}");
        scenario.faults
    };
    assert_eq!(
        faults(r#"["broker 1", "random", "random"]"#),
        faults(r#""broker 1 and any broker and another broker""#)
    );
    assert_eq!(faults(r#"["broker 1"]"#), faults(r#""broker 1""#));
}

#[test]
fn mistakes_in_draws() {
    let errors = |text: &str| {
        let error = parse("cases", "cases.toml", text).expect_err(text);
        error.render(false)
    };
    let topics = "[[topics]]\nname = \"orders\"\n";
    let rendered: Vec<String> = [
        "partitions = { from = 9, to = 3 }",
        "partitions = { from = 3 }",
        "partitions = { from = 3, to = \"9s\" }",
        "partitions = { from = 0, to = 9, log = true }",
        "partitions = { choose = [] }",
        "partitions = { choose = 3 }",
        "partitions = [3, \"four\"]",
        "partitions = 3\nsometimes = 1.5",
        "replication_factor = [5, 7]",
        "partitions = { from = 3, too = 4 }",
    ]
    .map(|line| errors(&format!("{topics}{line}\n")))
    .into();
    insta::assert_snapshot!(rendered.join("\n"));
}

#[test]
fn an_invalid_choice_that_loading_does_not_draw_is_left_to_notes_and_lint() {
    const CHOICES: usize = 6;
    let loaded = (0..CHOICES).filter_map(|invalid| {
        let mut choices = ["3"; CHOICES];
        choices[invalid] = "'four'";
        let text = format!("[[topics]]\nname = 'orders'\npartitions = [{}]", choices.join(", "));
        parse("cases", "cases.toml", &text).ok()
    });
    let mut notes = Vec::new();
    for parsed in loaded {
        let cases = parsed.scenario.cases.as_ref().expect("the file has a draw");
        assert!(cases.validate().unwrap_err().render(false).contains("'four'"));
        notes.extend(crate::scenario::notes::quick_notes(&parsed.scenario, &parsed.marks));
    }
    assert!(notes.iter().any(|note| note.to_string().contains("an invalid value")));
}
