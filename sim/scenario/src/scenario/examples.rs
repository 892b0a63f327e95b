//! Examples for `trial explain`. They are extracted from a scenario file that uses every key, and that the tests parse.

use std::fmt::Write as _;
use std::sync::LazyLock;

use crate::faults::registry::{RANDOM_FAULTS, REGISTRY};

/// A scenario file that has every key.
pub static FULL: LazyLock<String> = LazyLock::new(|| {
    let weights = (1..)
        .zip(RANDOM_FAULTS)
        .map(|(weight, drawn)| format!("{} = {weight}", drawn.weight.name));
    let weights = weights.collect::<Vec<_>>().join(", ");
    let mut file = include_str!("full.toml").replace("weights = {}", &format!("weights = {{ {weights} }}"));
    let examples = REGISTRY.iter().flat_map(|entry| {
        let named = |example| (entry.key.name, example);
        entry.examples.iter().map(named)
    });
    for (second, (name, example)) in (20..).zip(examples) {
        let fault = format!("\n[[faults]]\nat = \"{second}s\"\nfor = \"10s\"\n{name} = {example}");
        writeln!(file, "{fault}").expect("a string takes all that is written");
    }
    file + TIMING_EXAMPLES
});

/// Example faults that use a trigger, repetition and `recoverable`.
const TIMING_EXAMPLES: &str = "
[[faults]]
at = \"60s\"
when = \"elections(orders/0) >= 1\"
delay = \"2s\"
for = \"5s\"
pause = \"broker 2\"

[[faults]]
at = \"62s\"
every = \"5s\"
times = 3
restart = \"broker 3\"

[[faults]]
at = \"63s\"
recoverable = true
wipe = \"broker 2\"
";

/// The example line for `key` in the table `section`, or all of its lines if it is a list. The top level is the section
/// `""`, and `producers.keys` is the inline table under a producer's `keys`.
pub fn of(section: &str, key: &str) -> Option<String> {
    let path = format!("{section}.{key}");
    let headers = [format!("[{}]", path.trim_start_matches('.')), format!("[[{key}]]")];
    let mut headers = headers
        .into_iter()
        .filter(|_| section.is_empty() || section == "cluster");
    if let Some(header) = headers.find(|header| FULL.lines().any(|line| line == header)) {
        return Some(header);
    }
    let for_key = |line: &str| {
        line.strip_prefix(key)
            .is_some_and(|rest| rest.trim_start().starts_with('='))
    };
    if let Some(line) = find(section, for_key) {
        return Some(line);
    }
    let (table, inline) = section
        .rsplit_once('.')
        .or((!section.is_empty()).then_some(("", section)))?;
    let has = |line: &str| line.contains(&format!("{key} = "));
    let behind = |line: &str| line.starts_with(inline) && has(line);
    let found = find(table, behind).or_else(|| find(table, |line| line.starts_with('{') && has(line)));
    // A table nested in an inline table is on the same line as the outer one.
    found.or_else(|| of(table, inline).filter(|line| has(line)))
}

/// An example of the table `section`: its header and keys, or its line if it is inline, or a complete fault if it
/// belongs to one. For the top level, `""`, this is a small scenario file.
pub fn table(section: &str) -> Option<String> {
    if section.is_empty() {
        return Some(SMALL.to_owned());
    }
    if let Some((parent, inline)) = section.rsplit_once('.')
        && let Some(line) = of(parent, inline).filter(|line| !line.starts_with('['))
    {
        return match parent {
            "faults" => fault(inline),
            _ => Some(line),
        };
    }
    let headers = [format!("[{section}]"), format!("[[{section}]]")];
    let block = blocks().find(|block| headers.iter().any(|header| block.lines().next() == Some(header)));
    block.or_else(|| of("", section))
}

/// The first complete `[[faults]]` table of this kind.
pub fn fault(kind: &str) -> Option<String> {
    let for_key = format!("{kind} = ");
    blocks().find(|block| block.starts_with("[[faults]]") && block.lines().any(|line| line.starts_with(&for_key)))
}

/// The tables of the full file, each with its header.
fn blocks() -> impl Iterator<Item = String> {
    let blocks = FULL.split("\n\n").map(str::trim).filter(|block| block.starts_with('['));
    blocks.map(|block| {
        let lines = block.lines().filter(|line| !line.starts_with('#'));
        lines.collect::<Vec<_>>().join("\n")
    })
}

/// A small scenario file.
const SMALL: &str = "\
teaches = \"With acks=all a killed leader takes no acknowledged write with it.\"
duration = \"30s\"
seeds = \"0..10\"

[[topics]]
name = \"orders\"
config = { \"min.insync.replicas\" = 2 }

[[producers]]
name = \"checkout\"
topic = \"orders\"
rate = 50

[[workers]]
name = \"billing\"
topics = [\"orders\"]

[[faults]]
at = \"10s\"
for = \"5s\"
kill = \"leader of orders/0\"";

/// The first line in the table `section` that satisfies `predicate`, with the rest of any list that begins there.
fn find(section: &str, predicate: impl Fn(&str) -> bool) -> Option<String> {
    let mut table = "";
    // A key that conflicts with another is commented out in the file.
    let mut lines = FULL.lines().map(|line| line.trim().trim_start_matches("# "));
    while let Some(line) = lines.next() {
        if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            table = name.trim_matches(['[', ']']);
        } else if table == section && predicate(line) {
            let mut text = line.trim_end_matches(',').to_owned();
            if line.ends_with('[') {
                for line in lines.by_ref() {
                    text += line;
                    if line == "]" {
                        break;
                    }
                    text.push(' ');
                }
            }
            return Some(text);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::keys::sections;

    #[test]
    fn every_key_has_an_example() {
        let keys = sections()
            .into_iter()
            .flat_map(|section| section.keys.iter().map(|key| (section.name, key.name)));
        let missing: Vec<String> = keys
            .filter(|(section, key)| of(section, key).is_none())
            .map(|(section, key)| format!("{section}.{key}"))
            .collect();
        assert!(missing.is_empty(), "{}", missing.join(", "));
        assert_eq!(of("cluster", "brokers").as_deref(), Some("brokers = 4"));
        assert!(of("producers.keys", "salted").is_some_and(|line| line.starts_with("keys = { distribution = ")));
        assert!(
            of("consumers", "schedule").is_some_and(|list| list.starts_with("schedule = [") && list.ends_with(']'))
        );
    }
}
