//! Finds the ids in a pipeline's records, either at a configured location or by searching for known ids.

use broker_core::protocol::Record;
use sim_events::describe;
use sim_scenario::scenario::{Filter, Match, Pipeline, RowSource, origin_of_ids};
use sim_schemas::Registry;

use super::id_set::IdSet;
use super::ids::{Id, id_with};

/// The minimum length of a reliable id. A shorter id may happen to equal an amount or part of a date.
pub const MIN_RELIABLE_LEN: usize = 8;

/// The state that all pipelines share for extracting ids.
#[derive(Default)]
pub struct Matcher {
    pub registry: Registry,
    /// The input ids of each pipeline, by pipeline index. `None` if no pipeline searches for them.
    known: Vec<Option<IdSet>>,
}

impl Matcher {
    pub fn new(pipelines: &[Pipeline], registry: Registry) -> Matcher {
        let mut known = Vec::from_iter(pipelines.iter().map(|_| None));
        for (index, spec) in pipelines.iter().enumerate() {
            if spec.matches.is_search()
                || spec.result_match().is_search()
                || matches!(spec.sink, Some(RowSource::Stub(_)))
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

    /// The distinct input ids of pipeline `origin` that occur in any of `parts`.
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

/// Whether a record or a row passes `filter`. `parts` are the parts of it that `filter.by` selects.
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

/// Explains why the ids found in one record or row are unreliable, if they are.
pub fn ambiguity(ids: &[Id]) -> Option<String> {
    let short = ids.iter().find(|id| id.len() < MIN_RELIABLE_LEN)?;
    let other = ids.iter().find(|id| *id != short)?;
    Some(format!(
        "one record or row contains both {} and {}, and such a short id may be there by chance; use ids of at least \
         {MIN_RELIABLE_LEN} bytes, or name the part that has the id",
        describe::key(short),
        describe::key(other)
    ))
}
