//! The inputs and outputs of the scenario's pipelines, by the ids that match them.

use std::collections::{BTreeMap, BTreeSet};

use broker_core::protocol::Record;
use broker_core::types::{GroupId, Offset};
use serde_json::Value;

use crate::history::{At, Uid};
use crate::model::{Model, Partition};
use crate::scenario::{Match, Pipeline};

pub(crate) struct Pipelined {
    pub spec: Pipeline,
    /// Everything that leaders appended, whether or not it was committed.
    pub by_id: BTreeMap<Box<[u8]>, Matched>,
    /// How many inputs and outputs have no id.
    pub unmatchable: (u64, u64),
    /// How many ids have an input and no output.
    pub open: usize,
    pub last_output: At,
}

#[derive(Default)]
pub(crate) struct Matched {
    pub inputs: Vec<Traced>,
    pub outputs: Vec<Traced>,
}

/// An appended record.
#[derive(Clone, Copy)]
pub(crate) struct Traced {
    pub uid: Uid,
    /// By its index in the model.
    pub partition: usize,
    pub offset: Offset,
    pub at: At,
}

impl Traced {
    pub fn is_committed(&self, model: &Model) -> bool {
        let record = model.partitions[self.partition].ledger.at(self.offset);
        record.is_some_and(|record| record.uid == Some(self.uid))
    }
}

impl Pipelined {
    pub(super) fn new(spec: &Pipeline) -> Pipelined {
        Pipelined {
            spec: spec.clone(),
            by_id: BTreeMap::new(),
            unmatchable: (0, 0),
            open: 0,
            last_output: At::default(),
        }
    }

    pub(super) fn has(&self, topic: &str) -> bool {
        self.spec.input == topic || self.spec.outputs.iter().any(|output| output == topic)
    }

    pub(super) fn appended(&mut self, at: At, topic: &str, partition: usize, uid: Uid, record: &Record) {
        let is_input = self.spec.input == topic;
        let Some(id) = id_of(&self.spec.matches, record) else {
            return *if is_input {
                &mut self.unmatchable.0
            } else {
                &mut self.unmatchable.1
            } += 1;
        };
        let (matched, offset) = (self.by_id.entry(id).or_default(), record.offset);
        let is_open = |matched: &Matched| usize::from(matched.inputs.len() > matched.outputs.len());
        self.open -= is_open(matched);
        let traced = Traced {
            uid,
            partition,
            offset,
            at,
        };
        if is_input {
            matched.inputs.push(traced);
        } else {
            matched.outputs.push(traced);
            self.last_output = at;
        }
        self.open += is_open(matched);
    }

    pub fn input_partitions<'a>(&'a self, model: &'a Model) -> impl Iterator<Item = &'a Partition> {
        model
            .partitions_of(&self.spec.input)
            .filter(|partition| partition.deleted.is_none())
    }

    /// The group that the scenario names, or else every group of real clients that has committed in the input topic.
    pub fn groups<'a>(&self, model: &'a Model) -> BTreeSet<&'a GroupId> {
        let reads = &model.external.reads;
        let topics: BTreeSet<_> = self
            .input_partitions(model)
            .map(|partition| partition.id.topic)
            .collect();
        let committed = reads
            .committed
            .keys()
            .filter(|(_, partition)| topics.contains(&partition.topic));
        let groups = committed
            .map(|(group, _)| group)
            .filter(|group| match &self.spec.group {
                Some(name) => *group.0 == **name,
                None => reads.real_groups.contains(*group),
            });
        groups.collect()
    }
}

/// A JSON string matches the number or header with the same text.
fn id_of(matches: &Match, record: &Record) -> Option<Box<[u8]>> {
    match matches {
        Match::Key => record.key.as_deref().map(Into::into),
        Match::Header(name) => {
            let header = record.headers.iter().rfind(|header| header.key == name.as_bytes())?;
            header.value.as_deref().map(Into::into)
        }
        Match::Json(path) => {
            let value: Value = serde_json::from_slice(record.value.as_deref()?).ok()?;
            match path.iter().try_fold(&value, |value, field| value.get(field))? {
                Value::Null => None,
                Value::String(text) => Some(text.as_bytes().into()),
                other => Some(other.to_string().as_bytes().into()),
            }
        }
    }
}
