//! Tests that every name in every registry is fully explained, and that the scenario parser accepts the examples in the
//! explanations.

mod vocabulary;

use broker_core::config::{Quirks, SettingType};
use reports::verdict::Word;
use sim_events::checks::QUIRK_CHECKS;
use sim_scenario::faults::APIS;
use sim_scenario::faults::registry::{RANDOM_FAULTS, REGISTRY};
use sim_scenario::faults::target::TARGETS;
use sim_scenario::scenario::Scenario;
use sim_scenario::scenario::examples::FULL;
use sim_scenario::scenario::keys::{VALUES, sections};
use sim_scenario::scenario::measures::Quantity;
use sim_scenario::scenario::parse::parse;
use sim_scenario::toml_file::kafka_keys;
use sim_scenario::toml_file::settings::settings_sections;

use super::super::filter::Filter;
use super::*;
use crate::explain_topics;

/// The explanation of `name`. Panics if there is none.
fn explained(name: &str) -> String {
    explanation(name).unwrap_or_else(|hint| panic!("`{name}` is not explained: {hint}"))
}

/// The entry in the explanation of `name` that begins with `title`.
fn text_of(name: &str, title: &str) -> String {
    let said = explained(name);
    let mut texts = said.split("\n\n").skip_while(|text| !text.starts_with(title));
    let mut text = texts
        .next()
        .unwrap_or_else(|| panic!("no `{title}` in\n{said}"))
        .to_owned();
    // An indented paragraph still belongs to the entry, since examples can contain empty lines.
    for more in texts.take_while(|more| more.starts_with("    ")) {
        text = text + "\n\n" + more;
    }
    text.trim_end().to_owned() + "\n"
}

/// The rest of the first line that starts with `label`.
fn line<'a>(text: &'a str, label: &str) -> &'a str {
    let mut lines = text.lines().filter_map(|line| line.trim_start().strip_prefix(label));
    let found = lines.next().unwrap_or_else(|| panic!("no `{label}` in\n{text}")).trim();
    assert!(!found.is_empty(), "nothing behind `{label}` in\n{text}");
    found
}

/// Extracts the multi-line example from an explanation.
fn example(text: &str) -> String {
    let (_, example) = text
        .split_once("\n  example:\n")
        .unwrap_or_else(|| panic!("no example in\n{text}"));
    let lines: Vec<&str> = example
        .lines()
        .take_while(|line| line.is_empty() || line.starts_with("    "))
        .collect();
    let lines = lines.iter().map(|line| line.strip_prefix("    ").unwrap_or(line));
    lines.collect::<Vec<_>>().join("\n").trim_end().to_owned()
}

#[track_caller]
fn assert_parses(text: &str) -> Scenario {
    match parse("s", "s.toml", text) {
        Ok(parsed) => parsed.scenario,
        Err(error) => panic!("{}\n{text}", error.render(false)),
    }
}

/// A scenario file with `line` inserted into the named table, or at the top level if the name is empty.
fn scenario_with(location: &str, line: &str) -> String {
    let at = |table: &str| match location == table {
        true => line,
        false => "",
    };
    format!(
        "{}\n[[topics]]\nname = \"orders\"\n{}\n[cluster]\nversion = \"4.4\"\n{}\n[[producers]]\nname = \"checkout\"\n\
         topic = \"orders\"\nrate = 1\n{}\n[[consumers]]\nname = \"reader\"\ntopic = \"orders\"\n{}\n[nemesis]\n{}\n",
        at(""),
        at("topics"),
        at("cluster"),
        at("producers"),
        at("consumers"),
        at("nemesis"),
    )
}

fn quoted(text: &str) -> Vec<&str> {
    text.split('`').skip(1).step_by(2).collect()
}

#[test]
#[ignore = "long"]
fn every_check_is_explained_by_its_id_and_by_its_name() {
    for check in Check::ALL {
        let text = text_of(check.id(), &format!("{} (check)", check.title()));
        assert_eq!(text_of(check.name(), &format!("{} (check)", check.title())), text);
        assert_eq!(line(&text, "A violation means:"), format!("{}.", check.meaning()));
        assert_eq!(text.contains("Allowed when: never."), check.allowed_when().is_none());
        for clause in check.clauses() {
            assert!(text.contains(clause.sentence()), "{text}");
        }
        for key in ["expect", "forbid", "at_most", "at_least"] {
            let snippet = text
                .lines()
                .find(|line| line.trim_start().starts_with(&format!("{key} = ")));
            let snippet = snippet.unwrap_or_else(|| panic!("no `{key}` in\n{text}"));
            assert!(snippet.contains("; default: "), "{snippet}");
            assert_parses(&scenario_with("", snippet));
        }
        let filter = line(&text, "Scenarios that name it: trial list -E");
        assert!(filter.parse::<Filter>().is_ok(), "{filter}");
    }
    assert_eq!(
        explanation("isr-member-lacks-commited"),
        Err("did you mean `isr-member-lacks-committed`?".to_owned())
    );
}

