//! The rows of a pipeline's source and sink.

use serde_json::Value;
use sim_events::history::{At, Listing, SimTime};
use sim_scenario::scenario::{Filter, Match, Pipeline, RowSource, Selection};

use crate::programs::rows::{self, documents};
use crate::programs::{Id, ListedRequest, Row, accepts, contents, field_id};

/// The parts of a row that a pipeline needs.
struct Columns<'a> {
    id: &'a Match,
    value: Option<&'a Match>,
    filter: Option<&'a Filter>,
}

/// Parses the rows of a listing that pass the pipeline's filter. An error is the rest of a sentence that starts with
/// the source or sink.
pub(crate) fn read(spec: &Pipeline, listing: &Listing) -> Result<Vec<Row>, String> {
    let output = listing.output.as_ref().map_err(|failure| {
        let mut lines = failure.lines();
        let how = lines.next().unwrap_or_default();
        lines
            .next_back()
            .map_or(how.to_owned(), |line| format!("{how} after printing `{}`", line.trim()))
    })?;
    let (listed, id, filter) = if listing.is_source {
        (&spec.source, spec.matches.part(), &spec.only_inputs)
    } else {
        (&spec.sink, spec.result_match(), &spec.only_outputs)
    };
    let columns = Columns {
        id,
        value: spec.aggregate.as_ref().map(|aggregate| &aggregate.result),
        filter: filter.as_ref(),
    };
    let mut rows = match listed {
        Some(RowSource::Requests { .. }) => return Ok(documents::lines(output).iter().map(request).collect()),
        Some(RowSource::Command(command) | RowSource::InProgram { command, .. })
            if columns.all().all(|column| *column != Match::Contains(None)) =>
        {
            return columns.of_table(&command.argv().join(" "), output);
        }
        Some(RowSource::Database(query)) if query.selection == Selection::Everything => contents::rows(output)?,
        _ => documents::lines(output),
    };
    rows.retain(|row| {
        columns
            .filter
            .is_none_or(|filter| accepts(filter, &documents::parts(row, &filter.by).unwrap_or_default()))
    });
    if matches!(listed, Some(RowSource::Stub(_))) {
        let is_unnamed = |row| {
            !matches!(id, Match::Json(_) | Match::Header(_) | Match::Contains(Some(_)))
                || documents::parts(row, id).is_none()
        };
        let may_guess = spec.output_match.is_none() && spec.aggregate.is_none();
        if *id == Match::Contains(None) || may_guess && rows.iter().all(is_unnamed) {
            return Ok(rows.iter().map(message).collect());
        }
    }
    columns.of_documents(&rows, spec.is_shared() && !listing.is_source)
}

fn request(row: &Value) -> Row {
    let at = |key: &str| At {
        step: row["step"].as_u64().unwrap_or_default(),
        time: SimTime(row[key].as_u64().unwrap_or_default()),
    };
    Row {
        parts: Vec::from_iter(field_id(&row["id"], &[])),
        request: Some(ListedRequest {
            is_accepted: row["outcome"] == "accepted",
            note: row["note"].as_str().unwrap_or_default().to_owned(),
            period: at("due")..at("ended"),
        }),
        ..Row::default()
    }
}

/// The row for an HTTP call or an email, all of whose text is searched for ids.
fn message(row: &Value) -> Row {
    Row {
        parts: documents::texts(row),
        is_searched: true,
        ..Row::default()
    }
}

impl Columns<'_> {
    fn all(&self) -> impl Iterator<Item = &Match> {
        [self.id]
            .into_iter()
            .chain(self.value)
            .chain(self.filter.map(|filter| &filter.by))
    }

    fn row(&self, parts: Vec<Id>, value: Option<Id>) -> Row {
        Row {
            parts,
            is_searched: self.id.is_search(),
            value,
            request: None,
        }
    }

    fn of_table(&self, command: &str, output: &str) -> Result<Vec<Row>, String> {
        let table = rows::read(command, output, &Vec::from_iter(self.all().map(Match::part)))?;
        let rows = table.into_iter().filter_map(|mut cells| {
            let counts = self.filter.is_none_or(|filter| accepts(filter, cells.pop().as_slice()));
            let value = self.value.and_then(|_| cells.pop());
            counts.then(|| self.row(cells, value))
        });
        Ok(rows.collect())
    }

    /// Extracts rows from JSON documents. If no row has the id field, that is an error even in a shared sink, since a
    /// misnamed field is more likely than data loss.
    fn of_documents(&self, all: &[Value], is_shared: bool) -> Result<Vec<Row>, String> {
        let lacks = |column: &Match, row: &Value| {
            let row = row.to_string();
            format!("has a row without `{column}`: `{row:.200}`; name one of its fields, as in `json:id`")
        };
        let mut rows = Vec::new();
        for row in all {
            let value = |column| {
                documents::parts(row, column)
                    .and_then(|mut parts| parts.pop())
                    .ok_or_else(|| lacks(column, row))
            };
            match documents::parts(row, self.id).or_else(|| documents::only_field(row)) {
                Some(parts) => rows.push(self.row(parts, self.value.map(value).transpose()?)),
                None if is_shared => {}
                None => return Err(lacks(self.id, row)),
            }
        }
        match all.first() {
            Some(row) if rows.is_empty() => Err(lacks(self.id, row)),
            _ => Ok(rows),
        }
    }
}
