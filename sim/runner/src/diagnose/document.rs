//! A scenario as a TOML table that can be edited, read and written.

use core::fmt::Write as _;
use core::time::Duration;

use broker_core::config::Library;
use reports::diagnosis::{Part, PartKind};
use reports::units;
use sim_scenario::faults::registry::{FAULT, NAMES};
use sim_scenario::scenario::parse::parse_sources;
use sim_scenario::scenario::write::to_toml;
use sim_scenario::scenario::{Scenario, TOP};
use sim_scenario::toml_file::error::ScenarioError;
use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::keys::{Section, Type};
use sim_scenario::toml_file::libraries::{CLIENT_KEY, name_of};
use sim_scenario::toml_file::sources::Sources;
use sim_scenario::toml_file::writer::quoted;
use toml::{Table, Value};

use super::DiagnoseError;

/// An internal key that holds the original index of a fault or rate change. It is never written to a file.
const ORIGIN: &str = "origin";
/// The lists whose items have a `rate` and a `schedule`.
const LOADS: [&str; 2] = ["producers", "requests"];

/// The keys whose values are tables of Kafka settings.
const SETTINGS: [&str; 3] = ["config", "consumer", "producer"];

/// A step from a table or a list to a value in it.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Step {
    Key(String),
    Index(usize),
}

/// The path from the root of a document to a value.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Path(Vec<Step>);

impl Path {
    pub fn top(key: &str) -> Path {
        Path::default().key_of(key)
    }

    /// This path extended by `key`.
    pub fn key_of(&self, key: &str) -> Path {
        self.then(Step::Key(key.to_owned()))
    }

    fn then(&self, step: Step) -> Path {
        Path(self.0.iter().cloned().chain([step]).collect())
    }

    /// The last key of the path. `None` if the path ends at a list item.
    pub fn key(&self) -> Option<&str> {
        match self.0.last()? {
            Step::Key(key) => Some(key),
            Step::Index(_) => None,
        }
    }

    pub fn is_below(&self, top: &str) -> bool {
        matches!(self.0.first(), Some(Step::Key(key)) if key == top)
    }

    /// How deep the path reaches into a load's `schedule`: 0 if outside, 1 for a rate change, 2 for one of its keys.
    pub fn depth_in_schedule(&self) -> usize {
        match &self.0[..] {
            [Step::Key(top), _, Step::Key(key), rest @ ..] if LOADS.contains(&top.as_str()) && key == "schedule" => {
                rest.len()
            }
            _ => 0,
        }
    }

    /// Whether the path leads to a table of Kafka settings.
    pub fn is_settings(&self) -> bool {
        self.key().is_some_and(|key| SETTINGS.contains(&key))
    }

    /// Whether the path leads to a single Kafka setting.
    pub fn is_setting(&self) -> bool {
        let table = self.0.iter().rev().nth(1);
        matches!(table, Some(Step::Key(key)) if SETTINGS.contains(&key.as_str()))
    }
}

/// A fault, setting or quirk, with its location in a document.
pub(super) struct Located {
    pub part: Part,
    pub path: Path,
    /// An identifier that is stable across edits of the document.
    pub id: String,
    /// The time at which the part first takes effect.
    pub start: Duration,
}

#[derive(Clone, PartialEq, Debug)]
pub(super) struct Document(Value);

impl Document {
    /// Converts a scenario, leaving out the keys that only concern runs and reports.
    pub fn of(scenario: &Scenario) -> Result<Document, DiagnoseError> {
        let table = to_toml(scenario).parse::<Table>();
        let mut table = table.map_err(|error| DiagnoseError::NotWritable(error.message().to_owned()))?;
        for key in ["teaches", "compare", "seeds", "failure"] {
            table.remove(key);
        }
        tag_origins(table.get_mut("faults"));
        for list in LOADS {
            for group in tables_in(table.get_mut(list)) {
                tag_origins(group.get_mut("schedule"));
            }
        }
        Ok(Document(Value::Table(table)))
    }

    pub fn read(&self, name: &str, programs: &[(String, u32)]) -> Result<Scenario, ScenarioError> {
        read(name, &self.text(), programs)
    }

    /// The document as TOML text, with keys in the order of the reference manual.
    pub fn text(&self) -> String {
        let mut text = String::new();
        write_section(&mut text, &self.0, &TOP);
        text
    }

    pub fn get(&self, path: &Path) -> Option<&Value> {
        path.0.iter().try_fold(&self.0, |value, step| match step {
            Step::Key(key) => value.get(key),
            Step::Index(index) => value.get(index),
        })
    }

    pub fn get_mut(&mut self, path: &Path) -> Option<&mut Value> {
        path.0.iter().try_fold(&mut self.0, |value, step| match step {
            Step::Key(key) => value.get_mut(key),
            Step::Index(index) => value.get_mut(index),
        })
    }

