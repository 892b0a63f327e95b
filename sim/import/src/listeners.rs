//! Finds listeners that only some brokers advertise. A trial cannot model them, since all of its clients can reach
//! every broker.

use std::collections::{BTreeMap, BTreeSet};

use sim_scenario::toml_file::kafka_keys::Kind;

use crate::file::File;

/// One `not_checked` sentence for each listener that only some brokers advertise.
pub(crate) fn uneven(files: &[File]) -> Vec<String> {
    let mut brokers = 0;
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for node in files.iter().filter(|file| file.kind == Kind::Broker) {
        let of_controllers = node
            .text("controller.listener.names")
            .unwrap_or_default()
            .to_uppercase();
        let advertised = node.text("advertised.listeners").unwrap_or_default().split(',');
        let mut names =
            BTreeSet::from_iter(advertised.filter_map(|one| Some(one.split_once("://")?.0.trim().to_uppercase())));
        names.retain(|name| of_controllers.split(',').all(|other| other.trim() != name));
        brokers += usize::from(!names.is_empty());
        for name in names {
            *counts.entry(name).or_default() += 1;
        }
    }
    counts.retain(|_, count| *count < brokers);
    let sentence = |(name, count)| {
        format!("the clients of listener {name}, which reach only the {count} of {brokers} brokers that advertise it")
    };
    counts.into_iter().map(sentence).collect()
}
