//! The CSV of `trial replay --records`.

use serde::Deserialize;

/// One record, as one group saw it. Times are seconds.
#[derive(Deserialize)]
pub(super) struct Record {
    /// Empty if the record is no group's input.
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
    /// Names joined by `+`.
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