    pub fn remove(&mut self, path: &Path) {
        let Some((last, parent)) = path.0.split_last() else {
            return;
        };
        match (self.get_mut(&Path(parent.to_vec())), last) {
            (Some(Value::Table(table)), Step::Key(key)) => drop(table.remove(key)),
            (Some(Value::Array(items)), Step::Index(index)) if *index < items.len() => drop(items.remove(*index)),
            _ => {}
        }
        // Removing the key that selects the client library makes it the Java client. Drop the settings that Java lacks:
        // they would be rejected, or would select the previous library again.
        if path.key() == Some(CLIENT_KEY)
            && let Some(Value::Table(settings)) = self.get_mut(&Path(parent.to_vec()))
        {
            let is_javas = |name: &str| {
                [Kind::Producer, Kind::Consumer]
                    .into_iter()
                    .any(|kind| name_of(kind, Library::Java, name).is_some())
            };
            settings.retain(|name, _| is_javas(name));
        }
        // If a producer's transactional id is removed, remove its `transactions` table too.
        let id_names = Library::ALL
            .iter()
            .filter_map(|library| name_of(Kind::Producer, *library, "transactional.id"));
        if path.is_below("producers") && id_names.map(Some).any(|name| name == path.key()) {
            self.remove(&Path(path.0[..2].to_vec()).key_of("transactions"));
        }
    }

    /// Every value with its path, parents before their children.
    pub fn values(&self) -> Vec<(Path, &Value)> {
        fn visit<'a>(path: &Path, value: &'a Value, all: &mut Vec<(Path, &'a Value)>) {
            let entries = value.as_table().into_iter().flatten().filter(|(key, _)| *key != ORIGIN);
            let entries = entries.map(|(key, value)| (Step::Key(key.clone()), value));
            let items = value.as_array().into_iter().flatten().enumerate();
            for (step, inner) in entries.chain(items.map(|(index, item)| (Step::Index(index), item))) {
                let path = path.then(step);
                all.push((path.clone(), inner));
                visit(&path, inner, all);
            }
        }
        let mut all = Vec::new();
        visit(&Path::default(), &self.0, &mut all);
        all
    }

    /// The items of a top-level list.
    pub fn items(&self, list: &str) -> impl Iterator<Item = (Path, &Value)> {
        let (items, list) = (self.0.get(list).and_then(Value::as_array), Path::top(list));
        let items = items.into_iter().flatten().enumerate();
        items.map(move |(index, item)| (list.then(Step::Index(index)), item))
    }

    /// Removes the keys that have their default value, except those that `keep` selects.
    pub fn remove_defaults(&mut self, programs: &[(String, u32)], keep: impl Fn(&Path) -> bool) {
        let Ok(scenario) = self.read("", programs) else { return };
        let paths = self.values().into_iter().map(|(path, _)| path);
        let paths = paths.filter(|path| path.key().is_some() && !path.is_below("faults") && !keep(path));
        // Skip the entries of a `schedule`: they have no defaults, and there may be hundreds.
        let paths = paths.filter(|path| path.depth_in_schedule() == 0);
        let mut paths: Vec<Path> = paths.collect();
        // Try `wait_for_timers` last, because it matches its default only once `settle` has been removed.
        paths.sort_by_key(|path| *path != Path::top("wait_for_timers"));
        // Go in reverse, so that a table is tried after its keys, whose removal may have emptied it.
        for path in paths.iter().rev() {
            let is_filled = |value: &Value| value.as_table().is_some_and(|table| !table.is_empty());
            if self.get(path).is_some_and(is_filled) {
                continue;
            }
            let mut without = self.clone();
            without.remove(path);
            if without.read("", programs).is_ok_and(|read| read == scenario) {
                *self = without;
            }
        }
    }

    /// The document's faults, settings and quirks.
    pub fn parts(&self) -> Vec<Located> {
        let located = |kind, text, path, id, start| Located {
            part: Part { kind, text },
            path,
            id,
            start,
        };
        let faults = self.items("faults").map(|(path, fault)| {
            let id = format!("fault {:?}", fault.get(ORIGIN));
            let start = fault.get("at").and_then(duration).unwrap_or_default();
            located(PartKind::Fault, describe_fault(fault), path, id, start)
        });
        let settings = self.values().into_iter().filter(|(path, _)| path.is_setting());
        let settings = settings.map(|(path, value)| {
            let id = format!("{}: {}", self.owner(&path), path.key().unwrap_or_default());
            located(PartKind::Setting, format!("{id} = {value}"), path, id, Duration::ZERO)
        });
        let quirks = self.items("quirks").map(|(path, name)| {
            let name = name.as_str().unwrap_or_default().to_owned();
            located(PartKind::Quirk, name.clone(), path, name, Duration::ZERO)
        });
        faults.chain(self.bursts()).chain(settings).chain(quirks).collect()
    }

