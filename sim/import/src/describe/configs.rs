//! `kafka-configs --describe`: a heading for each broker or topic, and a line for each of its settings.

use sim_scenario::toml_file::kafka_keys::Kind;
use sim_scenario::toml_file::kafka_keys::definitions::KAFKA;

use super::description::{Config, Description};
use super::line::{Line, RECAPTURE_HINT};
use crate::message::Message;
use crate::release::Release;
use crate::source::Found;

const SENSITIVE: &str = " sensitive=";

/// Settings that every broker lists and that a drill's result depends on. If one is missing, the list is incomplete.
const DECISIVE: [&str; 4] = [
    "unclean.leader.election.enable",
    "min.insync.replicas",
    "offsets.topic.replication.factor",
    "broker.rack",
];
/// An incomplete list of at most this many settings may have been filtered on purpose, so it only gets a warning.
const MAX_EXCERPT: usize = 50;

/// The entity to which the settings under a heading belong.
#[derive(Clone, Copy)]
enum Owner<'a> {
    Broker(u32),
    AllBrokers,
    Topic(&'a str),
    /// A user, a client, a group or a logger.
    Other,
}

pub(super) fn is_output(line: Line<'_>) -> bool {
    heading(line).is_some() || starts_with_setting(line) && line.text.contains(" synonyms={")
}

pub(super) fn read<'a>(
    lines: impl Iterator<Item = Line<'a>>,
    description: &mut Description<'a>,
    found: &mut Found,
) -> Result<(), Message> {
    let mut current = None;
    let mut entries = 0;
    let mut listings: Vec<Listing<'a>> = Vec::new();
    let mut is_in_list = false;
    for line in lines {
        if let Some((owner, inline)) = heading(line) {
            match owner.config(description, line)? {
                Some(config) => config.set_all(inline, line)?,
                None => {
                    let why = "only those of brokers and topics are imported; see `[[quotas]]` and `[[groups]]`";
                    found.leave_out(&line.location(), "these configs", why);
                }
            }
            if line.text.starts_with("All") && inline.is_empty() && matches!(owner, Owner::Broker(_) | Owner::Topic(_))
            {
                listings.push(Listing {
                    heading: line,
                    is_broker: matches!(owner, Owner::Broker(_)),
                    names: Vec::new(),
                });
            }
            current = Some((owner, line));
            entries = 0;
            is_in_list = true;
        } else if line.text.contains(SENSITIVE) {
            let (owner, heading) =
                current.ok_or_else(|| line.message("no heading says whose setting this is", RECAPTURE_HINT))?;
            if let Some(config) = owner.config(description, line)? {
                read_entry(line, owner, config)?;
            }
            entries += 1;
            let setting = line.text.split(SENSITIVE).next().unwrap_or_default();
            let (name, value) = setting.split_once('=').unwrap_or((setting, ""));
            if let Some(listing) = listings
                .last_mut()
                .filter(|listing| listing.heading.text == heading.text)
            {
                listing.names.push(name);
            }
            // Infer the release only from non-sensitive settings. Kafka 4 lists removed settings that are still
            // configured as sensitive, so those do not indicate an older release.
            if line.text.contains(" sensitive=false") {
                found.note_release(&line.location(), Release::of_setting(name, value));
            }
            if let Owner::Broker(id) = owner
                && heading.text.starts_with("All")
            {
                description.broker(id, line).listing = Some((heading, entries));
            }
        } else if is_in_list && starts_with_setting(line) {
            return Err(line.truncated());
        } else {
            is_in_list = false;
        }
    }
    check_listings(description)?;
    check_ends(&listings, found)
}

/// A list of all the configs of a broker or a topic.
struct Listing<'a> {
    heading: Line<'a>,
    is_broker: bool,
    names: Vec<&'a str>,
}