#[test]
#[ignore = "long"]
fn every_check_is_accepted_by_id_and_name_wherever_checks_are_named() {
    for check in Check::ALL {
        let mut read = Vec::new();
        for name in [check.id(), check.name()] {
            let scenario = |line: &str| assert_parses(&scenario_with("", line));
            let filter: Filter = format!("check:{name}").parse().expect("a filter");
            let named = [
                scenario(&format!("expect = [\"{name}\"]")),
                scenario(&format!("forbid = [\"{name}\"]")),
                scenario(&format!("at_most = {{ {name} = 2 }}")),
                scenario(&format!("at_least = {{ {name} = 2 }}")),
            ];
            for scenario in &named {
                let only = std::slice::from_ref(&filter);
                assert!(crate::filter::selects(only, scenario), "{name}: {scenario:?}");
            }
            assert_parses(&scenario_with("", &format!("expect = [\"{name}\"]")));
            read.push((named, explained(name).contains(&check.title())));
        }
        assert!(
            read[0].1 && read[0] == read[1],
            "{} means something else than {}",
            check.id(),
            check.name()
        );
    }
}

#[test]
fn a_property_of_reassignments_has_its_check() {
    assert!(explained("R16").contains("wrong-reassignment"));
}

#[test]
fn every_weakness_links_to_its_section_and_its_scenario() {
    let manual = include_str!("../../../../../docs/kafka.md");
    let link = |heading: &str| {
        format!(
            "docs/kafka.md#{}",
            heading.to_lowercase().replace(' ', "-").replace('\'', "")
        )
    };
    let headings = manual.lines().filter_map(|line| line.strip_prefix("### "));
    let links: Vec<String> = headings.map(link).collect();
    for weakness in Weakness::ALL {
        assert!(links.iter().any(|link| link == weakness.link()), "{weakness:?}");
        assert!(explained(weakness.name()).contains(weakness.link()));
        assert!(explained("weaknesses").contains(weakness.cause()));
        assert!(explained(weakness.scenario()).contains("(scenario)"));
    }
}

#[test]
#[ignore = "long"]
fn every_clause_is_explained_with_the_checks_that_list_it() {
    for check in Check::ALL {
        for clause in check.clauses() {
            let text = text_of(clause.name(), &format!("{} (clause)", clause.name()));
            assert!(text.contains(clause.sentence()), "{text}");
            assert!(
                line(&text, "It can allow findings of:").contains(check.name()),
                "{text}"
            );
        }
    }
}

#[test]
fn kafka_streams_is_supported_but_its_group_protocol_is_not() {
    for name in ["Kafka Streams", "streams"] {
        let text = explained(name);
        assert!(
            text.contains("runs under `trial run --exec`") && !text.contains("(absent)"),
            "{text}"
        );
    }
    assert!(explained("programs/streams").contains("exactly_once_v2"));
    assert!(explained("KIP-1071").contains("(absent)"));
}

#[test]
#[ignore = "long"]
fn every_quirk_is_explained() {
    for (quirk, mechanism) in Quirks::ALL {
        let text = text_of(quirk, &format!("{quirk} (quirk)"));
        assert_eq!(line(&text, "A planted defect:"), format!("{mechanism}."));
        let found = line(&text, "Found by:");
        let caught = QUIRK_CHECKS
            .iter()
            .find(|caught| caught.quirk == *quirk)
            .expect("each is found");
        assert!(found.starts_with(&caught.by.title()), "{found}");
        assert!(explained(caught.by.id()).contains(quirk), "{quirk}");
        let scenario_name = caught.scenario();
        assert!(
            found.contains(&format!("--shipped {scenario_name} --quirk {quirk}`")),
            "{found}"
        );
        assert!(explained(&scenario_name).contains(" (scenario)\n"), "{scenario_name}");
        line(&text, "Allowed when:");
        let (snippet, default) = line(&text, "In a scenario:")
            .split_once(" (default: []); ")
            .expect("its default");
        assert!(default.ends_with(&format!("--quirk {quirk}")));
        assert_parses(&scenario_with("", snippet));
    }
}