    /// The bursts in the input of real programs. They build backlogs, and so count as faults.
    pub fn bursts(&self) -> Vec<Located> {
        let has_programs = self.items("programs").next().is_some();
        let mut bursts = Vec::new();
        for (path, group) in LOADS.iter().flat_map(|list| self.items(list)).filter(|_| has_programs) {
            let unit = if path.is_below("requests") {
                "requests"
            } else {
                "records"
            };
            let name = group.get("name").and_then(Value::as_str).unwrap_or_default();
            let changes = group.get("schedule").and_then(Value::as_array).into_iter().flatten();
            bursts.extend(changes.enumerate().filter_map(|(index, change)| {
                let rate = number(change.get("rate")?)?;
                let at = change.get("at")?;
                let length = change.get("for")?.as_str()?;
                let text = format!("burst of {rate} {unit}/s from {name} at {} for {length}", at.as_str()?);
                (rate > number(group.get("rate")?)?).then_some(Located {
                    part: Part {
                        kind: PartKind::Fault,
                        text,
                    },
                    path: path.key_of("schedule").then(Step::Index(index)),
                    id: format!("burst {:?} from {name}", change.get(ORIGIN)),
                    start: duration(at)?,
                })
            }));
        }
        bursts
    }

    /// The name of a setting's owner, such as `cluster`, `topics.orders` or `workers.billing.consumer`.
    fn owner(&self, setting: &Path) -> String {
        let steps = &setting.0[..setting.0.len() - 1];
        let words = steps.iter().enumerate().filter_map(|(depth, step)| match step {
            Step::Key(key) => Some(key.as_str()).filter(|key| *key != "config"),
            Step::Index(_) => self.get(&Path(steps[..=depth].to_vec()))?.get("name")?.as_str(),
        });
        words.collect::<Vec<_>>().join(".")
    }
}

fn tag_origins(list: Option<&mut Value>) {
    for (index, item) in (0..).zip(tables_in(list)) {
        item.insert(ORIGIN.to_owned(), Value::Integer(index));
    }
}

fn tables_in(list: Option<&mut Value>) -> impl Iterator<Item = &mut Table> {
    list.and_then(Value::as_array_mut)
        .into_iter()
        .flatten()
        .filter_map(Value::as_table_mut)
}

pub(super) fn read(name: &str, text: &str, programs: &[(String, u32)]) -> Result<Scenario, ScenarioError> {
    parse_sources(name, Sources::one(name, text), programs).map(|parsed| parsed.scenario)
}

pub(super) fn duration(value: &Value) -> Option<Duration> {
    units::duration(value.as_str()?).ok()
}

pub(super) fn number(value: &Value) -> Option<f64> {
    value.as_float().or(value.as_integer().map(|integer| integer as f64))
}

/// Describes a fault, such as `kill broker 2 at 5s for 2s`.
fn describe_fault(fault: &Value) -> String {
    let plain = |value: &Value| match duration(value) {
        // Round the nemesis's times, which have nanosecond precision.
        Some(time) if time.as_millis() > 0 && time.subsec_nanos() % 1_000_000 != 0 => units::show_seconds(time),
        _ => value.as_str().map_or_else(|| value.to_string(), str::to_owned),
    };
    let keys = FAULT.keys.iter().map(|key| key.name);
    let (kinds, times): (Vec<_>, Vec<_>) = keys.partition(|key| NAMES.contains(key));
    let given = kinds.into_iter().chain(times);
    let words = given.filter_map(|key| Some(format!("{key} {}", plain(fault.get(key)?))));
    words.collect::<Vec<_>>().join(" ")
}

/// Writes a table's values, and then its subtables under their headers. Subtables of a list item are written inline.
fn write_section(text: &mut String, table: &Value, section: &Section) {
    let is_in_list = TOP
        .key(section.name)
        .is_some_and(|key| matches!(key.takes, Type::Tables(_)));
    let mut tables = String::new();
    for (key, value) in section.keys.iter().filter_map(|key| Some((key, table.get(key.name)?))) {
        let header = format!("{}.{}", section.name, key.name);
        let header = header.trim_start_matches('.');
        let mut body = String::new();
        match (key.takes, value) {
            (Type::Tables(inner), Value::Array(items)) if !is_in_list => {
                for item in items {
                    let _ = writeln!(tables, "\n[[{header}]]");
                    write_section(&mut tables, item, inner);
                }
            }
            (Type::Table(inner), Value::Table(_)) if !is_in_list => write_section(&mut body, value, inner),
            (Type::Settings(_) | Type::GroupConfigs, Value::Table(settings)) if !is_in_list => {
                body.extend(
                    settings
                        .iter()
                        .map(|(name, value)| format!("{} = {value}\n", quoted(name))),
                );
            }
            _ => {
                let mut value = value.clone();
                for item in tables_in(Some(&mut value)) {
                    item.remove(ORIGIN);
                }
                let _ = writeln!(text, "{} = {value}", key.name);
            }
        }
        if !body.is_empty() {
            let _ = write!(tables, "\n[{header}]\n{body}");
        }
    }
    text.push_str(&tables);
}
