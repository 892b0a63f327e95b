//! Checks each escaped format by parsing it with independent code.

use std::path::Component;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use pulldown_cmark::{Event, Options, Parser, Tag};

use super::*;

/// Generates text from characters that are special in at least one format.
fn hostile() -> impl Strategy<Value = String> {
    let special = [
        "..", "::", "##[", "%2F", "%0A", "%FF", "\n", "\r", "\t", " ", "\x1b[31m", "\x1b[2J", "\u{85}", "\u{2028}",
        "\u{202e}", "\u{ffff}", "&amp;", "]]>", "<b>", "1.", "--", "```", "é", "語",
    ];
    let chunk = prop_oneof![
        2 => prop::sample::select(special.to_vec()).prop_map(str::to_owned),
        2 => "[!-/:-@\\[-`{-~]",
        1 => "[a-fA-F0-9]",
        1 => "[\\x01-\\x1f\\x7f]",
    ];
    prop::collection::vec(chunk, 0..10).prop_map(|chunks| chunks.concat())
}

fn seeded(cases: u32) -> ProptestConfig {
    ProptestConfig {
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::with_cases(cases)
    }
}

fn percent_decoded(text: &str) -> Vec<u8> {
    let (mut rest, mut decoded) = (text.as_bytes(), Vec::new());
    while let [first, tail @ ..] = rest {
        let digit = |index: usize| char::from(*tail.get(index)?).to_digit(16);
        match (first, digit(0), digit(1)) {
            (b'%', Some(high), Some(low)) => {
                decoded.push((high * 16 + low) as u8);
                rest = &tail[2..];
            }
            _ => {
                decoded.push(*first);
                rest = tail;
            }
        }
    }
    decoded
}

fn is_command(line: &str) -> bool {
    line.trim_start().starts_with("::") || line.contains("##[")
}

/// The elements that a Markdown document opens, and its text.
fn rendered(document: &str) -> (Vec<String>, String) {
    let options = Options::ENABLE_TABLES | Options::ENABLE_STRIKETHROUGH | Options::ENABLE_MATH;
    let (mut elements, mut text) = (Vec::new(), String::new());
    for event in Parser::new_ext(document, options) {
        match event {
            Event::Text(part) => text.push_str(&part),
            Event::Code(part) => text.push_str(&format!("code({part})")),
            Event::Start(Tag::Heading { level, .. }) => elements.push(level.to_string()),
            Event::End(_) => {}
            other => elements.push(format!("{other:?}")),
        }
    }
    (elements, text)
}

#[test]
fn ordinary_text_is_unchanged() {
    let name = "leader-killed_acks=1.v2";
    for escape in [file_name, terminal, shell_word, github_property, xml, markdown] {
        assert_eq!(escape(name), name);
    }
    assert_eq!(file_name("größe 50% (x)"), "größe 50% (x)");
    assert_eq!(relative_path("groups/slow"), PathBuf::from("groups/slow"));
}

#[test]
fn long_file_names_fit_and_stay_distinct() {
    let [one, other] = ["a", "b"].map(|end| file_name(&("語/".repeat(200) + end)));
    assert!(one.len() <= 220 && one != other, "{one} {other}");
}

#[test]
fn only_styles_survive_on_a_terminal() {
    let text = "\x1b[1;31merror\x1b[0m \x1b[2J\x1b]0;title\x07\n::error::x";
    let expected = "\x1b[1;31merror\x1b[0m \\u{1b}[2J\\u{1b}]0;title\\u{7}\n\\::error::x";
    assert_eq!(terminal_styled(text), expected);
}

