//! A scenario file as data, from which the laws make variants.

use std::collections::BTreeSet;
use std::fmt::{self, Display};

use serde_json::{Value, json};

/// A scenario file as JSON, and the seed of its trial. The methods use whole seconds for times.
#[derive(Clone)]
pub struct Scenario {
    pub(super) file: Value,
    pub(super) seed: u64,
}

impl Scenario {
    /// The scenario that the laws use for this seed.
    pub fn generate(seed: u64) -> Scenario {
        Scenario::parse(&crate::ordinary::scenario_with_incident(seed), seed)
    }

    /// Parses a generated scenario file.
    pub fn parse(text: &str, seed: u64) -> Scenario {
        let mut file: Value = toml::from_str(text).expect("the generator writes TOML");
        file.as_object_mut().expect("a file is a table").remove("seeds");
        Scenario { file, seed }
    }

    /// The kinds of fault in the scenario, such as `kill`.
    pub fn fault_kinds(&self) -> BTreeSet<String> {
        let faults = self.list("faults").iter().filter_map(Value::as_object);
        let keys = faults.flat_map(|fault| fault.keys().cloned());
        keys.filter(|key| key != "at" && key != "for").collect()
    }

    pub(super) fn list(&self, key: &str) -> &[Value] {
        self.file[key].as_array().map_or(&[], Vec::as_slice)
    }

    pub(super) fn names(&self, key: &str) -> Vec<&str> {
        self.list(key).iter().map(|table| text(&table["name"])).collect()
    }

    /// The names of workers and of plain consumers.
    pub(super) fn readers(&self) -> Vec<&str> {
        [self.names("workers"), self.names("consumers")].concat()
    }

    /// The table of the workers or plain consumers named `name`.
    pub(super) fn reader(&self, name: &str) -> &Value {
        let mut tables = self.list("workers").iter().chain(self.list("consumers"));
        tables.find(|table| table["name"] == name).expect("a reader's name")
    }

    pub(super) fn topics_of(&self, reader: &str) -> Vec<&str> {
        let table = self.reader(reader);
        match table["topics"].as_array() {
            Some(topics) => topics.iter().map(text).collect(),
            None => vec![text(&table["topic"])],
        }
    }

    pub(super) fn duration(&self) -> u64 {
        seconds(&self.file["duration"])
    }

    /// When the first fault begins.
    pub(super) fn start(&self) -> u64 {
        seconds(&self.list("faults")[0]["at"])
    }

    /// The duration of the first fault, or `None` for an operation or a restart.
    pub(super) fn length(&self) -> Option<u64> {
        self.list("faults")[0].get("for").map(seconds)
    }

    pub(super) fn with(&self, key: &str, value: Value) -> Scenario {
        let mut variant = self.clone();
        variant.file[key] = value;
        variant
    }

    pub(super) fn without(&self, key: &str) -> Scenario {
        let mut variant = self.clone();
        variant.file.as_object_mut().expect("a file is a table").remove(key);
        variant
    }

    pub(super) fn with_measures(&self, measures: Vec<Value>) -> Scenario {
        self.with("measures", measures.into())
    }

    /// A copy with `table` appended to the list `key`.
    pub(super) fn adding(&self, key: &str, table: Value) -> Scenario {
        self.with(key, [self.list(key), &[table]].concat().into())
    }

    /// A copy with `edit` applied to each table of the list `key`, or `None` if that changes nothing.
    pub(super) fn editing(&self, key: &str, edit: impl FnMut(&mut Value)) -> Option<Scenario> {
        let mut tables = self.list(key).to_vec();
        tables.iter_mut().for_each(edit);
        (tables != self.list(key)).then(|| self.with(key, tables.into()))
    }
}

impl Display for Scenario {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let inline = |value: &Value| toml::Value::try_from(value).expect("a scenario has no null");
        for (key, value) in self.file.as_object().expect("a file is a table") {
            if let Value::Array(tables) = value {
                let rows: String = tables.iter().map(|table| format!("  {},\n", inline(table))).collect();
                writeln!(f, "{key} = [\n{rows}]")?;
            } else {
                writeln!(f, "{key} = {}", inline(value))?;
            }
        }
        Ok(())
    }
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is not a string"))
}

pub(super) fn seconds(time: &Value) -> u64 {
    let number = text(time).strip_suffix('s').and_then(|number| number.parse().ok());
    number.unwrap_or_else(|| panic!("{time} is not in whole seconds"))
}

pub(super) fn time(seconds: u64) -> Value {
    json!(format!("{seconds}s"))
}
