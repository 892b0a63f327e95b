//! `reassign.file`: a plan in the JSON of `kafka-reassign-partitions.sh`.
//!
//! The loader attaches the files that [`named_in`] lists. Each seed's scenario then inlines their content, with the
//! broker ids of the user's cluster translated to the trial's, so that saved scenarios do not depend on the files.

use core::ops::Range;
use std::collections::{BTreeMap, BTreeSet};

use reports::encoding::{NotText, decode};
use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::document::document;
use super::{Cluster, Scenario};
use crate::faults::reassign::{Plan, Reassign};
use crate::faults::{Assignment, FaultKind as _};
use crate::toml_file::error::Problem;
use crate::toml_file::sources::{Attachment, Sources};

/// The maximum size of a plan. Saved scenarios inline the plan, and their size is limited.
const MAX_PARTITIONS: usize = 10_000;

/// The usual first broker ids, besides 1. ZooKeeper generates ids from 1001.
const FIRST_IDS: [u32; 2] = [0, 1001];

const FORM: &str = r#"write {"version": 1, "partitions": [{"topic": "orders", "partition": 0, "replicas": [2, 3]}]}; of what `--generate` prints, keep only the last line"#;

/// A plan file. Other fields, such as `log_dirs`, are ignored, since a simulated broker has one log directory.
#[derive(Deserialize)]
struct File {
    version: Option<u32>,
    partitions: Vec<Entry>,
}

#[derive(Deserialize)]
struct Entry {
    topic: String,
    partition: u16,
    replicas: Vec<u32>,
}

/// A plan with the broker ids of the user's cluster.
struct PlanFile<'a> {
    path: &'a str,
    /// The span of the file's name in the scenario text.
    span: Range<usize>,
    entries: Vec<Entry>,
}

/// The plan files that any seed may use, each with the span of its name.
pub fn named_in(sources: &Sources) -> BTreeMap<String, Range<usize>> {
    document(sources).map(|document| names(&document)).unwrap_or_default()
}

fn names(document: &DeTable<'_>) -> BTreeMap<String, Range<usize>> {
    /// Collects the strings under the nested `keys`, looking through any lists and random choices between them.
    fn visit(value: &Spanned<DeValue<'_>>, keys: &[&str], names: &mut BTreeMap<String, Range<usize>>) {
        match value.get_ref() {
            DeValue::String(name) if keys.is_empty() => {
                names.insert(name.to_string(), value.span());
            }
            DeValue::Array(items) => items.iter().for_each(|item| visit(item, keys, names)),
            DeValue::Table(table) => {
                for (key, item) in table {
                    let is_next = keys.first().is_some_and(|next| key.get_ref() == next);
                    visit(item, &keys[usize::from(is_next)..], names);
                }
            }
            _ => {}
        }
    }
    let mut names = BTreeMap::new();
    if let Some(faults) = document.get("faults") {
        visit(faults, &["reassign", "file"], &mut names);
    }
    names
}

/// The attached plans of a scenario, keyed by their names in the scenario.
pub(super) struct Plans<'a>(BTreeMap<String, PlanFile<'a>>);

impl<'a> Plans<'a> {
    /// Parses the plans. `document` is the scenario before any random draw, so that all seeds interpret the ids in the
    /// same way.
    pub fn read(document: &DeTable<'_>, sources: &'a Sources) -> Result<Plans<'a>, Problem> {
        let mut plans = BTreeMap::new();
        for (name, span) in names(document) {
            let Some(Attachment { path, content }) = sources.attachment(span.start) else {
                continue;
            };
            let content = content.as_ref().map_err(|why| {
                Problem::new(span.clone(), why.clone()).hint("give a JSON file, relative to the scenario file")
            })?;
            let mut plan = PlanFile {
                path,
                span,
                entries: Vec::new(),
            };
            plan.entries = entries(content).map_err(|why| plan.problem(&why, FORM))?;
            plans.insert(name, plan);
        }
        Ok(Plans(plans))
    }

    /// Replaces each `file` with its plan, and sets `broker_ids` if they were inferred.
    pub fn insert_into(&self, scenario: &mut Scenario) -> Result<(), Problem> {
        if self.0.is_empty() {
            return Ok(());
        }
        let brokers = scenario.cluster.all_brokers();
        if scenario.cluster.broker_ids.is_empty() && scenario.cluster.node_ids.is_empty() {
            let entries = self.0.values().flat_map(|plan| &plan.entries);
            let named = entries.flat_map(|entry| entry.replicas.iter().copied()).collect();
            scenario.cluster.broker_ids = infer_ids(&named, brokers).unwrap_or_default();
        }
        let fault_context = scenario.surroundings(&[]);
        for planned in &mut scenario.faults {
            let Some(Reassign {
                plan: Plan::File(name),
                procedure,
            }) = planned.fault.of_kind()
            else {
                continue;
            };
            let Some(file) = self.0.get(name) else { continue };
            let fault = Reassign {
                plan: Plan::Explicit(file.assignments(&scenario.cluster)?),
                procedure: *procedure,
            };
            if let Some(error) = fault.problems(planned.at, &fault_context).first() {
                return Err(file.problem(&error.message, &error.hint));
            }
            planned.fault = fault.into();
        }
        Ok(())
    }
}

