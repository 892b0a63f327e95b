//! An index of all keys of scenario files, for `explain` and the JSON Schema. Each key is declared next to the field
//! that it fills.

mod values;

pub use super::TOP;
use crate::toml_file::keys::Section;
pub use values::{NamedValue, VALUES};

/// Every section, with parents before their nested sections.
pub fn sections() -> Vec<&'static Section> {
    fn add(section: &'static Section, found: &mut Vec<&'static Section>) {
        // Skip a section that was already reached: `scaleUp` and `scaleDown` share one section for their policies.
        if found.iter().any(|known| known.name == section.name) {
            return;
        }
        found.push(section);
        for inner in section.keys.iter().filter_map(|key| key.takes.section()) {
            add(inner, found);
        }
    }
    let mut found = Vec::new();
    add(&TOP, &mut found);
    found
}

/// The key that names the file from which a scenario inherits.
pub const INCLUDE: &str = "include";

/// Aliases of top-level keys, as (alias, canonical name).
pub const ALIASES: &[(&str, &str)] = &[("simulated_services", "services")];

/// The keys that apply to a whole run, and so cannot be drawn per seed.
pub const OF_ALL_SEEDS: [&str; 9] = [
    "teaches",
    "compare",
    "seeds",
    "expect",
    "quirks",
    "self_test",
    "evidence",
    "wall_clock",
    "schemas",
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::toml_file::keys::{Default, Rule};

    #[test]
    fn rules_name_keys_of_their_section() {
        for section in sections() {
            for rule in section.rules {
                let names: Vec<&str> = match rule {
                    Rule::ExactlyOne(keys) | Rule::AtLeastOne(keys) => keys.to_vec(),
                    Rule::Excludes(key, others) => [&[*key], *others].concat(),
                    Rule::Belongs { key, to, .. } => vec![*key, *to],
                    Rule::Refused(keys) => {
                        assert!(keys.iter().all(|(key, ..)| section.key(key).is_none()), "{keys:?}");
                        continue;
                    }
                    Rule::Planned(keys) => {
                        let known: Vec<&str> = keys.iter().filter(|key| section.key(key).is_some()).copied().collect();
                        assert!(known.is_empty(), "{known:?} are there");
                        continue;
                    }
                };
                for name in names {
                    let key = section
                        .key(name)
                        .unwrap_or_else(|| panic!("{name} in `{}`", section.name));
                    let may_be_required = matches!(rule, Rule::Belongs { to, .. } if *to == name);
                    assert!(
                        key.default != Default::Required || may_be_required,
                        "{name} is not always given"
                    );
                }
                if let Rule::Belongs {
                    to, words, required_by, ..
                } = rule
                {
                    let known = section.key(to).and_then(|key| key.takes.words()).expect("words");
                    assert!(words.iter().all(|word| known.contains(word)), "{rule:?}");
                    assert!(required_by.iter().all(|word| words.contains(word)), "{rule:?}");
                }
            }
        }
    }
}
