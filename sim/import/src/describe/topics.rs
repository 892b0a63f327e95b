//! `kafka-topics --describe`: a heading for each topic, and a line for each of its partitions.

use std::collections::{BTreeMap, BTreeSet};

use super::description::{Description, Partition};
use super::line::{Line, RECAPTURE_HINT};
use crate::message::Message;

pub(super) fn is_output(line: Line<'_>) -> bool {
    let has = |label| field(line, label).is_some();
    line.text.starts_with("Topic:") && (has("PartitionCount:") || has("TopicId:") || has("Leader:"))
}

pub(super) fn read<'a>(
    lines: impl Iterator<Item = Line<'a>>,
    description: &mut Description<'a>,
) -> Result<(), Message> {
    let mut open: Option<Listing<'a>> = None;
    let mut follows_partition = false;
    for line in lines {
        let is_partition = field(line, "Partition:").is_some() && field(line, "Leader:").is_some();
        if field(line, "PartitionCount:").is_some() {
            if let Some(listing) = open.take() {
                listing.close(description)?;
            }
            open = Some(Listing::open(line, description)?);
        } else if is_partition {
            let name = field(line, "Topic:");
            let Some(listing) = open
                .as_mut()
                .filter(|listing| name.is_none_or(|name| name == listing.name))
            else {
                let hint = "give the output of `kafka-topics --describe` without a filter such as \
                            `--under-replicated-partitions`";
                return Err(line.message("this partition does not follow its topic's heading", hint));
            };
            listing.add(line, description)?;
        } else {
            // Reject a heading that was wrapped, since the settings on its second line would be lost.
            let follows_heading = open.as_ref().is_some_and(|listing| listing.replicas.is_empty());
            let is_rest = !line.text.contains(' ') || line.text.contains("Configs:");
            if line.text.starts_with("Topic:")
                || follows_heading && is_rest
                || follows_partition && has_only_cells(line)
            {
                return Err(line.truncated());
            }
        }
        follows_partition = is_partition;
    }
    open.map_or(Ok(()), |listing| listing.close(description))
}

/// Whether a line has only labels and broker ids, like the continuation of a wrapped partition line.
fn has_only_cells(line: Line<'_>) -> bool {
    let is_ids = |word: &str| word.chars().all(|letter| letter.is_ascii_digit() || letter == ',');
    let is_label = |word: &str| {
        word.strip_suffix(':')
            .is_some_and(|name| name.chars().all(char::is_alphabetic))
    };
    let mut words = line.text.split_whitespace();
    words.all(|word| is_ids(word) || is_label(word) || matches!(word, "Adding" | "Removing" | "N/A"))
}

/// A topic whose partitions are being read.
struct Listing<'a> {
    heading: Line<'a>,
    name: &'a str,
    partitions: u32,
    replication_factor: u32,
    replicas: BTreeMap<u32, Vec<u32>>,
    state: BTreeMap<u32, Partition<'a>>,
}

