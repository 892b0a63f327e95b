//! Sequences, and the steps that they consist of.

mod broker_configs;
mod classic;
mod configs;
mod consumer;
mod fetch;
mod frames;
mod groups;
mod metadata;
mod moves;
mod produce;
mod quotas;
mod share_fetch;
mod share_groups;
mod share_state;
mod tools;
mod topics;
mod transaction_admin;
mod transactions;

use std::ops::Range;

use crate::cluster::{BROKERS, Cluster, Versions, is_kafka_3_9};
use crate::dice::Dice;
use crate::normalize::PLACED;
use crate::run::{ASSIGNED, Exchange, GROUPS, Member, Run, To};

/// Sends one request, or a few that belong together.
type Step = fn(&mut Run<'_>, &Dice);
/// Steps, each with its relative frequency.
type Weights = &'static [(usize, Step)];

const LOG: Weights = &[
    (24, produce::plain),
    (18, produce::idempotent),
    (4, produce::init_producer_id),
    (16, fetch::full),
    (14, fetch::in_session),
    (10, fetch::list_offsets),
    (3, fetch::offset_for_leader_epoch),
    (5, topics::delete_records),
    (3, configs::alter_for_records),
    (1, topics::create_assigned),
    (1, topics::recreate),
    (1, topics::create_partitions),
    (2, frames::pipeline),
];

const ADMIN: Weights = &[
    (8, topics::create),
    (4, topics::delete),
    (4, topics::create_partitions),
    (3, topics::elect_leaders),
    (8, metadata::metadata),
    (4, metadata::describe_topic_partitions),
    (2, metadata::describe_cluster),
    (2, metadata::api_versions),
    (5, configs::describe),
    (6, configs::alter),
    (3, configs::replace),
    (2, frames::malformed),
];

const OPERATIONS: Weights = &[
    (6, moves::reassign),
    (2, moves::list),
    (1, moves::unregister),
    (5, quotas::alter),
    (4, quotas::describe),
    (1, quotas::describe_credentials),
    (5, broker_configs::validate),
    (2, broker_configs::validate_replacement),
    (1, broker_configs::alter),
    (3, configs::alter_group),
];

const GROUP: Weights = &[
    (10, groups::commit),
    (7, groups::fetch_offsets),
    (2, groups::delete_offsets),
    (4, groups::describe),
    (3, groups::list),
    (2, groups::delete),
    (3, groups::find_coordinator),
    (1, topics::recreate),
    (1, topics::create_partitions),
];

const CLASSIC: Weights = &[
    (22, classic::join),
    (16, classic::sync),
    (7, classic::heartbeat),
    (5, classic::leave),
];

const CONSUMER: Weights = &[(36, consumer::heartbeat), (5, consumer::describe)];

const TRANSACTION: Weights = &[
    (24, transactions::produce),
    (14, transactions::end),
    (7, transactions::add_partitions),
    (6, transactions::init_producer_id),
    (2, transaction_admin::describe),
    (3, transaction_admin::list),
];

/// Steps about transaction markers and the other state that transactions leave in the logs.
const MARKERS: Weights = &[
    (8, transactions::produce),
    (3, transactions::write_markers),
    (2, transactions::stall),
    (2, topics::create_assigned),
    (1, transactions::recreate_topic),
    (10, fetch::committed),
    (3, fetch::full),
    (4, fetch::in_session),
    (6, fetch::list_offsets),
    (6, transaction_admin::describe_producers),
    (2, topics::delete_records),
];

const TRANSACTIONAL_OFFSETS: Weights = &[
    (34, transactions::commit_offsets),
    (6, transactions::add_offsets),
    (8, transactions::end),
    (18, groups::fetch_offsets),
    (1, transactions::recreate_topic),
    (5, groups::commit),
    (2, groups::delete_offsets),
    (2, groups::delete),
];

const ONE_CLASSIC: Weights = &[(12, classic::join), (10, classic::sync), (2, classic::leave)];
const ONE_CONSUMER: Weights = &[(16, consumer::heartbeat)];

/// The kinds of sequence: the steps to choose from, and the maximum number of classic and of KIP-848 members in the
/// group.
const THEMES: &[(&[Weights], usize, usize)] = &[
    (&[LOG], 0, 0),
    (&[LOG], 0, 0),
    (&[LOG], 0, 0),
    (&[ADMIN], 0, 0),
    (&[ADMIN], 0, 0),
    (&[GROUP, CLASSIC], 2, 0),
    (&[GROUP, CLASSIC], 2, 0),
    (&[GROUP, CONSUMER], 0, 1),
    (&[GROUP, CONSUMER], 0, 3),
    (&[GROUP, CLASSIC, CONSUMER], 1, 1),
    (&[TRANSACTION, MARKERS], 0, 0),
    (&[TRANSACTION, MARKERS], 0, 0),
    (&[TRANSACTION, TRANSACTIONAL_OFFSETS, ONE_CLASSIC], 1, 0),
    (&[TRANSACTION, TRANSACTIONAL_OFFSETS, ONE_CONSUMER], 0, 1),
];

/// The number of themes at the end of `THEMES` that are about transactions.
const TRANSACTIONAL_THEMES: usize = 4;

const STEPS: usize = 24;

/// The indexes of the admin themes. Their sequences end with steps from `OPERATIONS`, which come last because they
/// change leaders.
const OPERATING_THEMES: Range<usize> = 3..5;
const OPERATION_STEPS: usize = 12;

/// Steps that inspect the state that a sequence has left. Every sequence runs a few of them after its main steps.
const TOOLS: &[Step] = &[
    tools::describe_log_dirs,
    tools::alter_replica_log_dirs,
    tools::describe_quorum,
    tools::list_config_resources,
    tools::stored_offset,
    tools::acls,
    tools::sasl,
    tools::delegation_tokens,
];
const TOOL_STEPS: usize = 4;

const SHARE_GROUP: Weights = &[
    (20, share_groups::heartbeat),
    (4, share_groups::describe),
    (5, share_groups::describe_offsets),
    (4, share_groups::alter_offsets),
    (3, share_groups::delete_offsets),
    (2, groups::list),
    (2, groups::delete),
    (1, groups::describe),
    (1, share_groups::commit),
    (1, topics::create_assigned),
    (1, topics::create_partitions),
];
const SHARE_FETCH: Weights = &[
    (5, share_fetch::append),
    (12, share_fetch::fetch),
    (10, share_fetch::acknowledge),
    (2, share_groups::describe_offsets),
];
const SHARE_STATE: Weights = &[
    (2, share_state::initialize),
    (10, share_state::write),
    (10, share_state::read),
    (1, share_state::delete),
];

/// The kinds of share group sequence: the first step, the steps to choose from, and the last step.
const SHARE_THEMES: &[(Step, Weights, Step)] = &[
    (share_groups::heartbeat, SHARE_GROUP, share_groups::describe_offsets),
    (share_fetch::begin, SHARE_FETCH, share_fetch::end),
    (share_state::initialize, SHARE_STATE, share_state::read),
];

/// A list of steps, each with its own seed.
#[derive(Clone)]
pub struct Sequence {
    classic_members: usize,
    consumer_members: usize,
    steps: Vec<(Step, u64)>,
}

impl Sequence {
    /// Seeds from this value up generate sequences about share groups, which not every Kafka release has.
    pub const FIRST_SHARE_SEED: u64 = 1_000_000_000;

    /// Generates the sequence for `seed`. Its first step creates a topic.
    pub fn new(seed: u64) -> Sequence {
        let dice = Dice::new(seed);
        if seed >= Sequence::FIRST_SHARE_SEED {
            let (first, weights, last) = SHARE_THEMES[seed as usize % SHARE_THEMES.len()];
            let choices = weighted(&[weights]);
            let rest = (0..STEPS).map(|_| dice.pick(&choices));
            let steps = [topics::create_assigned, first].into_iter().chain(rest).chain([last]);
            return Sequence {
                classic_members: 0,
                consumer_members: 0,
                steps: steps.map(|step| (step, dice.roll())).collect(),
            };
        }
        let theme = seed as usize % THEMES.len();
        let (weights, classic_members, consumer_members) = THEMES[theme];
        let (choices, operations) = (weighted(weights), weighted(&[OPERATIONS]));
        let rest = (1..STEPS).map(|_| dice.pick(&choices));
        let tools = (0..TOOL_STEPS).map(|_| dice.pick(TOOLS));
        let operations = (0..OPERATION_STEPS).map(|_| dice.pick(&operations));
        let steps = std::iter::once(topics::create_assigned as Step)
            .chain(rest)
            .chain(tools)
            .chain(operations.filter(|_| OPERATING_THEMES.contains(&theme)));
        Sequence {
            classic_members,
            consumer_members,
            steps: steps.map(|step| (step, dice.roll())).collect(),
        }
    }

    /// Whether the sequence of a seed is about transactions.
    pub fn has_transactions(seed: u64) -> bool {
        seed as usize % THEMES.len() >= THEMES.len() - TRANSACTIONAL_THEMES
    }

    pub fn has_classic_members(&self) -> bool {
        self.classic_members > 0
    }

    /// Whether the sequence can run on this Kafka release. Kafka 3.9 rejects all members of the consumer protocol, so
    /// it skips sequences that have only such members.
    pub fn applies_to(&self, versions: &Versions) -> bool {
        !is_kafka_3_9(versions) || self.consumer_members == 0 || self.has_classic_members()
    }

    /// Runs the sequence with names that no other run uses, in the API versions that Trial advertises.
    pub fn run(&self, cluster: &Cluster, versions: &Versions) -> Vec<Exchange> {
        let mut run = Run::new(cluster, versions);
        run.classic.resize_with(self.classic_members, Member::default);
        run.consumers.resize_with(self.consumer_members, Member::default);
        for (index, (step, seed)) in self.steps.iter().enumerate() {
            run.step = index;
            step(&mut run, &Dice::new(*seed));
            if run.exchanges.iter().any(|exchange| exchange.is_last) {
                break;
            }
            if self.classic_members + self.consumer_members > 0 {
                classic::await_commit(&mut run);
                classic::collect_joins(&mut run);
            }
        }
        run.finish()
    }

    pub(crate) fn steps(&self) -> usize {
        self.steps.len()
    }

    pub(crate) fn without(&self, removed: Range<usize>) -> Sequence {
        let kept = (0..).zip(&self.steps).filter(|(index, _)| !removed.contains(index));
        Sequence {
            steps: kept.map(|(_, step)| *step).collect(),
            ..*self
        }
    }

    #[cfg(test)]
    pub(crate) fn seeds(&self) -> Vec<u64> {
        self.steps.iter().map(|(_, seed)| *seed).collect()
    }
}

/// Lists each step as many times as its weight.
fn weighted(weights: &[Weights]) -> Vec<Step> {
    let all = weights.iter().copied().flatten();
    all.flat_map(|(weight, step)| std::iter::repeat_n(*step, *weight))
        .collect()
}

/// The partitions that a request names, by topic.
type Partitions = Vec<(&'static str, Vec<i32>)>;

impl Run<'_> {
    /// Picks a topic, usually one that exists.
    fn any_topic(&self, dice: &Dice) -> &'static str {
        let all = Vec::from_iter(ASSIGNED.into_iter().chain(PLACED).chain(["missing", "bad name", ".."]));
        match Vec::from_iter(self.topics.keys().copied())[..] {
            [] => dice.pick(&all),
            ref existing => dice.mostly(dice.pick(existing), 20, &all),
        }
    }

    /// Picks a partition, usually one that exists, and never one whose leader the cluster chose.
    fn partition(&self, dice: &Dice) -> (&'static str, i32) {
        let existing = Vec::from_iter(ASSIGNED.into_iter().filter(|name| self.topics.contains_key(name)));
        if existing.is_empty() || dice.percent(5) {
            return (dice.pick(&["a", "b", "missing", "bad name"]), 0);
        }
        let topic = dice.pick(&existing);
        let index = dice.mostly(0, 50, &Vec::from_iter(0..self.topics[topic].replicas.len() as i32));
        (topic, dice.mostly(index, 4, &[-1, 9]))
    }

    /// Picks a few partitions and a broker, usually the leader of the first partition.
    fn partitions(&self, dice: &Dice) -> (i32, Partitions) {
        let all = dice.few(|| self.partition(dice));
        let mut topics = Partitions::new();
        for (topic, index) in &all {
            match topics.iter_mut().find(|(name, _)| name == topic) {
                Some((_, indexes)) if indexes.contains(index) && dice.percent(90) => {}
                Some((_, indexes)) => indexes.push(*index),
                None => topics.push((topic, vec![*index])),
            }
        }
        (self.leader_mostly(dice, all[0]), topics)
    }

    /// Like `partitions`, but without duplicates.
    fn distinct_partitions(&self, dice: &Dice) -> (i32, Partitions) {
        let (broker, mut topics) = self.partitions(dice);
        for (_, indexes) in &mut topics {
            indexes.sort_unstable();
            indexes.dedup();
        }
        (broker, topics)
    }

    fn leader_mostly(&self, dice: &Dice, (topic, index): (&str, i32)) -> i32 {
        let leader = self.replicas(topic, index).first().unwrap_or(&1);
        dice.mostly(*leader, 12, &BROKERS)
    }
}

fn any_broker(dice: &Dice) -> To {
    To::Broker(dice.pick(&BROKERS))
}

/// Picks a destination and a group, usually the first group at its coordinator.
fn group(dice: &Dice) -> (To, &'static str) {
    let others = [
        (To::NotCoordinator, GROUPS[0]),
        (To::Coordinator, GROUPS[1]),
        (To::CoordinatorOfEmptyId, ""),
    ];
    dice.mostly((To::Coordinator, GROUPS[0]), 9, &others)
}
