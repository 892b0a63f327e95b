//! The `storage` of a `Kafka` or a `KafkaNodePool`.

use crate::source::Found;
use crate::storage::{Medium, Storage};
use crate::yaml::Node;

/// The suffixes of Kubernetes' quantities.
const UNITS: [(&str, u64); 10] = [
    ("Ki", 1 << 10),
    ("Mi", 1 << 20),
    ("Gi", 1 << 30),
    ("Ti", 1 << 40),
    ("Pi", 1 << 50),
    ("k", 1_000),
    ("M", 1_000_000),
    ("G", 1_000_000_000),
    ("T", 1_000_000_000_000),
    ("P", 1_000_000_000_000_000),
];

/// The storage of the resource's brokers. The storage of controllers and ZooKeeper only causes a warning if it is
/// ephemeral.
pub(super) fn read(resource: &Node, has_brokers: bool, found: &mut Found) -> Storage {
    let own = resource.get("spec.storage").or(resource.get("spec.kafka.storage"));
    let of_metadata = own.filter(|_| !has_brokers).or(resource.get("spec.zookeeper.storage"));
    if let Some(storage) = of_metadata.filter(|storage| is_ephemeral(storage)) {
        let why = "the cluster's metadata is lost once a majority of these pods is replaced; use `persistent-claim`";
        found.leave_out(
            &storage.location(),
            "the ephemeral storage of the cluster's metadata",
            why,
        );
    }
    let Some(storage) = own.filter(|_| has_brokers) else {
        return Storage::default();
    };
    let mut medium = Medium::Persistent;
    // Kafka spreads partitions over all volumes of a JBOD, so one ephemeral volume is enough to lose some partitions.
    if is_ephemeral(storage) {
        medium = Medium::Ephemeral;
        let why = "a trial's disks survive a restart, but `trial drill` empties these";
        found.leave_out_harmless(&storage.location(), "ephemeral storage", why);
    }
    let sizes = Vec::from_iter(volumes(storage).iter().map(|volume| size(volume, found)));
    let size = sizes.iter().try_fold(0u64, |sum, size| sum.checked_add((*size)?));
    let size = size.filter(|size| (1..=i64::MAX.unsigned_abs()).contains(size));
    let sentence = "the volumes of a broker fill evenly".to_owned();
    let smallest = sizes.iter().flatten().copied().min();
    let smallest = smallest.filter(|_| size.is_some() && sizes.len() > 1);
    if smallest.is_some() && !found.assumed.contains(&sentence) {
        found.assumed.push(sentence);
    }
    Storage {
        medium,
        size,
        volumes: smallest.map(|smallest| (sizes.len().min(1_000) as u32, smallest)),
        ..Storage::default()
    }
}

pub(super) fn volumes(storage: &Node) -> &[Node] {
    storage
        .get("volumes")
        .map_or(core::slice::from_ref(storage), Node::items)
}

fn is_ephemeral(storage: &Node) -> bool {
    volumes(storage)
        .iter()
        .any(|volume| volume.text_at("type") == Some("ephemeral"))
}

fn size(volume: &Node, found: &mut Found) -> Option<u64> {
    let stated = volume.get("size").or(volume.get("sizeLimit"))?;
    let size = stated.text().and_then(bytes);
    if size.is_none() {
        let why = "it is not a quantity such as `100Gi`";
        found.leave_out(&stated.location(), "the size of a volume", why);
    }
    size
}

fn bytes(quantity: &str) -> Option<u64> {
    let with_unit = UNITS
        .iter()
        .find_map(|(suffix, unit)| Some((quantity.strip_suffix(*suffix)?, *unit)));
    let (number, unit) = with_unit.unwrap_or((quantity, 1));
    let bytes = number.parse::<f64>().ok()? * unit as f64;
    (1.0..1e18).contains(&bytes).then_some(bytes as u64)
}