#[test]
#[ignore = "long"]
fn every_fault_is_explained() {
    for entry in REGISTRY {
        let name = entry.key.name;
        let text = text_of(name, &format!("{name} (fault)"));
        assert_eq!(explained(&format!("faults.{name}")).lines().next(), text.lines().next());
        assert!(text.contains(entry.key.meaning), "{text}");
        assert_eq!(line(&text, "allowed:"), entry.allows);
        for known in quoted(entry.allows) {
            explained(known);
        }
        assert!(line(&text, "type:").starts_with(&entry.key.takes.to_string()), "{text}");
        let section = entry.key.takes.section();
        for key in section.into_iter().flat_map(|section| section.keys) {
            assert_row(&text, key.name, key.meaning);
        }
        let example = example(&text);
        assert!(
            example.contains(&format!("\n{name} = ")) && example.starts_with("[[faults]]\n"),
            "{example}"
        );
        // The full scenario defines everything that a fault can refer to. Drop its own faults.
        let (rest, _) = FULL.split_once("[[faults]]").expect("faults");
        assert_parses(&format!("{rest}\n{example}\n"));
        for other in &entry.examples[1..] {
            let key = format!("{name} = {other}");
            assert_eq!(text.matches(&key).count(), 1, "{text}");
            assert_parses(&format!("{rest}\n[[faults]]\nat = \"20s\"\nfor = \"10s\"\n{key}\n"));
        }
        for drawn in entry.drawn {
            assert!(
                line(&text, "drawn by the nemesis:").contains(&format!("`{}`", drawn.weight.name)),
                "{text}"
            );
        }
    }
    for drawn in RANDOM_FAULTS {
        let name = drawn.weight.name;
        let text = text_of(name, &format!("{name} (key of `nemesis.weights`)"));
        assert!(line(&text, "unit:").contains("relative to the others"));
        assert_parses(&scenario_with("nemesis", line(&text, "example:")));
    }
}

/// Asserts that a list of keys has a row with this name and meaning, followed by a default in parentheses.
#[track_caller]
fn assert_row(text: &str, name: &str, meaning: &str) {
    let is_it = |line: &&str| {
        let rest = line.strip_prefix("  ").and_then(|line| line.strip_prefix(name));
        rest.is_some_and(|rest| rest.starts_with("  ") && rest.trim_start().starts_with(meaning))
    };
    let row = text
        .lines()
        .find(is_it)
        .unwrap_or_else(|| panic!("no `{name}` in\n{text}"));
    assert!(row.contains("default: ") || row.contains("must be given"), "{row}");
}

#[test]
fn every_table_is_explained() {
    assert_parses(&FULL);
    for section in sections() {
        let (name, title) = match section.name {
            "" => ("scenario", "scenario: ".to_owned()),
            name => match name.strip_prefix("faults.").filter(|fault| !fault.contains('.')) {
                Some(fault) => (fault, format!("{fault} (fault)")),
                None => (name, format!("{name}: ")),
            },
        };
        let text = text_of(name, &title);
        for key in section.keys {
            assert_row(&text, key.name, key.meaning);
        }
        for rule in section.rules {
            assert!(text.contains(&format!("  rule: {rule}\n")), "{rule} in\n{text}");
        }
        let example = example(&text);
        match section.name {
            "" => drop(assert_parses(&example)),
            // The example must be an excerpt of the full scenario, which is parsed above.
            _ => assert!(plain(&FULL).contains(&plain(&example)), "{example}"),
        }
    }
}

/// Strips what may differ between an example and its source: comment markers, whitespace and commas.
fn plain(text: &str) -> String {
    let lines = text.lines().map(|line| line.trim().trim_start_matches("# "));
    lines.collect::<Vec<_>>().concat().replace([' ', ','], "")
}

