//! The list of all kinds of fault, and the key tables derived from it.

use super::{Entry, RandomFault, Victims, timing};
use crate::toml_file::keys::{Default, Key, Rule, Section, Type, key};

/// Every kind of fault.
pub const REGISTRY: &[&Entry] = &[
    &super::kill::ENTRY,
    &super::power_loss::ENTRY,
    &super::restart::ENTRY,
    &super::pause::ENTRY,
    &super::partition::ENTRY,
    &super::one_way::ENTRY,
    &super::slow_disk::ENTRY,
    &super::stuck_disk::ENTRY,
    &super::disk_full::ENTRY,
    &super::disk_error::ENTRY,
    &super::wipe::ENTRY,
    &super::bit_rot::ENTRY,
    &super::link::ENTRY,
    &super::hold::ENTRY,
    &super::drop::ENTRY,
    &super::stop::ENTRY,
    &super::stop_in_sync::ENTRY,
    &super::rolling_restart::ENTRY,
    &super::slow_program::ENTRY,
    &super::stuck_poll::ENTRY,
    &super::service_down::ENTRY,
    &super::create_partitions::ENTRY,
    &super::delete_records::ENTRY,
    &super::delete_topic::ENTRY,
    &super::omit_topic::ENTRY,
    &super::clock::ENTRY,
    &super::alter_config::ENTRY,
    &super::revoke::ENTRY,
    &super::add_brokers::ENTRY,
    &super::remove_broker::ENTRY,
    &super::reassign::ENTRY,
    &super::cancel_reassignment::ENTRY,
    &super::quota::ENTRY,
    &super::throttle_replication::ENTRY,
    &super::load_balancer::ENTRY,
    &super::revoke_acl::ENTRY,
    &super::stall::ENTRY,
    &super::stall_appends::ENTRY,
    &super::reset_offsets::ENTRY,
    &super::elect_leaders::ENTRY,
    &super::http_error::ENTRY,
    &super::stall_fetches::ENTRY,
];

/// The names of the keys that select a kind of fault.
pub const NAMES: [&str; REGISTRY.len()] = {
    let mut names = [""; REGISTRY.len()];
    let mut index = 0;
    while index < names.len() {
        names[index] = REGISTRY[index].key.name;
        index += 1;
    }
    names
};

/// `[[faults]]`
pub const FAULT: Section = Section {
    name: "faults",
    meaning: "a fault: its start, its length, and exactly one key that says what it does",
    rules: &[
        Rule::ExactlyOne(&NAMES),
        Rule::AtLeastOne(&["at", "when", "every"]),
        timing::RULE,
        Rule::Planned(&["reset"]),
    ],
    keys: &KEYS,
};

const AT: Key = key(
    "at",
    Type::Duration,
    Default::Words("0s with `when`, after the first interval with `every`; otherwise required"),
    "when it begins",
);
const FOR: Key = key(
    "for",
    Type::PositiveDuration,
    Default::Words("until the end of the scenario's duration"),
    "how long it lasts",
);

/// The keys that every fault may have.
const COMMON: [Key; 7] = {
    let [when, delay, every, times, recoverable] = timing::KEYS;
    [AT, FOR, when, delay, every, times, recoverable]
};

const KEYS: [Key; COMMON.len() + REGISTRY.len()] = {
    let mut keys = [AT; COMMON.len() + REGISTRY.len()];
    let mut index = 0;
    while index < keys.len() {
        keys[index] = match index < COMMON.len() {
            true => COMMON[index],
            false => REGISTRY[index - COMMON.len()].key,
        };
        index += 1;
    }
    keys
};

/// How many weights the nemesis has.
pub const WEIGHT_COUNT: usize = {
    let mut count = 0;
    let mut index = 0;
    while index < REGISTRY.len() {
        count += REGISTRY[index].drawn.len();
        index += 1;
    }
    count
};

/// Everything that the nemesis can draw: first faults of nodes, then of workers, then the rest, each in registry order.
pub const RANDOM_FAULTS: [&RandomFault; WEIGHT_COUNT] = {
    let mut drawn = [&REGISTRY[0].drawn[0]; WEIGHT_COUNT];
    let mut count = 0;
    let victims = [Victims::Nodes, Victims::Workers, Victims::Others];
    let mut round = 0;
    while round < victims.len() {
        let mut index = 0;
        while index < REGISTRY.len() {
            let mut weight = 0;
            while weight < REGISTRY[index].drawn.len() {
                let one = &REGISTRY[index].drawn[weight];
                if one.of as u8 == victims[round] as u8 {
                    drawn[count] = one;
                    count += 1;
                }
                weight += 1;
            }
            index += 1;
        }
        round += 1;
    }
    drawn
};

/// `weights = {…}` of the nemesis
pub const WEIGHTS: Section = Section {
    name: "nemesis.weights",
    meaning: "how often each kind of fault is drawn, relative to the others; once one is given, the others are 0",
    rules: &[],
    keys: &WEIGHT_KEYS,
};

const WEIGHT_KEYS: [Key; WEIGHT_COUNT] = {
    let mut keys = [AT; WEIGHT_COUNT];
    let mut index = 0;
    while index < WEIGHT_COUNT {
        keys[index] = RANDOM_FAULTS[index].weight;
        index += 1;
    }
    keys
};