proptest! {
    #![proptest_config(seeded(1_000))]

    #[test]
    fn paths_stay_in_their_folder(name in hostile()) {
        let is_normal = |part: Component<'_>| matches!(part, Component::Normal(_));
        let path = relative_path(&name);
        prop_assert!(path.components().all(is_normal), "{path:?}");
        prop_assert_eq!(path.components().count(), name.split('/').count());
        let file = PathBuf::from(file_name(&name));
        prop_assert!(file.components().map(is_normal).eq([true]), "{file:?}");
    }

    #[test]
    fn file_names_can_be_decoded(name in hostile()) {
        let expected = if name.is_empty() { &[0xff] } else { name.as_bytes() };
        prop_assert_eq!(percent_decoded(&file_name(&name)), expected);
    }

    #[test]
    fn terminal_text_has_no_controls_and_no_commands(text in hostile()) {
        let line = terminal(&text);
        prop_assert!(!line.contains(char::is_control) && !is_command(&line), "{line:?}");
        prop_assert_eq!(terminal(&line), line);
        let lines = terminal_lines(&text);
        prop_assert_eq!(lines.split('\n').count(), text.split('\n').count());
        prop_assert!(!lines.replace(['\n', '\t'], "").contains(char::is_control), "{lines:?}");
        prop_assert!(!lines.lines().chain(terminal_styled(&text).lines()).any(is_command), "{lines:?}");
    }

    #[test]
    fn json_keeps_its_value(text in hostile()) {
        let line = json_line(&serde_json::to_string(&text).unwrap());
        prop_assert_eq!(&terminal(&line), &line);
        prop_assert_eq!(serde_json::from_str::<String>(&line).unwrap(), text);
    }

    #[test]
    fn workflow_commands_keep_their_fields(text in hostile()) {
        let (property, data) = (github_property(&text), github_data(&text));
        prop_assert!(!property.contains([':', ',']), "{property}");
        let expected = text.split_inclusive(['\n', '\r']).map(|line| {
            let body = line.trim_end_matches(['\n', '\r']);
            printable(body) + &line[body.len()..]
        });
        let expected: String = expected.collect();
        for escaped in [property, data] {
            prop_assert!(!escaped.contains(char::is_control), "{escaped:?}");
            prop_assert_eq!(percent_decoded(&escaped), expected.as_bytes());
        }
    }

    #[test]
    fn xml_parses_to_the_text(text in hostile()) {
        let document = format!("<a b='{0}' c=\"{0}\">.{0}</a>", xml(&text));
        let document = roxmltree::Document::parse(&document).unwrap();
        let (element, expected) = (document.root_element(), printable(&text));
        prop_assert_eq!([element.attribute("b"), element.attribute("c")], [Some(&*expected); 2]);
        prop_assert_eq!(&element.text().unwrap()[1..], expected);
    }

    #[test]
    fn markdown_renders_as_the_text(text in hostile()) {
        let expected = printable(&text).trim().to_owned();
        prop_assume!(!expected.is_empty());
        for template in ["X", "### X", "- a  \n  X", "| a | b |\n|---|---|\n| X | c |"] {
            let (elements, plain) = rendered(template);
            let found = rendered(&template.replace('X', &markdown(&text)));
            prop_assert_eq!(found, (elements, plain.replace('X', &expected)));
        }
        prop_assert_eq!(rendered(&markdown_code(&text)).1, format!("code({expected})"));
    }
}

proptest! {
    #![proptest_config(seeded(4))]

    #[cfg(unix)]
    #[test]
    fn a_shell_reads_words_back(texts in prop::collection::vec(hostile(), 250)) {
        let words: Vec<String> = texts.iter().map(|text| shell_word(text)).collect();
        prop_assert!(words.iter().all(|word| terminal(word) == *word));
        // Use a restricted shell without a search path, so that a quoting bug cannot run anything.
        let script = format!("printf '%s\\0' {}", words.join(" "));
        let mut shell = std::process::Command::new("/bin/bash");
        let output = shell.args(["-r", "-c", &script]).env("PATH", "/nonexistent").output().unwrap();
        let printed = String::from_utf8(output.stdout).unwrap();
        prop_assert_eq!(printed.split_terminator('\0').collect::<Vec<_>>(), texts);
    }
}
