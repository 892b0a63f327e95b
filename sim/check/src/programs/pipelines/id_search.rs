//! Searches every topic and store for the ids of a pipeline.

use std::collections::BTreeMap;

use broker_core::protocol::RecordBatch;
use broker_core::types::{NodeId, TopicId};
use codecs::CODECS;
use serde_json::Value;
use sim_events::history::At;
use sim_scenario::scenario::{Match, RowSource};

use super::Pipeline;
use super::assumptions::is_retry_time;
use crate::IdSet;
use crate::programs::rows::documents;
use crate::programs::{Id, MIN_RELIABLE_LEN, contents, field_id, id_with, json_of, names};

/// A topic or table in which an id was found. Entries with an unsuccessful status count as a separate location.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Location {
    pub container: Container,
    pub name: String,
    pub status: Option<String>,
    /// Whether the entry has a field for the time of its next retry.
    pub awaits_retry: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Container {
    /// A topic, with the client that wrote the record.
    Topic(TopicId, NodeId),
    /// A table, with its server.
    Table(NodeId),
    /// The sink of another pipeline, which a command reads.
    Sink,
}

/// The locations of each id, with the send time for those that are topics.
pub(super) type IdLocations = BTreeMap<Id, Vec<(Location, Option<At>)>>;

struct Search<'a> {
    service: &'a Pipeline<'a>,
    distinctive: IdSet,
    found: IdLocations,
}

pub(super) fn find(service: &Pipeline<'_>) -> IdLocations {
    let mut search = Search {
        service,
        distinctive: IdSet::default(),
        found: IdLocations::new(),
    };
    for id in service.pipeline.by_id.keys().filter(|id| id.len() >= MIN_RELIABLE_LEN) {
        search.distinctive.insert(id);
    }
    search.topics();
    search.stores();
    search.found
}

impl Search<'_> {
    fn topics(&mut self) {
        let model = self.service.model;
        let spec = &self.service.pipeline.spec;
        let registry = model.registry;
        for (log, batch, send) in model.committed_batches() {
            let container = Container::Topic(log.id.topic, send.node);
            for record in batch
                .decompressed(CODECS)
                .iter()
                .flat_map(RecordBatch::records)
                .map_while(Result::ok)
            {
                let json = record
                    .value
                    .as_deref()
                    .and_then(|value| json_of(value).or_else(|| registry.decode(value)));
                let fields = fields(&json.unwrap_or_default());
                let mut ids = self.named_ids(&fields);
                let has_subject = self.is_any_input(&ids);
                if ids.is_empty() {
                    ids.extend(
                        [&spec.matches, spec.result_match()]
                            .into_iter()
                            .filter_map(|part| id_with(registry, part, &record)),
                    );
                }
                let headers = record.headers.iter().map(|header| &header.value);
                let parts = [&record.key, &record.value].into_iter().chain(headers).flatten();
                for bytes in parts.filter(|_| !has_subject) {
                    ids.extend(self.distinctive.find(bytes).into_iter().map(Id::from));
                }
                let location = Location {
                    container,
                    name: log.topic.to_owned(),
                    status: self.unsuccessful_status(&fields),
                    awaits_retry: fields.iter().any(|(name, _)| is_retry_time(name)),
                };
                self.add(ids, &location, Some(send.invoked));
            }
        }
    }

    fn stores(&mut self) {
        let model = self.service.model;
        for (server, listing) in model.stores {
            for table in listing.as_deref().ok().and_then(contents::tables).unwrap_or_default() {
                for row in &table.rows {
                    let mut fields = fields(row);
                    fields.retain(|(name, _)| {
                        table
                            .address
                            .columns
                            .get(name)
                            .is_none_or(|column| !column.is_generated)
                    });
                    let mut ids = self.named_ids(&fields);
                    if !self.is_any_input(&ids) {
                        for text in documents::texts(row) {
                            ids.extend(self.distinctive.find(&text).into_iter().map(Id::from));
                        }
                    }
                    let location = Location {
                        container: Container::Table(*server),
                        name: table.address.name.replace(['"', '`'], ""),
                        status: self.unsuccessful_status(&fields),
                        awaits_retry: fields.iter().any(|(name, _)| is_retry_time(name)),
                    };
                    self.add(ids, &location, None);
                }
            }
        }
        for (index, other) in model.pipelines.iter().enumerate() {
            let is_listed = matches!(other.spec.sink, Some(RowSource::Database(_))) && !model.stores.is_empty();
            if let Some(name) = names::sink(&model.contract.pipelines, index)
                && !is_listed
            {
                let stored = other.by_id.iter().filter(|(_, records)| !records.rows.is_empty());
                let location = Location {
                    container: Container::Sink,
                    name,
                    status: None,
                    awaits_retry: false,
                };
                self.add(stored.map(|(id, _)| id.clone()).collect(), &location, None);
            }
        }
    }

    /// The id in the field whose name best matches the pipeline. Short ids count only there, since they may equal any
    /// number. `order_id` takes precedence over a plain `id`, which then identifies something else.
    fn named_ids(&self, fields: &[(String, Id)]) -> Vec<Id> {
        let spec = &self.service.pipeline.spec;
        let is_matched = |name: &str| {
            [&spec.matches, spec.result_match()]
                .into_iter()
                .any(|part| matches!(part, Match::Json(path) if names::words(&path.join(".")) == names::words(name)))
        };
        let is_nested = |name: &str| name.split_once('.').is_some_and(|(_, rest)| is_matched(rest));
        let named = |is_match: &dyn Fn(&str) -> bool| fields.iter().find(|(name, _)| is_match(name));
        let field = named(&|name| names::is_id_of(name, spec.origin()))
            .or_else(|| named(&is_matched))
            .or_else(|| named(&is_nested));
        Vec::from_iter(field.map(|(_, id)| id.clone()))
    }

    /// Whether `named` holds the id of an input. A record or row with such an id belongs only to that input, whatever
    /// other ids it mentions.
    fn is_any_input(&self, named: &[Id]) -> bool {
        named.iter().any(|id| self.service.pipeline.by_id.contains_key(id))
    }

    fn unsuccessful_status(&self, fields: &[(String, Id)]) -> Option<String> {
        fields.iter().find_map(|(name, value)| {
            let value = str::from_utf8(value).ok()?;
            self.service.endings.has_status(name, value).then(|| value.to_owned())
        })
    }

    fn add(&mut self, mut ids: Vec<Id>, location: &Location, at: Option<At>) {
        ids.sort();
        ids.dedup();
        for id in ids {
            if self.service.pipeline.by_id.contains_key(&id) {
                self.found.entry(id).or_default().push((location.clone(), at));
            }
        }
    }
}

/// Flattens a document into values by dotted path. Also parses JSON in strings, since a dead letter often embeds its
/// input that way.
fn fields(document: &Value) -> Vec<(String, Id)> {
    let mut all = Vec::new();
    for (name, value) in document.as_object().into_iter().flatten() {
        let embedded = value.as_str().and_then(|text| serde_json::from_str(text).ok());
        let nested = fields(embedded.as_ref().unwrap_or(value));
        if nested.is_empty() {
            all.extend(field_id(value, &[]).map(|text| (name.clone(), text)));
        }
        all.extend(nested.into_iter().map(|(path, text)| (format!("{name}.{path}"), text)));
    }
    all
}
