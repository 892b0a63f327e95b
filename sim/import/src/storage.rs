//! The storage of the brokers' logs: its capacity, and whether it outlives a pod or a container.

use sim_scenario::scenario::described::DescribedDisk;

use crate::message::some_of;

/// What the files say about the storage of a node.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Storage {
    pub medium: Medium,
    /// The total size of the node's volumes, in bytes.
    pub size: Option<u64>,
    /// If the node has several volumes, their number and the size of the smallest.
    pub volumes: Option<(u32, u64)>,
    pub used: Option<u64>,
    /// Whether a log directory has failed.
    pub is_offline: bool,
}

/// The kind of storage that holds the logs, from most to least durable.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Medium {
    /// The format does not say, as with a properties file.
    #[default]
    Unstated,
    Persistent,
    /// A container whose log directory or volumes are not shown in the files.
    UnknownContainer,
    /// An unnamed volume. Compose passes it on when it recreates a container, but not if the container was removed
    /// first.
    AnonymousVolume,
    /// A pod's `emptyDir`, a `tmpfs`, or a container's own file system.
    Ephemeral,
}

impl Storage {
    /// The broker's disk entry for `[described]`, or `None` if nothing is known.
    pub(crate) fn described(self, broker: u32) -> Option<DescribedDisk> {
        let mut disk = DescribedDisk {
            size: self.size,
            ..DescribedDisk::default()
        };
        (disk.volumes, disk.smallest) = self.volumes.unzip();
        disk.used = self.used;
        disk.ephemeral = self.medium == Medium::Ephemeral;
        disk.offline = self.is_offline;
        if disk == DescribedDisk::default() {
            return None;
        }
        disk.broker = broker;
        Some(disk)
    }
}

/// The directories in a node's `log.dirs` or `log.dir`. `text` looks up a setting's value.
pub(crate) fn log_dirs<'a>(text: impl Fn(&str) -> Option<&'a str>) -> Vec<&'a str> {
    let stated = |name| text(name).filter(|list| !list.is_empty());
    let list = stated("log.dirs").or(stated("log.dir")).unwrap_or_default();
    list.split_terminator(',').map(str::trim).collect()
}

/// A line for the summary, if logs are ephemeral.
pub(crate) fn note(disks: &[DescribedDisk]) -> Option<String> {
    let ephemeral = disks.iter().filter(|disk| disk.ephemeral);
    let names = Vec::from_iter(ephemeral.map(|disk| format!("broker {}", disk.broker)));
    let names = some_of(&Vec::from_iter(names.iter().map(String::as_str)))?;
    Some(format!(
        "storage: the logs of {names} are lost with their pod or container, which only `trial drill` tests"
    ))
}
