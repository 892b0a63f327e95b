//! `kafka-consumer-groups --describe`: tables of offsets, members or states, whose columns differ between versions.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use broker_core::config::Library;
use sim_scenario::toml_file::libraries::of_client_id;

use super::description::Description;
use super::line::{Line, RECAPTURE_HINT};
use crate::message::Message;
use crate::source::Found;

/// The placeholder that the tool prints in an empty cell.
const NONE: &str = "-";

pub(super) fn is_header(line: Line<'_>) -> bool {
    let has_column = || {
        let mut words = line.text.split_whitespace();
        words.any(|word| matches!(word, "PARTITION" | "CONSUMER-ID" | "COORDINATOR"))
    };
    (line.text.starts_with("GROUP") || line.text.starts_with("TOPIC")) && has_column() || is_start_of_header(line)
}

/// Whether `line` is a header that was cut off before the columns that identify its `View`.
fn is_start_of_header(line: Line<'_>) -> bool {
    let Some(rest) = line.text.strip_prefix("GROUP") else {
        return false;
    };
    let rest = Vec::from_iter(rest.split_whitespace()).join(" ");
    let starts = ["TOPIC PARTITION", "CONSUMER-ID", "COORDINATOR (ID) ASSIGNMENT-STRATEGY"];
    starts.iter().any(|start| start.starts_with(&rest))
}

