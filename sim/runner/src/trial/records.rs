//! A trial's records as CSV: one row for each record and each of its readers. `docs/records.md` describes the columns.

use std::collections::BTreeMap;
use std::io::{self, Write};

use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;
use reports::escape::csv_text;
use reports::record_counts::Cause;
use sim_check::delays::RecordOutcome;
use sim_check::records::{Reading, Records, SendOutcome, Sent};
use sim_events::describe;
use sim_events::history::{SimTime, Unsent};

use crate::observers::metrics::Series;

const HEADER: &str = "group,topic,record,input,key,producer,partition,offset,due,sent,acknowledged,committed,attempted,\
                      done,send,fate,cause,duplicated,reordered,repeated,out_of_order";

/// The outcome of each record of a trial.
#[derive(Clone, Debug)]
pub struct RecordTable {
    records: Records,
    unsent: Vec<Unsent>,
    names: SortedMap<NodeId, String>,
    /// The readers of each topic.
    readers: BTreeMap<String, Vec<String>>,
    /// For each reader, the later stages of its pipeline, which miss whatever it does not finish.
    later_stages: BTreeMap<String, Vec<String>>,
}

/// The cells of a row that depend on its reader.
#[derive(Clone, Copy)]
struct Part<'a> {
    group: &'a str,
    reading: Option<&'a Reading>,
    fate: &'static str,
}

impl RecordTable {
    pub(super) fn new(
        records: Records,
        unsent: &[Unsent],
        series: &Series,
        names: &SortedMap<NodeId, String>,
    ) -> RecordTable {
        let mut readers: BTreeMap<String, Vec<String>> = BTreeMap::new();
        let mut later_stages: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for name in records.readers.keys() {
            for topic in series.timed_topics(name) {
                readers.entry(topic).or_default().push(name.clone());
            }
            for stage in series.earlier_stages(name, true) {
                later_stages.entry(stage).or_default().push(name.clone());
            }
        }
        RecordTable {
            records,
            unsent: unsent.to_vec(),
            names: names.clone(),
            readers,
            later_stages,
        }
    }

    /// Writes the table as CSV, and returns the number of rows.
    pub fn write_csv(&self, out: &mut impl Write) -> io::Result<u64> {
        writeln!(out, "{HEADER}")?;
        let mut rows = 0;
        for send in &self.records.sends {
            let mut parts = Vec::new();
            for group in self.readers.get(&*send.topic.0).into_iter().flatten() {
                if let Some(reading) = self.records.readers[group].readings.get(&send.uid) {
                    self.add_parts(&mut parts, group, Some(reading), reading.record_outcome);
                }
            }
            for part in or_without_group(parts, send.record_outcome) {
                self.write_send(out, send, part)?;
                rows += 1;
            }
        }
        let mut number = 0;
        for unsent in &self.unsent {
            let mut parts = Vec::new();
            for group in self.readers.get(&unsent.topic).into_iter().flatten() {
                self.add_parts(&mut parts, group, None, RecordOutcome::NotSent);
            }
            let parts = or_without_group(parts, RecordOutcome::NotSent);
            let (topic, due, cause) = (
                csv_text(&unsent.topic),
                seconds(Some(unsent.at)),
                cause_name(unsent.cause),
            );
            for _ in 0..unsent.records {
                number -= 1;
                for Part { group, fate, .. } in &parts {
                    let group = csv_text(group);
                    writeln!(
                        out,
                        "{group},{topic},{number},,,,,,{due},,,,,,not-sent,{fate},{cause},0,0,0,0"
                    )?;
                    rows += 1;
                }
            }
        }
        Ok(rows)
    }

    fn add_parts<'a>(
        &'a self,
        parts: &mut Vec<Part<'a>>,
        group: &'a str,
        reading: Option<&'a Reading>,
        fate: RecordOutcome,
    ) {
        parts.push(Part {
            group,
            reading,
            fate: fate.name(),
        });
        if !matches!(fate, RecordOutcome::Processed | RecordOutcome::Withdrawn) {
            parts.extend(self.later_stages.get(group).into_iter().flatten().map(|group| Part {
                group,
                reading: None,
                fate: "upstream",
            }));
        }
    }

    fn write_send(&self, out: &mut impl Write, send: &Sent, Part { group, reading, fate }: Part<'_>) -> io::Result<()> {
        let mut causes = Vec::from_iter(send.cause);
        causes.extend(reading.iter().flat_map(|reading| &reading.causes));
        causes.dedup();
        // Keep only the program's name from a client name such as `shop/1 producer`.
        let producer = self.names.get(&send.sender).and_then(|name| name.split(' ').next());
        let number = |number: Option<i64>| number.map(|number| number.to_string()).unwrap_or_default();
        let flag = |is_set: bool| u8::from(is_set).to_string();
        let cells = [
            csv_text(group),
            csv_text(&send.topic.0),
            send.uid.0.to_string(),
            number(send.input.map(|uid| uid.0 as i64)),
            send.key
                .as_ref()
                .map(|key| csv_text(&describe::key(key)))
                .unwrap_or_default(),
            csv_text(producer.unwrap_or_default()),
            number(send.location.map(|(partition, _)| partition.partition.0.into())),
            number(send.location.map(|(_, offset)| offset.0)),
            seconds(Some(send.due)),
            seconds(Some(send.sent)),
            seconds(send.acknowledged),
            seconds(send.committed),
            seconds(reading.and_then(|reading| reading.attempted)),
            seconds(reading.and_then(|reading| reading.done)),
            outcome_name(send.outcome).to_owned(),
            fate.to_owned(),
            Vec::from_iter(causes.into_iter().map(cause_name)).join("+"),
            flag(send.is_duplicated),
            flag(send.is_reordered),
            flag(reading.is_some_and(|reading| reading.is_repeated)),
            flag(reading.is_some_and(|reading| reading.is_out_of_order)),
        ];
        writeln!(out, "{}", cells.join(","))
    }
}

/// Adds a row without a group if `parts` is empty, so that a record without readers still has a row.
fn or_without_group(mut parts: Vec<Part<'_>>, fate: RecordOutcome) -> Vec<Part<'_>> {
    if parts.is_empty() {
        parts.push(Part {
            group: "",
            reading: None,
            fate: fate.name(),
        });
    }
    parts
}

fn outcome_name(outcome: SendOutcome) -> &'static str {
    match outcome {
        SendOutcome::Acknowledged => "acknowledged",
        SendOutcome::Failed => "failed",
        SendOutcome::Pending => "pending",
        SendOutcome::Aborted => "aborted",
        SendOutcome::Lost => "lost",
    }
}

/// The name that a cause has in JSON.
fn cause_name(cause: Cause) -> String {
    let name = serde_json::to_value(cause).expect("a cause is a unit variant");
    name.as_str().unwrap_or_default().to_owned()
}

fn seconds(time: Option<SimTime>) -> String {
    let exact = |SimTime(nanos)| format!("{}.{:09}", nanos / 1_000_000_000, nanos % 1_000_000_000);
    time.map(exact).unwrap_or_default()
}
