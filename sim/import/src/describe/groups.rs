//! `kafka-consumer-groups --describe`: tables of offsets, members or states, whose columns differ between versions.

use std::collections::{BTreeMap, BTreeSet};

use super::description::Description;
use super::line::{COPY_AGAIN, Line};
use crate::message::Message;
use crate::source::Found;

/// What the tool prints in an empty cell.
const NONE: &str = "-";

pub(super) fn is_header(line: Line<'_>) -> bool {
    (line.text.starts_with("GROUP") || line.text.starts_with("TOPIC"))
        && line
            .text
            .split_whitespace()
            .any(|word| matches!(word, "PARTITION" | "CONSUMER-ID" | "COORDINATOR"))
}

pub(super) fn read<'a>(
    lines: impl Iterator<Item = Line<'a>>,
    description: &mut Description<'a>,
    found: &mut Found,
) -> Result<(), Message> {
    let mut lines = lines.peekable();
    while let Some(line) = lines.next_if(|line| !is_header(*line)) {
        // The partition, two offsets and the lag.
        let cells = line.text.split_whitespace().skip(2).take(4);
        if cells.filter(|cell| is_number_or_none(cell)).count() == 4 {
            return Err(line.message("the header of this table is missing", COPY_AGAIN));
        }
    }
    let mut table = None;
    for line in lines {
        if is_header(line) {
            table = Table::new(line);
            if table.is_none() {
                let why = "it is not what `kafka-consumer-groups --describe` prints in Kafka 2.8 or later";
                found.leave_out(&line.location(), "this table", why);
            }
        } else if let Some(table) = &mut table {
            match table.row(line.text) {
                Some(row) => table.add(&row, line, description)?,
                None if table.is_partial_row(line.text) => return Err(line.truncated()),
                // A log line may interrupt a table, so more rows can follow.
                None => table.is_interrupted = true,
            }
        }
    }
    Ok(())
}

#[derive(Clone, Copy)]
enum View {
    Offsets,
    Members,
    State,
}

struct Table<'a> {
    view: View,
    /// The words of the header after `GROUP`.
    columns: Vec<&'a str>,
    /// The width of the first column.
    group_width: usize,
    /// The member ids so far, by group.
    members: BTreeMap<&'a str, BTreeSet<String>>,
    last_group: Option<&'a str>,
    is_interrupted: bool,
}

#[derive(Default)]
struct Row<'a> {
    group: &'a str,
    partitions: Vec<(&'a str, u32)>,
    member: Option<String>,
    member_count: u32,
    coordinator: Option<u32>,
    assignor: Option<&'a str>,
    has_epoch: bool,
    is_static: bool,
}