#[test]
#[ignore = "long"]
fn every_key_is_explained() {
    for section in sections() {
        for key in section.keys {
            if section.name == "faults" && REGISTRY.iter().any(|entry| entry.key.name == key.name) {
                continue;
            }
            let location = match section.name {
                "" => "the top level of a scenario file".to_owned(),
                name => format!("`{name}`"),
            };
            let path = keys::path(section.name, key.name);
            for name in [&path, key.name] {
                let text = text_of(name, &format!("{} (key of {location})", key.name));
                assert!(text.contains(&format!("\n  {}\n", key.meaning)), "{text}");
                assert!(line(&text, "type:").starts_with(&key.takes.to_string()), "{text}");
                assert_eq!(line(&text, "default:"), keys::default_text(key.default));
                let example = line(&text, "example:");
                assert!(example.contains(key.name), "{text}");
                if section.name != "nemesis.weights" {
                    assert!(plain(&FULL).contains(&plain(example)), "{example}");
                }
                for rule in section.rules.iter().filter(|rule| rule.concerns(key.name)) {
                    assert!(text.contains(&format!("  rule: {rule}\n")), "{text}");
                }
            }
        }
    }
}

#[test]
#[ignore = "long"]
fn every_word_behind_a_key_is_explained() {
    for value in VALUES {
        let (key, word, meaning, allows) = (value.key, value.word, value.meaning, value.allows);
        let text = text_of(word, &format!("{word} (value of `{key}`)"));
        assert!(text.contains(meaning) && text.contains(allows), "{text}");
        for known in quoted(allows) {
            explained(known);
        }
        let snippet = explained(key);
        assert!(snippet.contains(&format!("  {word:?}: {meaning}")), "{snippet}");
        let example = line(&text, "example:");
        assert!(example.contains(&format!("\"{word}\"")), "{example}");
        let top = |lines: &str| scenario_with("", lines);
        let entry = |list: &str, keys: &str| top(&format!("{list} = [{{ {keys} }}]"));
        let worker = |keys: &str| entry("workers", &format!("name = 'w', topics = ['orders'], {keys}"));
        let fault = |keys: &str| entry("faults", &format!("at = '1s', {keys}"));
        let topic = |name: &str| format!("[[topics]]\nname = '{name}'\n");
        let scenario = match key {
            "expect" | "evidence" | "time" => top(example),
            "programs.stub.kind" => format!("[[programs]]\nname = 'api'\nstub = {{ {example} }}"),
            "programs.database" | "programs.stub" => format!("[[programs]]\nname = 'db'\n{example}"),
            "programs.database.kind" => format!("[[programs]]\nname = 'db'\ndatabase = {{ {example} }}"),
            "programs.restart" => entry("programs", &format!("name = 'job', command = 'job', {example}")),
            "pipelines.guarantee" | "pipelines.order" => {
                let pipeline = format!(r#"input = "orders", outputs = ["out"], match = "key", {example}"#);
                entry("pipelines", &pipeline) + &topic("out")
            }
            "pipelines.aggregate.function" => {
                let operand = if word == "count" { "" } else { ", of = 'value'" };
                let keys =
                    format!("input = 'orders', sink = 'cat', match = 'key', aggregate = {{ {example}{operand} }}");
                entry("pipelines", &keys)
            }
            "security.protocol" | "security.client_auth" => {
                top(&format!(r#"security = {{ users = [{{ name = "app" }}], {example} }}"#))
            }
            "schemas.format" => entry("schemas", &format!("subject = 's', file = 's', {example}")),
            "producers.keys" => scenario_with("producers", example),
            "cluster.version" => format!("[cluster]\n{example}"),
            "workers.share.on_failure" => worker(&format!("share = {{ {example} }}")),
            "cluster.hardware" => scenario_with("cluster", example),
            "cluster.hardware.profile" => scenario_with("cluster", &format!("hardware = {{ {example} }}")),
            key if key.starts_with("producers.config") => scenario_with("producers", example),
            key if key.starts_with("consumers.config") => scenario_with("consumers", example),
            key if key.starts_with("cluster.config") => scenario_with("cluster", example),
            key if key.starts_with("topics.config") => scenario_with("topics", example),
            "producers.keys.distribution" => scenario_with("producers", &format!("keys = {{ {example}, count = 10 }}")),
            key if key.starts_with("producers.rate_file") => {
                let file = format!("rate_file = {{ path = \"a.csv\", {example} }}");
                let producers = format!("producers = [{{ name = \"f\", topic = \"orders\", {file} }}]");
                // The parser only looks for the file after accepting the keys, so this error shows that the example is
                // valid.
                let error = parse("example", "example.toml", &producers).expect_err("text has no files");
                let message = error.render(false);
                assert!(message.contains("only a scenario file can name"), "{example}");
                continue;
            }
            key if key.starts_with("consumers.schedule") => {
                let then = match key.ends_with(".pause") {
                    true => ", { at = \"6s\", resume = \"all\" }",
                    false => "",
                };
                scenario_with("consumers", &format!("schedule = [{{ at = '5s', {example} }}{then}]"))
            }
            "measures.aggregate" => entry("measures", &format!("that = 'sent()', below = 9, {example}")),
            key if key.starts_with("producers.transactions") => {
                let keys = format!("config = {{ \"transactional.id\" = \"t\" }}\ntransactions = {{ {example} }}");
                scenario_with("producers", &keys)
            }
            key if key.starts_with("workers.transactions") => {
                worker(&format!("commit = 'transaction', transactions = {{ {example} }}"))
            }
            "workers.commit" => worker(example),
            "workers.program" => {
                let needed = match word {
                    "retry-topic" => ", retry_topic = \"retry\", dead_letter_topic = \"dead\"",
                    "aggregator" | "transform" => ", output_topic = \"counts\"",
                    _ => "",
                };
                worker(&format!("{example}{needed}")) + &["retry", "dead", "counts"].map(topic).concat()
            }
            "faults.elect_leaders.type" => fault(&format!("elect_leaders = {{ {example} }}")),
            "faults.reset_offsets.to" => {
                let reset = fault(&format!("reset_offsets = {{ group = 'w', {example} }}"));
                format!("workers = [{{ name = 'w', topics = ['orders'] }}]\n{reset}")
            }
            "faults.throttle_replication.side" => {
                let throttle = format!(r#"topic = "orders", rate = "1MB/s", {example}"#);
                fault(&format!("throttle_replication = {{ {throttle} }}"))
            }
            "internal_topics.name" => entry("internal_topics", example),
            "described.origins.how" => entry("described.origins", &format!("topic = 'orders', {example}")),
            key if key.starts_with("workers.autoscale") => {
                let keys = match key.split('.').collect::<Vec<_>>()[2..] {
                    [direction, "policies", _] => {
                        format!("{direction}.policies = [{{ {example}, value = 1, periodSeconds = 15 }}]")
                    }
                    [direction, _] => format!("{direction} = {{ {example} }}"),
                    _ => example.to_owned(),
                };
                worker(&format!("autoscale = {{ {keys} }}"))
            }
            key => panic!("where does a word of {key} stand?"),
        };
        assert_parses(&scenario);
    }
}

#[test]
#[ignore = "long"]
fn every_setting_is_explained() {
    for section in settings_sections() {
        let table = explained(section.path);
        for setting in section.settings {
            let key = setting.key;
            let title = format!("\"{key}\" (key of `{}`)", section.path);
            let text = text_of(key, &title);
            assert_eq!(text_of(&format!("{}.{key}", section.path), &title), text);
            assert!(text.contains(&format!("\n  {}\n", setting.meaning)), "{text}");
            line(&text, "type:");
            let default = section.default_of(key).unwrap_or_else(|| "none".to_owned());
            assert!(line(&text, "default:").starts_with(&default), "{text}");
            assert!(table.contains(&format!("\n  {key} ")), "{table}");
            if matches!(setting.takes, SettingType::Integer(_)) && key != "retries" {
                line(&text, "unit:");
            }
            let (location, _) = section.path.split_once('.').expect("a table in a table");
            assert_parses(&scenario_with(location, line(&text, "example:")));
            let note = text.lines().find(|line| line.contains(" is allowed"));
            for known in note.into_iter().flat_map(quoted) {
                explained(known);
            }
        }
        for key in kafka_keys::names(section.kind) {
            line(
                &text_of(key, &format!("\"{key}\" (key of `{}`)", section.path)),
                "allowed:",
            );
        }
    }
    for location in ["workers.consumer", "workers.producer", "config"] {
        assert!(explained(location).contains("Kafka's settings of"));
    }
}

#[test]
#[ignore = "long"]
fn every_term_of_the_glossary_is_explained() {
    let all = explained("glossary");
    for term in glossary::names() {
        let title = format!("{term} (term)\n  ");
        assert!(explained(term).starts_with(&title), "{term}");
        assert!(all.contains(&title), "{term}");
    }
    assert!(!all.contains("]("), "a link is printed as Markdown:\n{all}");
    assert_eq!(
        explained("trial"),
        "trial (term)\n  One run of a scenario with one seed.\n"
    );
    assert!(explained("clause").ends_with("\n  See docs/checks.md#clauses.\n"));
    assert_eq!(explained("Virtual-Time"), explained("virtual time"));
    assert_eq!(explanation("witnes"), Err("did you mean `witness`?".to_owned()));
    // A term does not hide a key of the same name.
    assert!(explained("program").contains("program (key of `workers`)"));
}

#[test]
fn every_other_name_is_explained() {
    let words = Word::ALL.iter().map(|(word, meaning)| (word.as_str(), *meaning));
    let quantities = Quantity::ALL
        .iter()
        .map(|(_, name, _, _, _, meaning)| (*name, *meaning));
    for (name, meaning) in words.chain(quantities).chain(TARGETS) {
        assert!(explained(name).contains(meaning), "{name}");
    }
    for api in APIS {
        let name = format!("{api:?}");
        assert!(explained(&name).contains(&name));
    }
    for name in explain_topics::NAMES.iter().chain(&["follow", "api", "apis"]) {
        explained(name);
    }
}

#[test]
#[ignore = "long"]
fn every_shipped_scenario_is_explained() {
    let mut folders = std::collections::BTreeMap::new();
    for (name, file) in sim::SHIPPED {
        let title = format!("{name} (scenario)");
        let text = text_of(name, &title);
        let short = explained(scenarios::last_part(name));
        assert!(short.contains(&title), "{short}");
        line(&text, "expected:");
        line(&text, "allowed:");
        assert!(line(&text, "run it:").contains(&format!("shipped:{name}")), "{text}");
        let (folder, _) = name.split_once('/').expect("a folder");
        let listed = folders.entry(folder).or_insert_with(|| explained(folder));
        assert!(listed.contains(&format!("  {name} ")), "{folder}");
        let printed = text.split_once("  the file:\n").expect("its file").1;
        let lines: Vec<&str> = printed.trim_end().lines().map(str::trim).collect();
        let snippet: Vec<&str> = file.trim_end().lines().map(str::trim).collect();
        assert_eq!(lines, snippet, "{name}");
    }
}

#[test]
#[ignore = "long"]
fn names_that_are_nearly_right_are_found_again() {
    let names = Check::names()
        .chain(Quirks::ALL.iter().map(|(quirk, _)| *quirk))
        .chain(keys::names())
        .chain(settings::names())
        .chain(sim::SHIPPED.iter().map(|(name, _)| *name))
        .filter(|name| name.len() > 7);
    for name in names.step_by(7) {
        // Misspell the name by dropping a letter.
        let wrong = format!("{}{}", &name[..3], &name[4..]);
        let Err(hint) = explanation(&wrong) else { continue };
        let near = quoted(&hint)
            .first()
            .copied()
            .unwrap_or_else(|| panic!("{wrong}: {hint}"));
        assert!(
            explanation(near).is_ok() && hint.starts_with("did you mean"),
            "{wrong}: {hint}"
        );
    }
    for nothing in ["", "nothing-of-the-kind-is-known"] {
        let hint = explanation(nothing).expect_err("no name");
        assert!(hint.starts_with("`trial list` lists"), "{hint}");
    }
}

#[test]
fn share_groups_and_their_configs_are_explained() {
    assert!(explained("share-groups").contains("docs/share-groups.md"));
    assert!(explained("share.delivery.count.limit").contains("Kafka's default: 5"));
    assert!(explained("groups.config").contains("errors.deadletterqueue.topic.name"));
}

#[test]
fn absent_features_are_said_to_be_absent() {
    for name in [
        "request quotas",
        "Mutation Quota",
        "two_phase_commit",
        "tiered-storage",
        "kerberos",
        "kip-1071",
    ] {
        assert!(
            explained(name).contains("Trial does not have this Kafka feature"),
            "{name}"
        );
    }
    for name in absent::names() {
        assert!(explained(name).contains("(absent)"), "{name}");
        assert!(!APIS.iter().any(|api| format!("{api:?}") == name), "{name} exists");
    }
    assert!(explained("absent").contains("streams groups"));
    for name in ["kill", "compact", "acks", "schema"] {
        assert!(!explained(name).contains("(absent)"), "{name}");
    }
}

#[test]
fn settings_that_only_trial_has_are_not_attributed_to_kafka() {
    for key in ["log.tail.cache.bytes", "trial.verify.reads"] {
        assert!(
            explained(key).contains("not in Kafka: Trial's setting of a node"),
            "{key}"
        );
    }
    assert!(explained("num.io.threads").contains("  Kafka's setting of a node"));
}
