//! Gives the ids of a pipeline's records, by their place or by searching for those that are known.

use broker_core::protocol::Record;
use sim_events::words;
use sim_scenario::scenario::{Filter, Listed, Match, Pipeline, origin_of_ids};
use sim_schemas::Registry;

use super::id_set::IdSet;
use super::ids::{Id, id_with};

/// A shorter id may equal an amount or a part of a date.
pub const DISTINCTIVE: usize = 8;

/// What the pipelines share to read ids.
#[derive(Default)]
pub struct Matcher {
    pub registry: Registry,
    /// By pipeline, the ids of its inputs, if any pipeline searches for them.
    known: Vec<Option<IdSet>>,
}

impl Matcher {
    pub fn new(pipelines: &[Pipeline], registry: Registry) -> Matcher {
        let mut known = Vec::from_iter(pipelines.iter().map(|_| None));
        for (index, spec) in pipelines.iter().enumerate() {
            if spec.matches.is_search() || spec.result_match().is_search() || matches!(spec.sink, Some(Listed::Stub(_)))
            {
                known[origin_of_ids(pipelines, index).unwrap_or(index)] = Some(IdSet::default());
            }
        }
        Matcher { registry, known }
    }

    pub fn learn(&mut self, origin: usize, id: &[u8]) {
        if let Some(known) = &mut self.known[origin] {
            known.insert(id);
        }
    }

    /// The ids of the pipeline `origin` that are in any of `parts`, each once.
    pub fn search(&self, origin: usize, parts: &[Id]) -> Vec<Id> {
        let known = self.known[origin].iter();
        let found = known.flat_map(|known| parts.iter().flat_map(|part| known.find(part)));
        let mut ids = Vec::from_iter(found.map(Id::from));
        ids.sort();
        ids.dedup();
        ids
    }

    pub fn ids(&self, origin: usize, matches: &Match, record: &Record) -> Vec<Id> {
        let parts = self.parts(matches, record);
        if matches.is_search() {
            self.search(origin, &parts)
        } else {
            parts
        }
    }

    pub fn accepts(&self, filter: Option<&Filter>, record: &Record) -> bool {
        filter.is_none_or(|filter| accepts(filter, &self.parts(&filter.by, record)))
    }

    fn parts(&self, matches: &Match, record: &Record) -> Vec<Id> {
        let raw = match matches {
            Match::Contains(None) => {
                let headers = record.headers.iter().map(|header| &header.value);
                [&record.key, &record.value].into_iter().chain(headers).collect()
            }
            Match::Contains(Some(part)) if **part == Match::Key => vec![&record.key],
            Match::Contains(Some(part)) if **part == Match::Value => vec![&record.value],
            _ => return Vec::from_iter(id_with(&self.registry, matches.part(), record)),
        };
        raw.into_iter().flatten().map(|bytes| Id::from(&bytes[..])).collect()
    }
}

/// Whether a record or a row passes a filter, given its parts that `by` names.
pub fn accepts(filter: &Filter, parts: &[Id]) -> bool {
    if !filter.by.is_search() {
        return parts.iter().any(|part| filter.accepts(part));
    }
    let has_any = |words: &[String]| {
        let mut set = IdSet::default();
        for word in words {
            set.insert(word.as_bytes());
        }
        parts.iter().any(|part| !set.find(part).is_empty())
    };
    (filter.keep.is_empty() || has_any(&filter.keep)) && !has_any(&filter.drop)
}

/// Why the ids that were found in one record or row cannot be trusted.
pub fn ambiguity(ids: &[Id]) -> Option<String> {
    let short = ids.iter().find(|id| id.len() < DISTINCTIVE)?;
    let other = ids.iter().find(|id| *id != short)?;
    Some(format!(
        "one record or row contains both {} and {}, and such a short id may be there by chance; use ids of at least \
         {DISTINCTIVE} bytes, or name the part that has the id",
        words::key(short),
        words::key(other)
    ))
}