impl<'a> Table<'a> {
    fn new(header: Line<'a>) -> Option<Table<'a>> {
        let rest = header.text.strip_prefix("GROUP")?.trim_start();
        let columns = Vec::from_iter(rest.split_whitespace());
        let view = match columns[..] {
            ["TOPIC", "PARTITION", ..] if columns.contains(&"CURRENT-OFFSET") => View::Offsets,
            ["CONSUMER-ID", ..] => View::Members,
            ["COORDINATOR", "(ID)", "ASSIGNMENT-STRATEGY", ..] => View::State,
            _ => return None,
        };
        Some(Table {
            view,
            columns,
            group_width: header.text.len() - rest.len(),
            members: BTreeMap::new(),
            last_group: None,
            is_interrupted: false,
        })
    }

    fn index(&self, column: &str) -> Option<usize> {
        self.columns.iter().position(|name| *name == column)
    }

    fn row(&self, text: &'a str) -> Option<Row<'a>> {
        let (group, rest) = self
            .split_aligned(text)
            .or_else(|| text.split_once(char::is_whitespace))?;
        let cells = Vec::from_iter(rest.split_whitespace());
        let row = match self.view {
            View::Offsets => self.offsets(&cells)?,
            View::Members => self.member(&cells)?,
            View::State => state(&cells)?,
        };
        Some(Row { group, ..row })
    }

    /// Splits off the group by the width of its column, since its name may have spaces.
    fn split_aligned(&self, text: &'a str) -> Option<(&'a str, &'a str)> {
        let (index, _) = text.char_indices().nth(self.group_width)?;
        let (group, rest) = text.split_at(index);
        let filled = self
            .columns
            .iter()
            .filter(|name| !name.starts_with("ASSIGNMENT"))
            .count();
        let is_aligned = group.ends_with(' ') && !rest.starts_with(' ') && rest.split_whitespace().count() >= filled;
        is_aligned.then(|| (group.trim_end(), rest))
    }

    fn offsets(&self, cells: &[&'a str]) -> Option<Row<'a>> {
        let (position, owner) = cells.split_at_checked(self.index("CONSUMER-ID").unwrap_or(self.columns.len()))?;
        let is_complete = self.index("HOST").is_none_or(|host| host < cells.len());
        if !is_complete || !position[1..].iter().all(|cell| is_number_or_none(cell)) {
            return None;
        }
        let id = owner.split(|cell| *cell == NONE || cell.starts_with('/')).next()?;
        Some(Row {
            partitions: Vec::from_iter(position[1].parse().ok().map(|partition| (position[0], partition))),
            member: (!id.is_empty()).then(|| id.join(" ")),
            ..Row::default()
        })
    }

    fn member(&self, cells: &[&'a str]) -> Option<Row<'a>> {
        // A client id, and so a member id, may have spaces. The host and the number of partitions enclose it.
        let host = cells
            .iter()
            .position(|cell| cell.starts_with('/'))
            .filter(|host| *host > 0)?;
        let count = host + cells[host..].iter().position(|cell| is_number(cell))?;
        let details = &cells[count + 1..];
        Some(Row {
            partitions: details
                .iter()
                .flat_map(|cell| cell.split(';'))
                .filter_map(assigned)
                .collect(),
            member: Some(cells[..host].join(" ")),
            has_epoch: self.index("CURRENT-EPOCH").is_some() && is_number(details.first()?),
            is_static: self.index("GROUP-INSTANCE-ID").is_some() && host > 1 && cells[host - 1] != NONE,
            ..Row::default()
        })
    }

    fn is_partial_row(&self, text: &str) -> bool {
        let words = Vec::from_iter(text.split_whitespace());
        let is_row = match self.last_group {
            Some(group) => group == words[0] || group.starts_with(text),
            None => words
                .get(2)
                .is_some_and(|word| is_number(word.trim_matches(['(', ')']))),
        };
        is_row && !self.is_interrupted
    }

    fn add(&mut self, row: &Row<'a>, line: Line<'a>, description: &mut Description<'a>) -> Result<(), Message> {
        self.last_group = Some(row.group);
        self.is_interrupted = false;
        for &(name, partition) in &row.partitions {
            let topic = description.topic(name, line)?;
            if topic.replicas.is_empty() {
                topic.partitions = topic.partitions.max(partition.saturating_add(1));
            } else if partition >= topic.partitions {
                return Err(line.contradicts(&topic.line.location(), &format!("the partitions of `{name}`")));
            }
        }
        // The coordinators alone would understate the size of the cluster.
        if let Some(id) = row.coordinator
            && !description.brokers.is_empty()
        {
            description.broker(id, line);
        }
        let members = self.members.entry(row.group).or_default();
        members.extend(row.member.clone());
        let group = description.group(row.group, line);
        group.topics.extend(row.partitions.iter().map(|(topic, _)| topic));
        // The table of offsets may lack the members that have no partition.
        group.members = group.members.max(row.member_count).max(members.len() as u32);
        group.assignor = group.assignor.or(row.assignor);
        group.has_epochs |= row.has_epoch;
        group.has_static_members |= row.is_static;
        Ok(())
    }
}

fn state<'a>(cells: &[&'a str]) -> Option<Row<'a>> {
    let [_address, coordinator, details @ .., members] = cells else {
        return None;
    };
    Some(Row {
        coordinator: coordinator.strip_prefix('(')?.strip_suffix(')')?.parse().ok(),
        member_count: members.parse().ok()?,
        // Before Kafka 4.0, the cell of a group without an assignor is blank.
        assignor: (details.len() > 1 && details[0] != NONE).then(|| details[0]),
        has_epoch: details.get(2).is_some_and(|epoch| is_number(epoch)),
        ..Row::default()
    })
}

/// The topic and its highest partition in `orders(0,1),`, or since Kafka 4.0 in `orders:0,1`.
fn assigned(text: &str) -> Option<(&str, u32)> {
    let (topic, partitions) = text.split_once(['(', ':']).filter(|(topic, _)| !topic.is_empty())?;
    let highest = partitions
        .split([',', ')'])
        .filter_map(|number| number.parse().ok())
        .max()?;
    Some((topic, highest))
}

fn is_number(cell: &str) -> bool {
    cell.parse::<i64>().is_ok()
}

fn is_number_or_none(cell: &str) -> bool {
    cell == NONE || is_number(cell)
}
