//! Determines the brokers' ids and racks.

use std::collections::BTreeSet;

use sim_scenario::scenario::described::DescribedDisk;
use sim_scenario::toml_file::kafka_keys::Kind;

use crate::cluster::{Cluster, RACK, is_broker, is_controller};
use crate::file::File;
use crate::message::Message;
use crate::source::Found;
use crate::storage::Storage;
use crate::strimzi::RACKS_LEFT_OUT;

/// The values of the `[cluster]` keys that list one item per broker. An empty list means the default.
pub(crate) struct Placement {
    pub node_ids: Vec<u32>,
    pub zones: Vec<String>,
    /// The storage of each broker in the files, with its id if that is known.
    storage: Vec<(Option<u32>, Storage)>,
}

struct Broker<'a> {
    id: Option<u32>,
    is_voter: bool,
    /// `None` for a broker that appears only in a list of voters.
    file: Option<&'a File>,
}

impl Placement {
    /// Determines the placement. If all brokers share one rack, it becomes a cluster setting instead of a zone.
    pub fn of(cluster: &mut Cluster, files: &mut [File], found: &mut Found) -> Placement {
        let brokers = brokers(cluster, files);
        let placement = Placement {
            node_ids: ids(cluster, &brokers, found),
            zones: zones(cluster, &brokers, files, found),
            storage: Vec::from_iter(
                brokers
                    .iter()
                    .map(|broker| (broker.id, broker.file.map(|file| file.storage).unwrap_or_default())),
            ),
        };
        if !placement.zones.is_empty() || cluster.has(RACK) {
            found.left_out.retain(|message| message.text != RACKS_LEFT_OUT);
        }
        for file in files {
            if !placement.node_ids.is_empty() && is_broker(file) {
                file.carry_over(&["node.id", "broker.id"], "node_ids");
            }
            // Rename `client.rack` like the zones, since a consumer finds its nearest replica by the rack's name.
            for kept in file.kept.iter_mut().filter(|kept| kept.key == "client.rack") {
                if placement.zones.contains(&zone_name(&kept.text)) {
                    kept.text = zone_name(&kept.text);
                }
            }
        }
        placement
    }

    /// The known storage of the scenario's brokers, whose ids are `ids`.
    pub fn disks(&self, ids: &[u32]) -> Vec<DescribedDisk> {
        let stated = BTreeSet::from_iter(self.storage.iter().filter_map(|(id, _)| *id));
        let are_kept = stated.len() == self.storage.len() && stated.iter().all(|id| ids.contains(id));
        let mut disks = Vec::new();
        for ((stated, storage), &in_order) in self.storage.iter().zip(ids) {
            disks.extend(storage.described(stated.filter(|_| are_kept).unwrap_or(in_order)));
        }
        disks
    }
}

/// The brokers in the files, ordered as in a trial: voters first, then by id.
fn brokers<'a>(cluster: &Cluster, files: &'a [File]) -> Vec<Broker<'a>> {
    let nodes = files.iter().filter(|file| file.kind == Kind::Broker && is_broker(file));
    let mut brokers: Vec<Broker<'a>> = Vec::new();
    for file in nodes.clone() {
        let stated = file.text("node.id").or(file.text("broker.id")).and_then(parse_id);
        let is_repeated = stated.is_some() && brokers.iter().any(|broker| broker.id == stated);
        let instances = file
            .size
            .instances
            .unwrap_or(u32::from(!cluster.is_counted && !is_repeated));
        brokers.extend((0..instances as usize).map(|index| Broker {
            id: file.node_ids.get(index).copied().or(stated),
            is_voter: is_controller(file),
            file: Some(file),
        }));
    }
    let voters = nodes
        .filter(|file| is_controller(file))
        .find_map(|file| file.text("controller.quorum.voters"));
    for voter in voters.unwrap_or_default().split(',') {
        let id = voter.split('@').next().and_then(parse_id);
        if brokers.len() < cluster.brokers as usize && brokers.iter().all(|broker| broker.id != id) {
            brokers.push(Broker {
                id,
                is_voter: true,
                file: None,
            });
        }
    }
    brokers.sort_by_key(|broker| (!broker.is_voter, broker.id));
    brokers
}

/// Parses a broker id. Returns `None` for a negative id, which asks ZooKeeper to generate one.
fn parse_id(text: &str) -> Option<u32> {
    text.trim().parse::<i32>().ok()?.try_into().ok()
}

fn ids(cluster: &Cluster, brokers: &[Broker<'_>], found: &mut Found) -> Vec<u32> {
    let mut seen = BTreeSet::new();
    if let Some(duplicate) = brokers
        .iter()
        .find(|broker| broker.id.is_some_and(|id| !seen.insert(id)))
    {
        found.left_out.push(Message::new(
            duplicate.file.map_or("", |file| &file.path),
            "two brokers have the same id, so they cannot be in one cluster on Kafka; the scenario has both",
            "give each broker its own id, or import one cluster at a time",
        ));
        return Vec::new();
    }
    let ids = Vec::from_iter(brokers.iter().filter_map(|broker| broker.id));
    if ids.len() != cluster.brokers as usize {
        if ids.iter().any(|id| !(1..=cluster.brokers).contains(id)) {
            let note = "ids: the files do not give every broker's id; list them as `node_ids` in `[cluster]`";
            found.notes.push(note.to_owned());
        }
        return Vec::new();
    }
    if ids.iter().copied().eq(1..=cluster.brokers) {
        Vec::new()
    } else {
        ids
    }
}

fn zones(cluster: &mut Cluster, brokers: &[Broker<'_>], files: &[File], found: &mut Found) -> Vec<String> {
    let Some(first) = files.iter().find_map(|file| file.kept(RACK)) else {
        return Vec::new();
    };
    let racks = Vec::from_iter(brokers.iter().filter_map(|broker| broker.file?.kept(RACK)));
    if racks.len() != cluster.brokers as usize {
        let why = format!(
            "the files give the racks of {} of {} brokers; give a file for each, or list the `zones` in `[cluster]`",
            racks.len(),
            cluster.brokers
        );
        found.leave_out(&first.location, "`broker.rack`", &why);
        return Vec::new();
    }
    let distinct = BTreeSet::from_iter(racks.iter().map(|rack| &rack.text)).len();
    if distinct == 1 {
        cluster.config.push(racks[0].clone());
        return Vec::new();
    }
    let mut zones = Vec::from_iter(racks.iter().map(|rack| zone_name(&rack.text)));
    if BTreeSet::from_iter(&zones).len() < distinct {
        let why = "the racks differ only in characters that a zone's name cannot have; list the `zones` in `[cluster]`";
        found.leave_out(&first.location, "`broker.rack`", why);
        return Vec::new();
    }
    if let Some(controller) = files.iter().find(|file| !is_broker(file) && file.text(RACK).is_some()) {
        let why = "a trial spreads dedicated controllers evenly over the brokers' zones";
        found.leave_out(&controller.location_of(RACK), "the racks of the controllers", why);
    }
    // Zones are assigned to brokers round-robin, so a repeating list can be cut to its first round.
    if zones.chunks(distinct).all(|round| zones.starts_with(round)) {
        zones.truncate(distinct);
    }
    zones
}

/// Replaces the characters that a zone name cannot contain: `/eu/1` becomes `_eu_1`.
fn zone_name(rack: &str) -> String {
    rack.replace(
        |letter: char| !letter.is_ascii_alphanumeric() && !matches!(letter, '.' | '-'),
        "_",
    )
}
