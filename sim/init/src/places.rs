//! What a run has left in the load's responses, the topics, the databases and the stubs.

use std::collections::{BTreeMap, BTreeSet};

use sim_databases::contents;
use sim_scenario::scenario::{DatabaseKind, Request};

use super::draft::Draft;
use super::flow::{self, Flow, Kind, Place, Row};
use super::runs::{Run, program_of};
use super::{fields, names, writes};

/// The places of a run, and the flow through them.
#[derive(Default)]
pub(super) struct Survey {
    pub places: Vec<Place>,
    pub flow: Flow,
    /// The columns of each place that is a table.
    pub columns: BTreeMap<usize, Vec<contents::Place>>,
}

impl Survey {
    pub fn of(draft: &Draft, run: &Run) -> Survey {
        let mut survey = Survey::default();
        if let Some(load) = &draft.load {
            let senders = run.clients().filter(|(name, _)| *name == Request::HOST);
            let calls = senders.flat_map(|(_, client)| client.calls.keys());
            survey.places.push(Place {
                readers: calls.map(|call| program_of(&call.server).to_owned()).collect(),
                ..load.place(&run.observation.requests)
            });
        }
        survey
            .places
            .extend(run.observation.records.keys().map(|name| topic(draft, run, name)));
        for (index, (program, database)) in draft.hosts.databases().enumerate() {
            survey.add_tables(run, &program.name, database.kind, &run.sink_output(index));
        }
        let stubs = draft.hosts.programs.iter().filter(|program| program.stub.is_some());
        survey.places.extend(stubs.map(|program| stub(run, &program.name)));
        survey.flow = flow::follow(&survey.places);
        survey
    }

    fn add_tables(&mut self, run: &Run, server: &str, kind: DatabaseKind, listing: &str) {
        let capture = run.capture(server);
        let requests = writes::requests(&capture);
        for columns in contents::places(listing).chunk_by(|one, other| one.table == other.table) {
            let name = &columns[0].table;
            let writes = writes::of_table(kind, name, &requests);
            let mut candidates = [writes.inserters.clone(), writes.updaters.clone(), run.callers(server)].into_iter();
            let empty = Row {
                writers: candidates.find(|programs| !programs.is_empty()).unwrap_or_default(),
                ..Row::default()
            };
            let mut place = Place {
                name: name.clone(),
                kind: Kind::Table(server.to_owned()),
                rows: vec![empty; columns[0].rows],
                updaters: if writes.updaters.is_empty() {
                    &writes.inserters
                } else {
                    &writes.updaters
                }
                .clone(),
                is_temporary: names::is_temporary(name) || columns[0].expires,
                ..Place::default()
            };
            for column in columns {
                let field = format!("json:{}", column.column);
                for (row, value) in &column.values {
                    let cells = &mut place.rows[*row].fields;
                    cells.push((field.clone(), value.clone().into_bytes()));
                    cells.extend(fields::of_json(&format!("{field}."), value.as_bytes()));
                }
                // An upsert may also be the only write.
                if !writes.inserters.is_empty() && writes.assigned.contains(&names::leaf(&field).to_lowercase()) {
                    place.updated.insert(field.clone());
                }
                place.generated.extend(column.is_generated.then_some(field));
            }
            // A write that replaces a whole document or key names no field.
            if writes.inserters.len() > 1 || kind == DatabaseKind::Mongodb && !writes.updaters.is_empty() {
                let fields = place.rows.iter().flat_map(|row| &row.fields).map(|(field, _)| field);
                place
                    .updated
                    .extend(fields.filter(|field| names::is_state(field)).cloned());
            }
            self.columns.insert(self.places.len(), columns.to_vec());
            self.places.push(place);
        }
    }

    /// The places that the programs have written to.
    pub fn written(&self) -> impl Iterator<Item = &Place> {
        self.places
            .iter()
            .filter(|place| !place.is_fed() && !place.rows.is_empty())
    }

    /// The places that may have a row for each input, but in which no hop ends.
    pub fn untraced(&self) -> impl Iterator<Item = &Place> {
        let origins = self.places.iter().filter(|place| place.is_fed());
        let inputs = origins.map(|place| place.rows.len()).min().unwrap_or(usize::MAX);
        let ends = self.flow.hops.iter().flat_map(|hop| &hop.to).map(|end| end.place);
        let traced = BTreeSet::from_iter(ends.chain(self.flow.omitted.iter().map(|omitted| omitted.place)));
        let others = (0..self.places.len()).filter(move |index| !traced.contains(index));
        others.map(|index| &self.places[index]).filter(move |place| {
            let is_output = !place.is_fed() && !place.is_temporary && !names::is_relay(&place.name);
            is_output && !place.rows.is_empty() && place.rows.len().is_multiple_of(inputs)
        })
    }

    /// The programs that have received records or used a server, and whose work no hop shows.
    pub fn unchecked_programs(&self, run: &Run) -> BTreeSet<String> {
        let mut programs = run.programs(|client| !client.calls.is_empty() && client.early_exit != Some(None));
        programs.remove(Request::HOST);
        programs.extend(self.places.iter().flat_map(|place| &place.readers).cloned());
        for hop in &self.flow.hops {
            // In real time, the writer of a table is unknown.
            let readers = &self.places[hop.from.place].readers;
            programs = &programs
                - if hop.programs.is_empty() {
                    readers
                } else {
                    &hop.programs
                };
        }
        programs
    }
}

fn topic(draft: &Draft, run: &Run, name: &str) -> Place {
    let records = run.observation.records[name].iter().zip(&run.observation.senders[name]);
    let rows = records.map(|(record, (time, sender))| Row {
        fields: fields::of_record(record),
        writers: sender.iter().map(|sender| program_of(sender).to_owned()).collect(),
        time: time.0,
    });
    let ids = draft.records.ids().into_iter().map(|path| format!("json:{path}"));
    Place {
        name: name.to_owned(),
        rows: rows.collect(),
        readers: run.programs(|client| client.reads.iter().any(|(topic, _)| topic == name)),
        ids: draft.inputs.contains(name).then(|| ids.collect()),
        ..Place::default()
    }
}

fn stub(run: &Run, name: &str) -> Place {
    let row = |line: &str| Row {
        fields: fields::of_json("json:", line.as_bytes()),
        writers: run.callers(name),
        time: 0,
    };
    Place {
        name: name.to_owned(),
        kind: Kind::Stub,
        rows: run.received(name).lines().map(row).collect(),
        ..Place::default()
    }
}
