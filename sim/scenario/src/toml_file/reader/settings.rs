//! Reads tables of Kafka's settings, whose values people write as numbers or as text.

use core::ops::Range;
use core::time::Duration;

use broker_core::config::{GroupConfig, Properties, Setting};
use serde::de::DeserializeOwned;
use toml::de::{DeTable, DeValue};

use super::Value;
use crate::nearest::nearest;
use crate::toml_file::error::Problem;
use crate::toml_file::interpret::{Given, Meaning, as_librdkafka, interpret, is_newer};
use crate::toml_file::kafka_keys::groups::Effect;
use crate::toml_file::kafka_keys::librdkafka::{self, CLIENT_KEY, Client};
use crate::toml_file::kafka_keys::{Accepted, Kind, unmodelled};
use crate::toml_file::keys::Type;
use crate::toml_file::remark::Remark;
use crate::toml_file::settings::{settings_sections, takes_list};
use crate::units;

/// One line of a table of settings.
struct Entry<'a> {
    name: &'a str,
    name_span: Range<usize>,
    /// The value as a properties file would have it, if it can.
    text: Option<String>,
    is_list: bool,
    span: Range<usize>,
}

impl Value<'_> {
    /// A table of Kafka settings over the defaults `base`, and those of the keys `known` that it gives a value.
    #[must_use]
    pub fn settings<T: DeserializeOwned + serde::Serialize>(
        &self,
        known: &'static [&'static str],
        base: &T,
    ) -> Option<(T, Vec<String>)> {
        let DeValue::Table(table) = self.value else {
            return self.wrong("a table", "`{ \"min.insync.replicas\" = 2 }`");
        };
        let kind = self.of_type(Type::settings).kind;
        let mut entries = entries(table);
        let client = self.client(kind, &mut entries);
        let mut given = Vec::new();
        for entry in &entries {
            self.mark(format!("{}.{}", self.path, entry.name), &entry.span);
            match self.setting(client, entry, &given) {
                Ok(setting) => given.extend(setting),
                Err(problem) => self.notes.problem(problem),
            }
        }
        let mut values = match client {
            Client::Java => given.into_iter().map(|it| (it.key.to_owned(), it.value)).collect(),
            Client::Librdkafka => {
                self.mark(Remark::Librdkafka.path(&self.path, kind.name()), &self.span);
                as_librdkafka(kind, &given)
            }
        };
        values.retain(|key, _| known.contains(&key));
        let keys = values.keys().cloned().collect();
        let mut settings = toml::Table::try_from(base).expect("settings are numbers, texts and truth values");
        settings.extend(values);
        let parsed = toml::Value::Table(settings).try_into();
        Some((parsed.expect("each value is of its setting's type"), keys))
    }

    /// A table of group configs, with their values as text, in the order of their names.
    #[must_use]
    pub fn group_configs(&self) -> Option<Properties> {
        let DeValue::Table(table) = self.value else {
            return self.wrong("a table", "`{ \"share.auto.offset.reset\" = \"earliest\" }`");
        };
        let known: Vec<&str> = GroupConfig::keys().collect();
        let mut properties = Properties::new();
        for entry in entries(table) {
            let name = entry.name;
            self.mark(format!("{}.{name}", self.path), &entry.span);
            let text = entry.text.as_deref().filter(|_| !entry.is_list);
            let problem = match text {
                _ if !known.contains(&name) => {
                    let hint = match nearest(name, known.iter().copied()) {
                        Some(near) => format!("did you mean `\"{near}\"`?"),
                        None => format!("one of {}", known.join(", ")),
                    };
                    Problem::new(entry.name_span, format!("unknown group config `{name}`")).hint(hint)
                }
                None => Problem::new(entry.span, format!("`{name}` takes a single value"))
                    .hint("write a number, a string, `true` or `false`"),
                Some(text) if name.ends_with(".ms") && in_its_unit(name, text).is_some() => {
                    invalid(&entry, "expected a whole number")
                }
                Some(text) => {
                    properties.push((name.to_owned(), text.to_owned()));
                    continue;
                }
            };
            self.notes.problem(problem);
        }
        properties.sort();
        Some(properties)
    }

    fn mark(&self, path: String, span: &Range<usize>) {
        self.notes.marks.borrow_mut().insert(path, span.clone());
    }

    /// The client that the table names, which is taken out of `entries`, or else the one whose names it uses.
    fn client(&self, kind: Kind, entries: &mut Vec<Entry<'_>>) -> Client {
        if !kind.is_client() {
            return Client::Java;
        }
        let index = entries.iter().position(|entry| entry.name == CLIENT_KEY);
        if let Some(entry) = index.map(|index| entries.remove(index)) {
            match entry.text.as_deref().and_then(Client::named) {
                Some(client) => return client,
                None => {
                    let problem = Problem::new(entry.span, format!("`{CLIENT_KEY}` cannot have this value"));
                    self.notes
                        .problem(problem.hint(format!("one of {}", Client::NAMES.join(", "))));
                }
            }
        }
        let texts = entries.iter().map(|it| (it.name, it.text.as_deref().unwrap_or("")));
        Client::of(texts)
    }

    /// The modelled setting that `entry` gives, if it is one.
    fn setting<'e>(
        &self,
        client: Client,
        entry: &Entry<'e>,
        earlier: &[Given<'_>],
    ) -> Result<Option<Given<'e>>, Problem> {
        let (section, name) = (self.of_type(Type::settings), entry.name);
        let kind = section.kind;
        let at_name = |message: String| Problem::new(entry.name_span.clone(), message);
        let remark = |remark: Remark| self.mark(remark.path(&self.path, name), &entry.span);
        if let Some((_, hint)) = section.derived.iter().find(|(derived, _)| *derived == name) {
            return Err(at_name(format!("`{name}` of a worker follows from its other keys")).hint(*hint));
        }
        let target = |name| librdkafka::definition(kind, name).map(|definition| definition.name);
        if let Some(alias) = earlier
            .iter()
            .find(|it| target(it.name).is_some_and(|it| Some(it) == target(name)))
        {
            let message = format!("`{name}` and `{}` are the same setting", alias.name);
            return Err(at_name(message).hint("remove one"));
        }
        let text = entry.text.as_deref().unwrap_or("");
        match interpret(kind, client, name, text) {
            Meaning::Unknown => Err(self.unknown(kind, entry)),
            Meaning::Foreign => {
                let hint = format!("if the client is librdkafka, add `\"{CLIENT_KEY}\" = \"librdkafka\"`");
                Err(at_name(format!("`{name}` is a setting of librdkafka, not of the Java client")).hint(hint))
            }
            _ if entry.text.is_none() => Err(invalid(entry, "it is not a single value")),
            Meaning::Sets(setting, ..) | Meaning::Invalid(setting, _) if entry.is_list && !takes_list(setting) => {
                Err(invalid(entry, "it is not a single value"))
            }
            Meaning::Invalid(_, takes) => Err(invalid(entry, &format!("expected {takes}"))),
            Meaning::Sets(&Setting { key, .. }, value, refusal) => {
                refusal.into_iter().for_each(remark);
                if is_newer(kind, key, text) {
                    remark(Remark::Newer);
                }
                self.mark(format!("{}.{key}", self.path), &entry.span);
                Ok(Some(Given { name, key, value }))
            }
            Meaning::Unmodelled(Effect::Major, reason) => {
                let hint = match unmodelled(kind, name) {
                    Some(Accepted::Only(value)) => format!("remove it, or say `{value}`: that is what a trial does"),
                    _ => "remove it: a trial behaves as if nobody had set it".to_owned(),
                };
                Err(at_name(format!("Kafka has `{name}`, Trial does not model it yet"))
                    .hint(format!("{reason}; {hint}")))
            }
            Meaning::Unmodelled(effect, _) => {
                remark(match effect {
                    Effect::None => Remark::NoEffect,
                    _ => Remark::NotModelled,
                });
                Ok(None)
            }
        }
    }

    fn unknown(&self, kind: Kind, entry: &Entry<'_>) -> Problem {
        let name = entry.name;
        let parts = self.path.split('.').filter(|part| part.parse::<usize>().is_err());
        let table = parts.collect::<Vec<_>>().join(".");
        let problem = Problem::new(
            entry.name_span.clone(),
            format!("unknown setting `{name}` in `{table}`"),
        );
        if let Some(section) = settings_sections().iter().find(|section| section.has(name)) {
            return problem.hint(format!("it is a setting of `{}`", section.place));
        }
        problem.hint(match nearest(name, kind.all_names()) {
            Some(near) => format!("did you mean `\"{near}\"`?"),
            None => "`trial explain config` lists the settings that are modelled".to_owned(),
        })
    }
}

