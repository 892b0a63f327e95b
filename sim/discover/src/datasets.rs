//! Collects a run's datasets: the load's responses, the topics, the database tables, and the calls that stubs received.

use std::collections::BTreeSet;

use sim_check::programs::{contents, names};
use sim_events::requests::RequestOutcome;
use sim_scenario::scenario::{DatabaseKind, Request, Stub, StubKind};

use super::draft::Draft;
use super::flow::{Dataset, Kind, Row};
use super::load::{self, Load};
use super::runs::{Run, program_of};
use super::writes::{self, Writes};
use super::{fields, topics};

pub(super) fn all(draft: &Draft, run: &Run) -> Vec<Dataset> {
    let mut datasets = Vec::from_iter(draft.load.iter().map(|load| requests(load, run)));
    let mut names = draft.topics.clone();
    let mut internal = draft.topic_settings.internal.clone();
    for (_, client) in run.clients() {
        names.extend(&topics::used(client) | &client.created);
        internal.extend(topics::internal(client));
    }
    datasets.extend(names.iter().map(|name| Dataset {
        is_internal: internal.contains(name),
        ..topic(draft, run, name)
    }));
    for ((program, database), listing) in draft.hosts.databases().zip(run.listings(draft)) {
        datasets.extend(tables(run, &program.name, database.kind, &listing));
        datasets.extend(empty_tables(&program.name, &listing));
    }
    for program in &draft.hosts.programs {
        datasets.extend(program.stub.iter().map(|settings| stub(run, &program.name, settings)));
    }
    datasets
}

fn requests(load: &Load, run: &Run) -> Dataset {
    let results = &run.observation.requests;
    let senders = run.clients().filter(|(name, _)| *name == Request::HOST);
    let calls = senders.flat_map(|(_, client)| client.calls.keys());
    let controls = results.iter().filter(|result| result.name == load::CONTROL);
    Dataset {
        readers: calls.map(|call| program_of(&call.server).to_owned()).collect(),
        controls: controls
            .filter(|result| result.outcome == RequestOutcome::Accepted)
            .count(),
        ..load.dataset(results)
    }
}

fn topic(draft: &Draft, run: &Run, name: &str) -> Dataset {
    let records = run.observation.records.get(name).into_iter().flatten();
    let senders = run.observation.senders.get(name).into_iter().flatten();
    let rows = Vec::from_iter(records.zip(senders).map(|(record, (time, sender))| Row {
        fields: fields::of_record(record),
        writers: sender.iter().map(|sender| program_of(sender).to_owned()).collect(),
        time: time.0,
    }));
    let ids = draft.records.ids().into_iter().map(|path| format!("json:{path}"));
    let readers = run.programs(|client| client.reads.iter().any(|(topic, _)| topic == name));
    let is_early = |row: &Row| u128::from(row.time) < run.start().as_nanos();
    Dataset {
        name: name.to_owned(),
        // Without a load, nothing counts as preloaded, since records written during start-up may be the only inputs.
        is_preloaded: draft.load.is_some() && rows.last().is_some_and(is_early),
        rows,
        has_unready_reader: draft.pipelines.is_empty()
            && readers.iter().any(|name| !draft.consumers.contains_key(name)),
        readers,
        ids: draft.inputs.contains(name).then(|| ids.collect()),
        ..Dataset::default()
    }
}