pub(super) fn read<'a>(
    lines: impl Iterator<Item = Line<'a>>,
    description: &mut Description<'a>,
    found: &mut Found,
) -> Result<(), Message> {
    let lines = Vec::from_iter(lines);
    let rebalancing = BTreeSet::from_iter(lines.iter().filter_map(|line| {
        line.text
            .strip_prefix("Warning: Consumer group '")?
            .strip_suffix("' is rebalancing.")
    }));
    let mut lines = lines.into_iter().peekable();
    while let Some(line) = lines.next_if(|line| !is_header(*line)) {
        // Four numeric cells (the partition, two offsets and the lag) identify a table row.
        let cells = line.text.split_whitespace().skip(2).take(4);
        if cells.filter(|cell| is_number_or_none(cell)).count() == 4 {
            return Err(line.message("the header of this table is missing", RECAPTURE_HINT));
        }
    }
    let mut table: Option<Table<'a>> = None;
    // A line without spaces that follows a row. If another row comes next, this line was the wrapped end of the
    // previous row.
    let mut fragment = None;
    let mut first_header = None;
    let mut has_rows = false;
    for line in lines {
        if is_header(line) {
            table = Table::new(line)?;
            fragment = None;
            match table {
                Some(_) => first_header = first_header.or(Some(line)),
                None => {
                    let why = "it is not what `kafka-consumer-groups --describe` prints in Kafka 2.8 or later";
                    found.leave_out(&line.location(), "this table", why);
                }
            }
        } else if let Some(table) = &mut table {
            match (table.row(line.text), fragment.take()) {
                (Some(_), Some(fragment)) => return Err(Line::truncated(fragment)),
                (Some(row), None) => {
                    table.add(&row, line, description)?;
                    has_rows = true;
                }
                (None, _) if table.is_partial_row(line.text) => return Err(line.truncated()),
                // A log line may interrupt a table, so more rows can follow.
                (None, _) => {
                    fragment = (!table.is_interrupted && !line.text.contains(' ')).then_some(line);
                    table.is_interrupted = true;
                }
            }
        }
    }
    if let Some(header) = first_header.filter(|_| !has_rows) {
        return Err(header.message("this table has no rows", RECAPTURE_HINT));
    }
    if let Some(table) = table {
        found.left_out.extend(table.missing_rows(description, &rebalancing));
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
    /// The member ids seen so far, by group, each with the library that its client id suggests.
    members: BTreeMap<&'a str, BTreeMap<String, Option<Library>>>,
    last_group: Option<&'a str>,
    /// The last row so far. `last_topics` maps each topic of that row's group to (partitions seen, whether any is
    /// assigned).
    last_row: Line<'a>,
    last_topics: BTreeMap<&'a str, (BTreeSet<u32>, bool)>,
    is_interrupted: bool,
}

#[derive(Default)]
struct Row<'a> {
    group: &'a str,
    partitions: Vec<(&'a str, u32)>,
    /// Only present in the offsets table.
    lag: Option<u64>,
    member: Option<String>,
    library: Option<Library>,
    member_count: u32,
    coordinator: Option<u32>,
    assignor: Option<&'a str>,
    has_epoch: bool,
    is_static: bool,
}

impl<'a> Table<'a> {
    /// Parses a table header. `None` for the table of another tool, or of an older Kafka version.
    fn new(header: Line<'a>) -> Result<Option<Table<'a>>, Message> {
        let Some(rest) = header.text.strip_prefix("GROUP").map(str::trim_start) else {
            return Ok(None);
        };
        let columns = Vec::from_iter(rest.split_whitespace());
        let (view, ends): (View, &[&str]) = match columns[..] {
            _ if is_start_of_header(header) => return Err(header.truncated()),
            // These columns belong to share groups and streams groups.
            _ if columns.contains(&"START-OFFSET") || columns.contains(&"OFFSET-LAG") => return Ok(None),
            ["TOPIC", "PARTITION", ..] => (View::Offsets, &["CLIENT-ID"]),
            ["CONSUMER-ID", ..] => (
                View::Members,
                &["#PARTITIONS", "ASSIGNMENT", "TARGET-ASSIGNMENT", "UPGRADED"],
            ),
            ["COORDINATOR", "(ID)", "ASSIGNMENT-STRATEGY", ..] => (View::State, &["#MEMBERS"]),
            _ => return Ok(None),
        };
        if !columns.last().is_some_and(|last| ends.contains(last)) {
            return Err(header.truncated());
        }
        Ok(Some(Table {
            view,
            columns,
            group_width: header.text.len() - rest.len(),
            members: BTreeMap::new(),
            last_group: None,
            last_row: header,
            last_topics: BTreeMap::new(),
            is_interrupted: false,
        }))
    }

    /// Warns if the last group's table lacks a partition. Either it is unassigned and has no offset, in which case
    /// Kafka omits it, or the file was cut off.
    fn missing_rows(&self, description: &Description<'_>, rebalancing: &BTreeSet<&str>) -> Option<Message> {
        let group = self.last_group.filter(|group| !rebalancing.contains(group))?;
        self.last_topics.iter().find_map(|(name, (partitions, is_assigned))| {
            let topic = &description.topics[name];
            let missing = (0..topic.partitions).find(|partition| !partitions.contains(partition))?;
            let text = format!(
                "nobody in {group} reads {name}/{missing}: its table has {} of the {} partitions",
                partitions.len(),
                topic.partitions
            );
            let hint =
                "restart the group if it has missed added partitions; if the file was cut, save the output again";
            (*is_assigned && !topic.replicas.is_empty()).then(|| self.last_row.message(text, hint))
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
        let host = host(owner);
        let id = owner[..host.unwrap_or(owner.len())]
            .split(|cell| *cell == NONE)
            .next()?;
        Some(Row {
            library: host.and_then(|host| of_client_id(&owner[host + 1..].join(" "))),
            partitions: Vec::from_iter(position[1].parse().ok().map(|partition| (position[0], partition))),
            // A negative lag, from a commit beyond the end of the log, counts as 0.
            lag: self
                .index("LAG")
                .map(|index| cells.get(index).and_then(|cell| cell.parse().ok()).unwrap_or(0)),
            member: (!id.is_empty()).then(|| id.join(" ")),
            ..Row::default()
        })
    }

    fn member(&self, cells: &[&'a str]) -> Option<Row<'a>> {
        // Client ids, and hence member ids, may contain spaces. The client id lies between the host and the partition
        // count.
        let host = host(cells)?;
        let count = host + cells[host..].iter().position(|cell| is_number(cell))?;
        let details = &cells[count + 1..];
        Some(Row {
            partitions: details
                .iter()
                .flat_map(|cell| cell.split(';'))
                .filter_map(assigned)
                .collect(),
            member: Some(cells[..host].join(" ")),
            library: of_client_id(&cells[host + 1..count].join(" ")),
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
        if self.last_group.replace(row.group) != Some(row.group) {
            self.last_topics.clear();
        }
        self.last_row = line;
        if let (View::Offsets, [(name, partition)]) = (self.view, &row.partitions[..]) {
            let (partitions, is_assigned) = self.last_topics.entry(name).or_default();
            partitions.insert(*partition);
            *is_assigned |= row.member.is_some();
        }
        self.is_interrupted = false;
        for &(name, partition) in &row.partitions {
            let topic = description.topic(name, line)?;
            if topic.replicas.is_empty() {
                topic.partitions = topic.partitions.max(partition.saturating_add(1));
            } else if partition >= topic.partitions {
                return Err(line.contradicts(&topic.line.location(), &format!("the partitions of `{name}`")));
            }
        }
        // Add a coordinator only if other brokers are known, since the coordinators alone would understate the
        // cluster's size.
        if let Some(id) = row.coordinator
            && !description.brokers.is_empty()
        {
            description.broker(id, line);
        }
        let members = self.members.entry(row.group).or_default();
        members.extend(row.member.clone().map(|member| (member, row.library)));
        let group = description.group(row.group, line);
        group.topics.extend(row.partitions.iter().map(|(topic, _)| topic));
        if let (Some(lag), [(topic, partition)]) = (row.lag, &row.partitions[..]) {
            let positions = group.positions.entry(*topic).or_default();
            positions.insert(*partition, (lag, row.member.clone()));
        }
        // The table of offsets may lack the members that have no partition.
        group.members = group.members.max(row.member_count).max(members.len() as u32);
        if let Some(library) = row.library {
            let count = members.values().filter(|other| **other == row.library).count() as u32;
            let max = group.libraries.entry(library).or_default();
            *max = count.max(*max);
        }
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

/// The index of the host among cells that begin with a member's id. Kafka prints it as `/address` or `name/address`, and
/// an id in Base64 may have slashes too.
fn host(cells: &[&str]) -> Option<usize> {
    let is_address = |cell: &str| {
        let address = cell.rsplit('/').next().unwrap_or_default();
        address
            .split('%')
            .next()
            .is_some_and(|address| address.parse::<IpAddr>().is_ok())
    };
    let after_id = || 1..cells.len();
    let with_address = after_id().find(|index| is_address(cells[*index]));
    with_address.or_else(|| after_id().find(|index| cells[*index].starts_with('/')))
}

/// Parses an assignment into (topic, highest partition). The format is `orders(0,1),`, or `orders:0,1` since Kafka 4.0.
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
