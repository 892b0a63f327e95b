//! The CSV of `trial replay --records`.

use serde::Deserialize;

/// A row of the CSV: one record, as seen by one group. Times are in seconds.
#[derive(Deserialize)]
pub(super) struct Record {
    /// Empty if no group consumes the record.
    pub group: String,
    pub topic: String,
    #[serde(rename = "record")]
    pub uid: i64,
    /// The record that this copy or output was made from.
    pub input: Option<i64>,
    pub producer: String,
    pub due: f64,
    pub sent: Option<f64>,
    pub acknowledged: Option<f64>,
    pub committed: Option<f64>,
    /// When the group's first attempt ended.
    pub attempted: Option<f64>,
    pub done: Option<f64>,
    pub send: String,
    pub fate: String,
    /// The names of the causes, joined by `+`.
    pub cause: String,
    pub duplicated: u8,
    pub reordered: u8,
    pub repeated: u8,
    pub out_of_order: u8,
}

pub(super) fn parse(csv: &[u8]) -> Vec<Record> {
    let rows = csv::Reader::from_reader(csv).into_deserialize();
    rows.map(|row| row.expect("a row of records")).collect()
}