fn entries<'a>(table: &'a DeTable<'_>) -> Vec<Entry<'a>> {
    let entries = table.iter().map(|(key, value)| Entry {
        name: key.get_ref().as_ref(),
        name_span: key.span(),
        text: text(value.get_ref()),
        is_list: value.get_ref().is_array(),
        span: value.span(),
    });
    entries.collect()
}

fn text(value: &DeValue<'_>) -> Option<String> {
    match value {
        DeValue::String(text) => Some(text.to_string()),
        DeValue::Integer(integer) => {
            let number = i128::from_str_radix(integer.as_str(), integer.radix());
            Some(number.map_or_else(|_| integer.to_string(), |number| number.to_string()))
        }
        DeValue::Float(float) => Some(float.as_str().to_owned()),
        DeValue::Boolean(value) => Some(value.to_string()),
        DeValue::Array(items) => {
            let items: Option<Vec<&str>> = items.iter().map(|item| item.get_ref().as_str()).collect();
            Some(items?.join(","))
        }
        DeValue::Datetime(_) | DeValue::Table(_) => None,
    }
}

fn invalid(entry: &Entry<'_>, why: &str) -> Problem {
    let name = entry.name;
    let hint = entry.text.as_deref().and_then(|text| in_its_unit(name, text));
    let hint = hint.unwrap_or_else(|| format!("`trial explain {name}` shows type and default"));
    Problem::new(entry.span.clone(), format!("`{name}` cannot have this value: {why}")).hint(hint)
}

/// What to write for a value with a unit: Kafka's keys name theirs.
fn in_its_unit(name: &str, text: &str) -> Option<String> {
    if !text.ends_with(char::is_alphabetic) || name.ends_with(".kbytes") {
        return None;
    }
    if name.ends_with(".ms") {
        let time = units::duration(text).ok()?;
        let whole = time.as_millis();
        let is_whole = Duration::from_millis(u64::try_from(whole).ok()?) == time;
        return is_whole.then(|| format!("it is in milliseconds: `{whole}`"));
    }
    let size = units::bytes(text).ok()?;
    Some(format!("it is in bytes: `{size}`"))
}
