//! Replaces the secrets in a scenario's commands by `${secret:NAME}`, and puts them back for a run.

use core::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::{env, io};

use sim_scenario::scenario::Role;
use sim_scenario::secrets::detect::{self, is_literal, is_ordinary_word};

const OPENING: &str = "${secret:";
/// The maximum total size of the values of one scenario's placeholders, in bytes.
const MAX_REVEALED: usize = 16 << 20;

/// The values of placeholders, by name.
#[derive(Clone, Default)]
pub struct Values(pub BTreeMap<String, String>);

/// The secrets in Trial's own environment, as (variable name, secret). A secret may be only part of the variable's
/// value.
pub fn inherited() -> Vec<(String, String)> {
    let mut secrets = Vec::new();
    for (name, value) in env::vars_os() {
        let name = name.to_string_lossy().into_owned();
        let value = value.to_string_lossy();
        for secret in detect::find(&Role::Variable(name.clone()), &value) {
            secrets.push((name.clone(), value[secret.range].to_owned()));
        }
    }
    secrets.sort();
    secrets
}

pub(super) fn placeholders(text: &str) -> BTreeSet<&str> {
    text.split(OPENING)
        .skip(1)
        .filter_map(|part| Some(part.split_once('}')?.0))
        .collect()
}

impl Values {
    /// Adds the secrets found in `texts`. The same texts yield the same names on every machine.
    pub fn collect(&mut self, texts: &[(Role, String)]) {
        for (role, text) in texts {
            for secret in detect::find(role, text) {
                if is_literal(&text[secret.range.clone()]) {
                    self.add(&secret.name, &text[secret.range]);
                }
            }
        }
    }

    /// Adds a value unless it already has a name. A password that a client and its server share thus gets one
    /// placeholder, and both get the same dummy value if the real one is missing.
    pub fn add(&mut self, name: &str, value: &str) {
        if self.name_of(value).is_none() {
            let mut names = [name.to_owned()]
                .into_iter()
                .chain((2..).map(|number| format!("{name}_{number}")));
            let name = names
                .find(|name| !self.0.contains_key(name))
                .expect("there are enough numbers");
            self.0.insert(name, value.to_owned());
        }
    }

    fn name_of(&self, value: &str) -> Option<&String> {
        self.0.iter().find(|(_, known)| *known == value).map(|(name, _)| name)
    }

    /// Replaces each secret with its placeholder where the text labels it as a secret, and also elsewhere unless it is
    /// an ordinary word.
    pub fn conceal(&self, role: &Role, text: &str) -> String {
        let mut ranges: Vec<_> = detect::find(role, text)
            .into_iter()
            .map(|secret| secret.range)
            .collect();
        for value in self.0.values().filter(|value| !is_ordinary_word(value)) {
            ranges.extend(text.match_indices(value).map(|(start, _)| start..start + value.len()));
        }
        ranges.sort_by_key(|range| (range.start, Reverse(range.end)));
        let mut concealed = String::new();
        let mut position = 0;
        for range in ranges {
            if range.start >= position
                && let Some(name) = self.name_of(&text[range.clone()])
            {
                concealed.extend([&text[position..range.start], OPENING, name, "}"]);
                position = range.end;
            }
        }
        concealed + &text[position..]
    }

    /// Refuses texts that [`Values::reveal`] would make too large.
    pub fn check_size(&self, texts: &[(Role, String)]) -> io::Result<()> {
        let parts = texts.iter().flat_map(|(_, text)| text.split(OPENING).skip(1));
        let values = parts.filter_map(|part| self.0.get(part.split_once('}')?.0));
        if values.map(String::len).sum::<usize>() <= MAX_REVEALED {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "the commands exceed {} MiB once `${{secret:NAME}}` is replaced\n  hint: pass large values in a file",
            MAX_REVEALED >> 20
        )))
    }

    pub fn reveal(&self, text: &str) -> String {
        let mut parts = text.split(OPENING);
        let mut revealed = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let known = part
                .split_once('}')
                .and_then(|(name, rest)| Some([self.0.get(name)?.as_str(), rest]));
            revealed.extend(known.unwrap_or([OPENING, part]));
        }
        revealed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn concealed(script: &str) -> String {
        let mut values = Values::default();
        values.collect(&[(Role::Script, script.to_owned())]);
        let concealed = values.conceal(&Role::Script, script);
        assert_eq!(values.reveal(&concealed), script);
        concealed
    }

    #[test]
    fn a_value_is_replaced_everywhere_unless_it_is_an_ordinary_word() {
        assert_eq!(
            concealed("a --pass=shop shop --pass=s3cr3t-42 -ps3cr3t-42 --pass=$PW"),
            "a --pass=${secret:PASS} shop --pass=${secret:PASS_2} -p${secret:PASS_2} --pass=$PW"
        );
    }

    proptest::proptest! {
        #[test]
        fn any_script_is_restored_exactly(script in r#"(--token|PASS|x://|[ =:@'"\\${}é;]|abcd1234){0,14}"#) {
            concealed(&script);
        }
    }
}