impl PlanFile<'_> {
    fn problem(&self, why: &str, hint: &str) -> Problem {
        Problem::new(self.span.clone(), format!("cannot use {}: {why}", self.path)).hint(hint)
    }

    fn assignments(&self, cluster: &Cluster) -> Result<Vec<Assignment>, Problem> {
        let assignment = |entry: &Entry| {
            let replicas = entry.replicas.iter().map(|id| self.broker(*id, cluster));
            Ok(Assignment {
                topic: entry.topic.clone(),
                partition: entry.partition.into(),
                replicas: replicas.collect::<Result<_, Problem>>()?,
            })
        };
        self.entries.iter().map(assignment).collect()
    }

    /// Translates a broker id in a plan to the trial's broker id.
    fn broker(&self, id: u32, cluster: &Cluster) -> Result<u32, Problem> {
        if !cluster.node_ids.is_empty() {
            return Ok(id);
        }
        let ids = &cluster.broker_ids;
        let brokers = cluster.all_brokers();
        let hint = match ids.iter().position(|other| *other == id) {
            Some(index) if index < brokers as usize => return Ok(index as u32 + 1),
            None if ids.is_empty() && (1..=brokers).contains(&id) => return Ok(id),
            Some(_) => format!("`broker_ids` lists it, but the cluster has only {brokers}; raise `spare_brokers`"),
            None if ids.is_empty() => format!(
                "the brokers are 1 to {brokers}; if yours have other ids, list them all as `broker_ids` in `[cluster]`, \
                 and count new ones in `spare_brokers`"
            ),
            None => format!("`broker_ids` is {ids:?}; append a new broker's id, and count it in `spare_brokers`"),
        };
        Err(self.problem(&format!("there is no broker {id}"), &hint))
    }
}

/// Infers all broker ids of the user's cluster from those that its plans name. `None` if the ids already count from 1,
/// or are ambiguous.
fn infer_ids(named: &BTreeSet<u32>, brokers: u32) -> Option<Vec<u32>> {
    // If the lowest id is in this range, assume that the user's ids count from 1. The range includes `brokers + 1`,
    // which is probably a new broker that the scenario forgot to declare.
    if (1..=brokers + 1).contains(named.first()?) {
        return None;
    }
    let mut usual = FIRST_IDS.into_iter().map(|first| first..first + brokers);
    match usual.find(|ids| named.iter().all(|id| ids.contains(id))) {
        Some(ids) => Some(ids.collect()),
        None => (named.len() == brokers as usize).then(|| named.iter().copied().collect()),
    }
}

fn entries(content: &[u8]) -> Result<Vec<Entry>, String> {
    let text = decode(content).map_err(|error| format!("{error}; {}", NotText::HINT))?;
    let file: File = serde_json::from_str(&text).map_err(|error| error.to_string())?;
    if let Some(version) = file.version.filter(|version| *version != 1) {
        return Err(format!("version {version} is not supported"));
    }
    if !(1..=MAX_PARTITIONS).contains(&file.partitions.len()) {
        return Err(format!(
            "it has {} partitions; a plan has 1 to {MAX_PARTITIONS}",
            file.partitions.len()
        ));
    }
    for Entry {
        topic,
        partition,
        replicas,
    } in &file.partitions
    {
        if replicas.is_empty() {
            return Err(format!("{topic}/{partition} has no replicas"));
        }
        let mut seen = BTreeSet::new();
        if let Some(id) = replicas.iter().find(|id| !seen.insert(**id)) {
            return Err(format!("broker {id} is listed twice for {topic}/{partition}"));
        }
        if let Some(id) = replicas.iter().find(|id| i32::try_from(**id).is_err()) {
            return Err(format!("{id} is too large for a broker id"));
        }
    }
    Ok(file.partitions)
}