impl<'a> Listing<'a> {
    fn open(heading: Line<'a>, description: &mut Description<'a>) -> Result<Listing<'a>, Message> {
        let name = required(heading, "Topic:")?;
        let config = &mut description.topic(name, heading)?.config;
        if let Some(list) = field(heading, "Configs:") {
            config.set_all(list, heading)?;
            config.is_complete = true;
            description.lacks_min_isr |= !list.contains("min.insync.replicas=");
        }
        Ok(Listing {
            heading,
            name,
            partitions: heading.number("`PartitionCount`", required(heading, "PartitionCount:")?)?,
            replication_factor: heading.number("`ReplicationFactor`", required(heading, "ReplicationFactor:")?)?,
            replicas: BTreeMap::new(),
            state: BTreeMap::new(),
        })
    }

    fn add(&mut self, line: Line<'a>, description: &mut Description<'a>) -> Result<(), Message> {
        let partition = line.number("`Partition`", required(line, "Partition:")?)?;
        let isr = ids(line, required(line, "Isr:")?)?;
        let mut replicas = ids(line, required(line, "Replicas:")?)?;
        let leader = match required(line, "Leader:")? {
            "none" | "-1" => None,
            id => Some(line.number("`Leader`", id)?),
        };
        // Reject a line that lacks the `Elr:` column of earlier lines. If it was cut off inside its ISR, the partition
        // would look degraded.
        let has_elr = |line: Line<'_>| line.text.contains("Elr:");
        if !has_elr(line) && self.state.values().next().is_some_and(|first| has_elr(first.line)) {
            return Err(line.truncated());
        }
        let distinct = BTreeSet::from_iter(&replicas);
        if distinct.len() < replicas.len() {
            return Err(line.message("a broker is listed twice among the replicas", RECAPTURE_HINT));
        }
        if let Some(id) = isr.iter().chain(&leader).find(|id| !distinct.contains(id)) {
            return Err(line.message(
                format!("broker {id} leads or is in sync, but has no replica"),
                RECAPTURE_HINT,
            ));
        }
        if partition >= self.partitions {
            return Err(line.contradicts(&self.heading.location(), "the number of partitions"));
        }
        for id in &replicas {
            description.broker(*id, line);
        }
        if let Some(list) = field(line, "Elr:").filter(|list| *list != "N/A") {
            description.has_elr_column = true;
            description.shows_elr |= !list.is_empty();
        }

        let listed = |label| ids(line, field(line, label).unwrap_or_default());
        let (adding, leaving) = (listed("Adding Replicas:")?, listed("Removing Replicas:")?);
        let observers = listed("Observers:")?;
        let is_moving = !adding.is_empty() || !leaving.is_empty();
        // The tool takes the replication factor from the first partition. The others may differ.
        let is_miscounted = partition == 0 && !is_moving && replicas.len() != self.replication_factor as usize;
        let is_expected = |id: &u32| isr.contains(id) || !adding.contains(id) && !observers.contains(id);
        let state = Partition {
            line,
            replicas: replicas.iter().copied().filter(is_expected).collect(),
            observers: observers.iter().copied().filter(|id| !isr.contains(id)).collect(),
            isr,
            is_offline: leader.is_none(),
            is_moving,
        };
        replicas.retain(|id| !leaving.contains(id) && !observers.contains(id));
        if replicas.is_empty() || state.replicas.is_empty() || is_miscounted {
            return Err(line.contradicts(&self.heading.location(), "the number of replicas"));
        }
        self.state.insert(partition, state);
        if self.replicas.insert(partition, replicas).is_some() {
            return Err(line.message(format!("partition {partition} is listed twice"), RECAPTURE_HINT));
        }
        Ok(())
    }

    fn close(self, description: &mut Description<'a>) -> Result<(), Message> {
        let Listing {
            heading,
            name,
            partitions,
            ..
        } = self;
        let replicas = Vec::from_iter(self.replicas.into_values());
        if replicas.len() < partitions.max(1) as usize {
            let text = format!(
                "the output has only {} of the {partitions} partitions of `{name}`",
                replicas.len()
            );
            return Err(heading.message(text, RECAPTURE_HINT));
        }
        let topic = description.topic(name, heading)?;
        if !topic.replicas.is_empty() && topic.replicas != replicas {
            return Err(heading.contradicts(&topic.line.location(), &format!("the partitions of `{name}`")));
        }
        topic.partitions = partitions;
        topic.replicas = replicas;
        // If two outputs describe the topic, keep the state that shows a degraded partition.
        if !topic.state.iter().any(Partition::is_degraded) {
            topic.state = self.state.into_values().collect();
        }
        Ok(())
    }
}

/// The text from a label to the next one. Tabs may have become spaces, and vendors add labels of their own.
fn field<'a>(line: Line<'a>, label: &str) -> Option<&'a str> {
    let (_, rest) = line.text.split_once(label)?;
    let mut end = 0;
    for word in rest.split_inclusive(char::is_whitespace) {
        let is_name = |name: &str| name.starts_with(char::is_uppercase) && name.chars().all(char::is_alphabetic);
        let is_label = word.split_once(':').is_some_and(|(name, _)| is_name(name));
        if is_label
            || ["Adding Replicas:", "Removing Replicas:"]
                .iter()
                .any(|label| rest[end..].starts_with(label))
        {
            break;
        }
        end += word.len();
    }
    Some(rest[..end].trim())
}

fn required<'a>(line: Line<'a>, label: &str) -> Result<&'a str, Message> {
    field(line, label).ok_or_else(|| line.truncated())
}

fn ids(line: Line<'_>, list: &str) -> Result<Vec<u32>, Message> {
    if list.ends_with(',') {
        return Err(line.truncated());
    }
    list.split_terminator(',')
        .map(|id| line.number("a broker's id", id))
        .collect()
}