fn tables(run: &Run, server: &str, kind: DatabaseKind, listing: &str) -> Vec<Dataset> {
    let capture = run.capture(server);
    let requests = writes::requests(&capture);
    let load_requests = writes::requests(writes::since(&capture, run.start().as_secs_f64()));
    let mut datasets = Vec::new();
    for columns in contents::locations(listing).chunk_by(|one, other| one.table == other.table) {
        let mut writes = writes::of_table(kind, &columns[0].table, &load_requests);
        let may_upsert = kind == DatabaseKind::Mongodb && !writes.updaters.is_empty();
        // Real time captures no database traffic, so there the lack of an inserter does not prove preloading.
        let is_preloaded = !capture.is_empty() && writes.inserters.is_empty() && !may_upsert;
        // A statement may have been prepared before the load began, so fall back to the whole capture.
        let earlier = writes::of_table(kind, &columns[0].table, &requests);
        if writes.inserters.is_empty() {
            writes.inserters = earlier.inserters;
        }
        if writes.updaters.is_empty() {
            (writes.updaters, writes.assigned) = (earlier.updaters, earlier.assigned);
        }
        let mut dataset = Dataset {
            is_preloaded,
            ..table(run, server, columns, &writes)
        };
        for (field, _) in dataset.rows.iter().flat_map(|row| &row.fields) {
            let is_assigned = writes.assigned.contains(&names::leaf(field).to_lowercase());
            // A write that replaces a whole document or key names no field. Assume such writes if there are several
            // inserters, or an upsert, which may be the only write.
            let is_replaced = writes.inserters.len() > 1 || may_upsert;
            let is_column = columns
                .iter()
                .any(|column| field.strip_prefix("json:") == Some(&column.column));
            if is_column && is_assigned && (is_preloaded || !writes.inserters.is_empty())
                || is_replaced && names::is_state(field)
            {
                dataset.updated.insert(field.clone());
            }
        }
        datasets.push(dataset);
    }
    datasets
}

/// The empty tables, which the list of columns omits because they have no values.
fn empty_tables(server: &str, listing: &str) -> Vec<Dataset> {
    let dataset = |table: contents::Table| Dataset {
        name: table.address.title(),
        kind: Kind::Table(server.to_owned()),
        ..Dataset::default()
    };
    let is_empty = |table: &contents::Table| table.rows.is_empty() && !table.is_cut;
    let tables = contents::tables(listing).unwrap_or_default();
    tables.into_iter().filter(is_empty).map(dataset).collect()
}

fn table(run: &Run, server: &str, columns: &[contents::DataLocation], writes: &Writes) -> Dataset {
    let first_known = |candidates: [&BTreeSet<String>; 2]| {
        let known = candidates.into_iter().find(|programs| !programs.is_empty());
        known.map_or_else(|| run.callers(server), BTreeSet::clone)
    };
    let empty = Row {
        writers: first_known([&writes.inserters, &writes.updaters]),
        ..Row::default()
    };
    let mut dataset = Dataset {
        name: columns[0].table.clone(),
        kind: Kind::Table(server.to_owned()),
        rows: vec![empty; columns[0].rows],
        updaters: first_known([&writes.updaters, &writes.inserters]),
        expires: columns[0].expires,
        columns: columns.to_vec(),
        ..Dataset::default()
    };
    for column in columns {
        let field = format!("json:{}", column.column);
        for (row, value) in &column.values {
            let cells = &mut dataset.rows[*row].fields;
            cells.push((field.clone(), value.clone().into_bytes()));
            cells.extend(fields::of_json(&format!("{field}."), value.as_bytes()));
        }
        dataset.generated.extend(column.is_generated.then_some(field));
    }
    dataset
}

fn stub(run: &Run, name: &str, settings: &Stub) -> Dataset {
    let row = |line: &str| Row {
        fields: fields::of_json("json:", line.as_bytes()),
        writers: run.callers(name),
        time: 0,
    };
    Dataset {
        name: name.to_owned(),
        kind: Kind::Stub,
        rows: run.received(name).lines().map(row).collect(),
        counts_retries: settings.kind == StubKind::Http && settings.idempotency_header.is_none(),
        ..Dataset::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_table_is_a_place() {
        let address = r#"{"dialect": "Mysql", "database": "shop", "name": "`order`", "columns": {}}"#;
        for (rows, expected) in [("", "shop.order in db"), (r#"{"id": 1}"#, "")] {
            let listing = format!(r#"[{{"address": {address}, "rows": [{rows}], "is_cut": false}}]"#);
            assert_eq!(crate::report::joined(empty_tables("db", &listing)), expected);
        }
    }
}