/// Detects truncated lists, which have no end marker. The tool prints every list in the same order, and every broker
/// has the `DECISIVE` settings.
fn check_ends(listings: &[Listing<'_>], found: &mut Found) -> Result<(), Message> {
    let Some((last, others)) = listings.split_last() else {
        return Ok(());
    };
    let is_longer = |other: &Listing<'_>| other.names.len() > last.names.len() && other.names.starts_with(&last.names);
    if last.names.is_empty() || others.iter().any(is_longer) {
        return Err(last.heading.message("this list is truncated", RECAPTURE_HINT));
    }
    for listing in listings.iter().filter(|listing| listing.is_broker) {
        let Some(missing) = DECISIVE.iter().find(|name| !listing.names.contains(name)) else {
            continue;
        };
        if listing.names.len() > MAX_EXCERPT {
            let text = format!("this list is truncated: it lacks `{missing}`");
            return Err(listing.heading.message(text, RECAPTURE_HINT));
        }
        let text = format!("the list of a broker's settings lacks some, such as `{missing}`");
        if found.left_out.iter().all(|message| message.text != text) {
            found.left_out.push(listing.heading.message(text, RECAPTURE_HINT));
        }
    }
    Ok(())
}

/// Parses a heading into its owner and any inline settings. The tool prints settings inline if it read them from
/// ZooKeeper.
fn heading(line: Line<'_>) -> Option<(Owner<'_>, &str)> {
    let starts = [
        "All configs",
        "Dynamic configs",
        "Default configs",
        "Default config",
        "Quota configs",
        "Configs",
    ];
    let rest = starts
        .iter()
        .find_map(|start| line.text.strip_prefix(start)?.strip_prefix(" for "))?;
    let (entity, rest) = rest.split_once(' ')?;
    let (name, inline) = rest.split_once(" are")?;
    let owner = match (entity, name.trim_matches('\'')) {
        ("topic", name) => Owner::Topic(name),
        ("broker" | "brokers", "in the cluster" | "<default>" | "") => Owner::AllBrokers,
        ("broker" | "brokers", id) => id.parse().map_or(Owner::Other, Owner::Broker),
        _ => Owner::Other,
    };
    Some((owner, inline.trim_start_matches([':', ' '])))
}

impl<'a> Owner<'a> {
    fn config<'d>(
        self,
        description: &'d mut Description<'a>,
        line: Line<'a>,
    ) -> Result<Option<&'d mut Config>, Message> {
        Ok(match self {
            Owner::Broker(id) => Some(&mut description.broker(id, line).config),
            Owner::AllBrokers => Some(&mut description.defaults),
            Owner::Topic(name) => Some(&mut description.topic(name, line)?.config),
            Owner::Other => None,
        })
    }
}

/// Reads `name=value sensitive=false synonyms={SOURCE:name=value, …}`, unless the value is secret.
fn read_entry(line: Line<'_>, owner: Owner<'_>, config: &mut Config) -> Result<(), Message> {
    let parts = || {
        let (setting, rest) = line.text.split_once(SENSITIVE)?;
        Some((
            setting.split_once('=')?,
            rest.strip_suffix('}')?.split_once(" synonyms={")?,
        ))
    };
    let ((name, value), (sensitive, synonyms)) = parts().ok_or_else(|| line.truncated())?;
    let kind = if matches!(owner, Owner::Topic(_)) {
        Kind::Topic
    } else {
        Kind::Broker
    };
    if sensitive != "false" {
        return Ok(());
    }
    let is_default = match (synonyms, KAFKA.get(kind, name)) {
        ("", Some(definition)) => definition.is_default(value),
        ("", None) => return Ok(()),
        _ => synonyms.starts_with("DEFAULT_CONFIG:"),
    };
    // Keep `min.insync.replicas` even at its default, or it would be reported as an assumption.
    if value == "null" || is_default && name != "min.insync.replicas" {
        config.unset.insert(name.to_owned());
        return Ok(());
    }
    config.set(name, value, line)
}

fn starts_with_setting(line: Line<'_>) -> bool {
    let name = line.text.split('=').next().unwrap_or_default();
    name.contains('.') && name.chars().all(|letter| letter.is_ascii_lowercase() || letter == '.')
}

/// Detects a truncated list by its length, since all brokers of a cluster list about the same number of configs.
fn check_listings(description: &Description<'_>) -> Result<(), Message> {
    let mut listings = description.brokers.values().filter_map(|broker| broker.listing);
    let longest = listings.clone().map(|(_, entries)| entries).max().unwrap_or(0);
    match listings.find(|(_, entries)| *entries < longest * 4 / 5) {
        Some((heading, entries)) => {
            let text = format!("this list is truncated: another broker has {longest} settings, and this one {entries}");
            Err(heading.message(text, RECAPTURE_HINT))
        }
        None => Ok(()),
    }
}
