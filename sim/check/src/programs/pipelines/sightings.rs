//! Finds the ids of a pipeline in every topic and store.

use std::collections::BTreeMap;

use broker_core::protocol::RecordBatch;
use broker_core::types::{NodeId, TopicId};
use codecs::CODECS;
use serde_json::Value;
use sim_events::history::At;
use sim_scenario::scenario::{Listed, Match};

use super::Pipeline;
use super::assumptions::is_retry_time;
use crate::IdSet;
use crate::programs::rows::documents;
use crate::programs::{DISTINCTIVE, Id, contents, field_id, id_with, json_of, names};

/// A topic or a table. Its entries with an unsuccessful status are a place of their own.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Place {
    pub holder: Holder,
    pub name: String,
    pub status: Option<String>,
    /// The entry says when it will be tried again.
    pub awaits_retry: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Holder {
    /// With the client that wrote the record.
    Topic(TopicId, NodeId),
    /// With its server.
    Table(NodeId),
    /// The sink of another pipeline, which a command reads.
    Sink,
}

/// For each id its places, each with the time of the send if it is a topic.
pub(super) type Sightings = BTreeMap<Id, Vec<(Place, Option<At>)>>;

struct Search<'a> {
    service: &'a Pipeline<'a>,
    distinctive: IdSet,
    found: Sightings,
}

pub(super) fn find(service: &Pipeline<'_>) -> Sightings {
    let mut search = Search {
        service,
        distinctive: IdSet::default(),
        found: Sightings::new(),
    };
    for id in service.pipeline.by_id.keys().filter(|id| id.len() >= DISTINCTIVE) {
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
            let holder = Holder::Topic(log.id.topic, send.node);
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
                let place = Place {
                    holder,
                    name: log.topic.to_owned(),
                    status: self.unsuccessful_status(&fields),
                    awaits_retry: fields.iter().any(|(name, _)| is_retry_time(name)),
                };
                self.add(ids, &place, Some(send.invoked));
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
                    let place = Place {
                        holder: Holder::Table(*server),
                        name: table.address.name.replace(['"', '`'], ""),
                        status: self.unsuccessful_status(&fields),
                        awaits_retry: fields.iter().any(|(name, _)| is_retry_time(name)),
                    };
                    self.add(ids, &place, None);
                }
            }
        }
        for (index, other) in model.pipelines.iter().enumerate() {
            let is_listed = matches!(other.spec.sink, Some(Listed::Database(_))) && !model.stores.is_empty();
            if let Some(name) = names::sink(&model.contract.pipelines, index)
                && !is_listed
            {
                let stored = other.by_id.iter().filter(|(_, records)| !records.rows.is_empty());
                let place = Place {
                    holder: Holder::Sink,
                    name,
                    status: None,
                    awaits_retry: false,
                };
                self.add(stored.map(|(id, _)| id.clone()).collect(), &place, None);
            }
        }
    }

    /// A short id may equal any number, so it counts only in a field that is named for it. Beside an `order_id`, an
    /// `id` is that of something else.
    fn named_ids(&self, fields: &[(String, Id)]) -> Vec<Id> {
        let spec = &self.service.pipeline.spec;
        let is_matched = |name: &str| {
            [&spec.matches, spec.result_match()]
                .into_iter()
                .any(|part| matches!(part, Match::Json(path) if names::words(&path.join(".")) == names::words(name)))
        };
        let is_nested = |name: &str| name.split_once('.').is_some_and(|(_, rest)| is_matched(rest));
        let named = |is_meant: &dyn Fn(&str) -> bool| fields.iter().find(|(name, _)| is_meant(name));
        let field = named(&|name| names::is_id_of(name, spec.origin()))
            .or_else(|| named(&is_matched))
            .or_else(|| named(&is_nested));
        Vec::from_iter(field.map(|(_, id)| id.clone()))
    }

    /// A record or a row that names an input in the field for that is about no other, whichever else it mentions.
    fn is_any_input(&self, named: &[Id]) -> bool {
        named.iter().any(|id| self.service.pipeline.by_id.contains_key(id))
    }

    fn unsuccessful_status(&self, fields: &[(String, Id)]) -> Option<String> {
        fields.iter().find_map(|(name, value)| {
            let value = str::from_utf8(value).ok()?;
            self.service.endings.has_status(name, value).then(|| value.to_owned())
        })
    }

    fn add(&mut self, mut ids: Vec<Id>, place: &Place, at: Option<At>) {
        ids.sort();
        ids.dedup();
        for id in ids {
            if self.service.pipeline.by_id.contains_key(&id) {
                self.found.entry(id).or_default().push((place.clone(), at));
            }
        }
    }
}

/// The values of a document by their dotted paths. A dead letter often holds its input as a string of JSON.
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
