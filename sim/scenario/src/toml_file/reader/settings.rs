//! Reads tables of Kafka's settings, whose values people write as numbers or as text.

use core::ops::Range;
use core::time::Duration;

use broker_core::config::{GroupConfig, Library, Properties, Setting};
use reports::units;
use serde::de::DeserializeOwned;
use toml::de::{DeTable, DeValue};

use super::Value;
use crate::nearest::nearest;
use crate::toml_file::error::Problem;
use crate::toml_file::interpret::{Meaning, interpret, is_newer};
use crate::toml_file::kafka_keys::groups::Effect;
use crate::toml_file::kafka_keys::{Accepted, Kind, librdkafka, unmodelled};
use crate::toml_file::keys::{Type, one_of};
use crate::toml_file::libraries::{self, CLIENT_KEY, Given, names, resolve, title};
use crate::toml_file::setting_note::SettingNote;
use crate::toml_file::settings::{settings_sections, takes_list};

/// An entry in a table of settings.
struct Entry<'a> {
    name: &'a str,
    name_span: Range<usize>,
    /// The value as it would appear in a properties file. `None` if it has no such form.
    text: Option<String>,
    is_list: bool,
    span: Range<usize>,
}

impl Value<'_> {
    /// Reads a table of Kafka settings on top of `base`. Also returns which of the `known` keys the table sets.
    pub fn settings<T: DeserializeOwned + serde::Serialize>(
        &self,
        known: &'static [&'static str],
        base: &T,
    ) -> Option<(T, Vec<String>)> {
        let DeValue::Table(table) = self.value else {
            return self.wrong_type("a table", "`{ \"min.insync.replicas\" = 2 }`");
        };
        let kind = self.of_type(Type::settings).kind;
        let mut entries = entries(table);
        let base = toml::Table::try_from(base).expect("settings are numbers, texts and truth values");
        let inherited = base
            .get(CLIENT_KEY)
            .and_then(toml::Value::as_str)
            .and_then(Library::named);
        let library = match inherited {
            Some(inherited) => self.take_library(&mut entries).unwrap_or(inherited),
            None => Library::Java,
        };
        let mut given = Vec::new();
        for entry in &entries {
            self.record_span(format!("{}.{}", self.path, entry.name), &entry.span);
            match self.setting(library, entry, &given) {
                Ok(setting) => given.extend(setting),
                Err(problem) => self.notes.problem(problem),
            }
        }
        given.retain(|setting| known.contains(&setting.key));
        let (settings, keys) = resolve(kind, library, base, &given);
        let texts = entries
            .iter()
            .filter_map(|entry| Some((entry.name, entry.text.as_deref()?)));
        for (name, message, hint) in libraries::refusals_of_table(library, &given, &Vec::from_iter(texts), &settings) {
            let entry = entries.iter().find(|entry| entry.name == name);
            let span = entry.expect("only what a table gives is refused").span.clone();
            self.notes.problem(Problem::new(span, message).hint(hint));
        }
        let parsed = toml::Value::Table(settings).try_into();
        Some((parsed.expect("each value is of its setting's type"), keys))
    }

    /// Reads a table of group configs as text, sorted by name.
    pub fn group_configs(&self) -> Option<Properties> {
        let DeValue::Table(table) = self.value else {
            return self.wrong_type("a table", "`{ \"share.auto.offset.reset\" = \"earliest\" }`");
        };
        let known: Vec<&str> = GroupConfig::keys().collect();
        let mut properties = Properties::new();
        for entry in entries(table) {
            let name = entry.name;
            self.record_span(format!("{}.{name}", self.path), &entry.span);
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
                Some(text) if name.ends_with(".ms") && unit_hint(name, text).is_some() => {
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

    fn record_span(&self, path: String, span: &Range<usize>) {
        self.notes.spans.borrow_mut().insert(path, span.clone());
    }

    /// The library that the table names or implies. Removes the entry that names it from `entries`.
    fn take_library(&self, entries: &mut Vec<Entry<'_>>) -> Option<Library> {
        let library = library_of(entries);
        if let Some(index) = entries.iter().position(|entry| entry.name == CLIENT_KEY) {
            let entry = entries.remove(index);
            self.record_span(format!("{}.{CLIENT_KEY}", self.path), &entry.span);
            if entry.text.as_deref().and_then(Library::named).is_none() {
                let problem = Problem::new(entry.span, format!("`{CLIENT_KEY}` cannot have this value"));
                let hint = format!("one of {}", Library::NAMES.join(", "));
                self.notes.problem(problem.hint(hint));
            }
        }
        library
    }

    /// The library of a client's table, for keys whose defaults depend on it. Errors are reported by
    /// [`Value::settings`].
    pub(crate) fn library(&self) -> Option<Library> {
        library_of(&entries(self.value.as_table()?))
    }

    /// The value that this table sets for `key`, under any of its names. Errors are reported by [`Value::settings`].
    pub(crate) fn stated(&self, kind: Kind, key: &str) -> Option<toml::Value> {
        let entries = entries(self.value.as_table()?);
        let library = library_of(&entries).unwrap_or_default();
        entries.iter().find_map(
            |entry| match interpret(kind, library, entry.name, entry.text.as_deref()?) {
                Meaning::Sets(setting, value, _) if setting.key == key => Some(value),
                _ => None,
            },
        )
    }

    /// Whether the value is the string `word`.
    pub(crate) fn is_word(&self, word: &str) -> bool {
        self.value.as_str() == Some(word)
    }

    /// Interprets `entry`. Returns `Ok(None)` if it is accepted but does not set a modelled setting.
    fn setting<'e>(
        &self,
        library: Library,
        entry: &Entry<'e>,
        earlier: &[Given<'_>],
    ) -> Result<Option<Given<'e>>, Problem> {
        let (section, name) = (self.of_type(Type::settings), entry.name);
        let kind = section.kind;
        let at_name = |message: String| Problem::new(entry.name_span.clone(), message);
        let note = |note: SettingNote| self.record_span(note.path(&self.path, name), &entry.span);
        let text = entry.text.as_deref().unwrap_or("");
        let meaning = interpret(kind, library, name, text);
        let key = match &meaning {
            Meaning::Sets(setting, ..) | Meaning::Invalid(setting, _) => setting.key,
            _ => name,
        };
        if let Some((_, hint)) = section.derived.iter().find(|(derived, _)| *derived == key) {
            return Err(at_name(format!("`{name}` of a worker follows from its other keys")).hint(*hint));
        }
        let target = |name: &str| librdkafka::definition(kind, name).map(|definition| definition.name);
        let is_alias = |other: &&Given<'_>| match library {
            Library::Librdkafka => target(other.name).is_some() && target(other.name) == target(name),
            _ => other.key == key,
        };
        if let Some(alias) = earlier.iter().find(is_alias) {
            let message = format!("`{name}` and `{}` are the same setting", alias.name);
            return Err(at_name(message).hint("remove one"));
        }
        match meaning {
            Meaning::Unknown => Err(self.unknown(kind, library, entry)),
            Meaning::OtherLibrary => Err(other_library_problem(kind, library, entry)),
            Meaning::NoEquivalent => {
                let message = format!("{} has no setting like `{name}`", title(library));
                Err(at_name(message).hint(format!(
                    "remove it; `trial explain {library}` shows what the library does"
                )))
            }
            Meaning::Sets(..) | Meaning::Invalid(..) if entry.text.is_none() => {
                Err(invalid(entry, "it is not a single value"))
            }
            Meaning::Sets(setting, ..) | Meaning::Invalid(setting, _) if entry.is_list && !takes_list(setting) => {
                Err(invalid(entry, "it is not a single value"))
            }
            Meaning::Invalid(_, takes) => Err(invalid(entry, &format!("expected {takes}"))),
            Meaning::Sets(&Setting { key, .. }, value, refusal) => {
                refusal.into_iter().for_each(note);
                if refusal == Some(SettingNote::OutOfRange) {
                    note(SettingNote::UnlikeModel);
                }
                if is_newer(kind, key, text) {
                    note(SettingNote::Newer);
                }
                self.record_span(format!("{}.{key}", self.path), &entry.span);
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
            Meaning::Unmodelled(Effect::None, _) => {
                note(SettingNote::NoEffect);
                Ok(None)
            }
            Meaning::Unmodelled(..) => {
                note(SettingNote::NotModelled);
                if !libraries::runs_java_client(library) {
                    note(SettingNote::UnlikeModel);
                }
                Ok(None)
            }
        }
    }

    fn unknown(&self, kind: Kind, library: Library, entry: &Entry<'_>) -> Problem {
        let name = entry.name;
        let parts = self.path.split('.').filter(|part| part.parse::<usize>().is_err());
        let table = parts.collect::<Vec<_>>().join(".");
        let problem = Problem::new(
            entry.name_span.clone(),
            format!("unknown setting `{name}` in `{table}`"),
        );
        if let Some(section) = settings_sections().iter().find(|section| section.has(name)) {
            return problem.hint(format!("it is a setting of `{}`", section.path));
        }
        let native_names = names::rows(kind, library).iter().filter_map(|row| row.name);
        let native_names = native_names.chain(libraries::other_options(kind, library).map(|option| option.name));
        problem.hint(match nearest(name, native_names.chain(kind.all_names())) {
            Some(near) => format!("did you mean `\"{near}\"`?"),
            None if library == Library::Java => {
                "`trial explain config` lists the settings that are modelled".to_owned()
            }
            None => format!("`trial explain {library}` lists the settings that are modelled"),
        })
    }
}

/// The library that the entries name, or else librdkafka if they use its names.
fn library_of(entries: &[Entry<'_>]) -> Option<Library> {
    let texts = entries
        .iter()
        .map(|entry| (entry.name, entry.text.as_deref().unwrap_or("")));
    let named = texts.clone().find(|(name, _)| *name == CLIENT_KEY);
    // Only librdkafka is detected. Other libraries' names, such as `compression`, could be typos in a Java table.
    let detected = || libraries::detect(texts).filter(|library| *library == Library::Librdkafka);
    named.and_then(|(_, text)| Library::named(text)).or_else(detected)
}

/// Builds the problem for a setting that only other libraries have.
fn other_library_problem(kind: Kind, library: Library, entry: &Entry<'_>) -> Problem {
    let (name, owners) = (entry.name, names::owners(kind, entry.name));
    let titles: Vec<&str> = owners.iter().map(|owner| title(*owner)).collect();
    let client = if library == Library::Java {
        "the Java client"
    } else {
        title(library)
    };
    let message = format!("`{name}` is a setting of {}, not of {client}", titles.join(" and "));
    let assignments = owners.iter().map(|owner| format!("`\"{CLIENT_KEY}\" = \"{owner}\"`"));
    let mut hint = format!("if that is the client's library, set {}", one_of(assignments.collect()));
    if library != Library::Java {
        hint += &format!("; `trial explain {library}` lists this library's names");
    }
    Problem::new(entry.name_span.clone(), message).hint(hint)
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
    let hint = entry.text.as_deref().and_then(|text| unit_hint(name, text));
    let hint = hint.unwrap_or_else(|| format!("`trial explain {name}` shows type and default"));
    Problem::new(entry.span.clone(), format!("`{name}` cannot have this value: {why}")).hint(hint)
}

/// For a value written with a unit, a hint with the plain number in the unit that Kafka's key implies.
fn unit_hint(name: &str, text: &str) -> Option<String> {
    if !text.ends_with(char::is_alphabetic) || name.ends_with(".kbytes") {
        return None;
    }
    if name.ends_with(".ms") {
        let time = units::duration(text).ok()?;
        let millis = time.as_millis();
        let is_exact = Duration::from_millis(u64::try_from(millis).ok()?) == time;
        return is_exact.then(|| format!("it is in milliseconds: `{millis}`"));
    }
    let size = units::bytes(text).ok()?;
    Some(format!("it is in bytes: `{size}`"))
}
