//! Every kind of fault, a line for each, and the tables that follow from them.

use super::{Drawn, Entry, Victims, occasions};
use crate::toml_file::keys::{Default, Key, Rule, Section, Type, key};

/// Every kind.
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

/// The keys that say what a fault does.
pub const NAMES: [&str; REGISTRY.len()] = {
    let mut names = [""; REGISTRY.len()];
    let mut place = 0;
    while place < names.len() {
        names[place] = REGISTRY[place].key.name;
        place += 1;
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
        occasions::RULE,
        Rule::Planned(&["reset"]),
    ],
    keys: &KEYS,
};

const AT: Key = key(
    "at",
    Type::Duration,
    Default::Words("0s with `when`, one interval with `every`, otherwise required"),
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
    let [when, delay, every, times, recoverable] = occasions::KEYS;
    [AT, FOR, when, delay, every, times, recoverable]
};

const KEYS: [Key; COMMON.len() + REGISTRY.len()] = {
    let mut keys = [AT; COMMON.len() + REGISTRY.len()];
    let mut place = 0;
    while place < keys.len() {
        keys[place] = match place < COMMON.len() {
            true => COMMON[place],
            false => REGISTRY[place - COMMON.len()].key,
        };
        place += 1;
    }
    keys
};

/// How many weights the nemesis has.
pub const WEIGHT_COUNT: usize = {
    let mut count = 0;
    let mut place = 0;
    while place < REGISTRY.len() {
        count += REGISTRY[place].drawn.len();
        place += 1;
    }
    count
};

/// Everything that the nemesis can draw: faults of nodes in the order of the registry, then those of workers, then the others.
pub const DRAWN: [&Drawn; WEIGHT_COUNT] = {
    let mut drawn = [&REGISTRY[0].drawn[0]; WEIGHT_COUNT];
    let mut count = 0;
    let victims = [Victims::Nodes, Victims::Workers, Victims::Others];
    let mut turn = 0;
    while turn < victims.len() {
        let mut place = 0;
        while place < REGISTRY.len() {
            let mut weight = 0;
            while weight < REGISTRY[place].drawn.len() {
                let one = &REGISTRY[place].drawn[weight];
                if one.of as u8 == victims[turn] as u8 {
                    drawn[count] = one;
                    count += 1;
                }
                weight += 1;
            }
            place += 1;
        }
        turn += 1;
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
    let mut place = 0;
    while place < WEIGHT_COUNT {
        keys[place] = DRAWN[place].weight;
        place += 1;
    }
    keys
};
