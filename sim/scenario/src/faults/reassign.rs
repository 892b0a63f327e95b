//! `reassign`: an operator moves replicas between brokers.

use core::time::Duration;
use std::collections::BTreeSet;

use super::kind_keys::{kind, weight};
use super::layout::{Assignment, Member, Planner, Procedure};
use super::{
    Applied, BROKER_ID, Draw, Entry, Fault, FaultContext, FaultKind, Primitives, Target, ValidationError, below,
};
use crate::toml_file::keys::{Default::*, Rule, Section, Type, key, optional};
use crate::toml_file::reader::{self, Table};
use crate::toml_file::writer::{inline, list, text};

pub const ENTRY: Entry = Entry {
    key: kind("reassign", Type::Table(&SECTION), SECTION.meaning),
    allows: "a leader that is removed or replaced may lose writes at acks=0 or acks=1 (`lost-write`), and its producers \
             retry. A coordinator moves with its partition of an internal topic",
    examples: &[
        "{ topic = \"orders\", brokers = [1, 2, 3], replication_factor = 2, throttle = \"10000000B/s\" }",
        "{ drain = 2, elect_leaders = false }",
        "{ partitions = [{ topic = \"orders\", partition = 0, replicas = [3, 1] }] }",
        "{ file = \"plan.json\" }",
    ],
    read,
    drawn: &[weight(
        "reassign",
        "0",
        "spread a topic, drain a broker or move one partition, with or without a throttle",
    )
    .on_others(draw)],
};

const BROKERS: Type = Type::NonEmpty(&BROKER_ID);

const SECTION: Section = Section {
    name: "faults.reassign",
    meaning: "moves replicas as `kafka-reassign-partitions.sh` does, and removes the throttle when no move is left",
    rules: &[
        Rule::AtLeastOne(&["topic", "drain", "partitions", "file"]),
        Rule::Excludes(
            "partitions",
            &["topic", "drain", "brokers", "replication_factor", "file"],
        ),
        Rule::Excludes("file", &["topic", "drain", "brokers", "replication_factor"]),
        Rule::Excludes("drain", &["replication_factor"]),
    ],
    keys: &[
        key(
            "topic",
            Type::String,
            Words("all, with `drain`"),
            "the topic to spread evenly, or to drain a broker of",
        ),
        optional("drain", BROKER_ID, "the broker whose replicas move to the others"),
        key(
            "brokers",
            BROKERS,
            Words("all that have joined"),
            "the brokers that may get replicas",
        ),
        key(
            "replication_factor",
            Type::Whole(1, 100),
            Words("unchanged"),
            "the new number of replicas",
        ),
        optional("partitions", Type::NonEmptyTables(&PARTITION), "an explicit plan"),
        optional(
            "file",
            Type::String,
            "a plan in the JSON of Kafka's tool, relative to the scenario file",
        ),
        optional(
            "throttle",
            Type::Bandwidth,
            "the rate at which each broker sends and receives the copies",
        ),
        key(
            "elect_leaders",
            Type::Boolean,
            Value("true"),
            "elect the preferred leaders when the move has ended",
        ),
    ],
};

const PARTITION: Section = Section {
    name: "faults.reassign.partitions",
    meaning: "the target of one partition",
    rules: &[],
    keys: &[
        key("topic", Type::String, Required, "its topic"),
        key("partition", Type::Whole(0, 1_000_000), Required, "its number"),
        key("replicas", BROKERS, Required, "its brokers, the preferred leader first"),
    ],
};

/// Reassigns replicas, after waiting until all brokers that have joined are registered.
#[derive(Clone, PartialEq, Debug)]
pub struct Reassign {
    pub plan: Plan,
    pub procedure: Procedure,
}

/// Which replicas move to which brokers. An empty `brokers` list means all brokers.
#[derive(Clone, PartialEq, Debug)]
pub enum Plan {
    Spread {
        topic: String,
        brokers: Vec<u32>,
        replication_factor: Option<u32>,
    },
    Drain {
        broker: u32,
        topic: Option<String>,
        brokers: Vec<u32>,
    },
    Explicit(Vec<Assignment>),
    /// The path of a plan file. Loading the scenario replaces this variant with the file's content.
    File(String),
}

impl Plan {
    /// The new assignments of the partitions that change. A partition stays as it is if there are too few brokers for
    /// it.
    fn moves(&self, mut members: Vec<Member>, current: Vec<Assignment>) -> Vec<Assignment> {
        let allows = |brokers: &[u32], member: &Member| brokers.is_empty() || brokers.contains(&member.id);
        let mut target = current.clone();
        match self {
            Plan::Spread {
                topic,
                brokers,
                replication_factor,
            } => {
                members.retain(|member| allows(brokers, member));
                target.retain(|partition| partition.topic == *topic);
                let mut planner = Planner::new(&members, &target);
                target.retain_mut(|Assignment { replicas, .. }| {
                    let count = replication_factor.map_or(replicas.len(), |count| count as usize);
                    planner.fit(replicas, count)
                });
                planner.balance(&mut target);
            }
            Plan::Drain { broker, topic, brokers } => {
                members.retain(|member| member.id != *broker && allows(brokers, member));
                let mut planner = Planner::new(&members, &target);
                target.retain_mut(|partition| {
                    let count = partition.replicas.len();
                    topic.as_ref().is_none_or(|topic| partition.topic == *topic)
                        && partition.replicas.contains(broker)
                        && planner.fit(&mut partition.replicas, count)
                });
            }
            Plan::Explicit(partitions) => {
                let is_member = |broker: &u32| members.iter().any(|member| member.id == *broker);
                target.clone_from(partitions);
                target.retain(|partition| partition.replicas.iter().all(is_member));
            }
            Plan::File(_) => target.clear(),
        }
        let current: BTreeSet<_> = current
            .iter()
            .map(|one| (&one.topic, one.partition, &one.replicas))
            .collect();
        target.retain(|one| !current.contains(&(&one.topic, one.partition, &one.replicas)));
        target
    }
}

impl FaultKind for Reassign {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        let numbers = |brokers: &[u32]| list(brokers.iter().map(u32::to_string));
        let among = |brokers: &[u32]| (!brokers.is_empty()).then(|| format!("brokers = {}", numbers(brokers)));
        let of_topic = |topic: &String| format!("topic = {}", text(topic));
        let plan = match &self.plan {
            Plan::Spread {
                topic,
                brokers,
                replication_factor,
            } => {
                let count = replication_factor.map(|count| format!("replication_factor = {count}"));
                [Some(of_topic(topic)), among(brokers), count]
            }
            Plan::Drain { broker, topic, brokers } => [
                Some(format!("drain = {broker}")),
                topic.as_ref().map(of_topic),
                among(brokers),
            ],
            Plan::Explicit(partitions) => {
                let tables = partitions.iter().map(|one| {
                    let (topic, replicas) = (of_topic(&one.topic), numbers(&one.replicas));
                    format!("{{ {topic}, partition = {}, replicas = {replicas} }}", one.partition)
                });
                [Some(format!("partitions = {}", list(tables))), None, None]
            }
            Plan::File(name) => [Some(format!("file = {}", text(name))), None, None],
        };
        let procedure = [
            self.procedure.throttle.map(|rate| format!("throttle = \"{rate}B/s\"")),
            (!self.procedure.elect_leaders).then(|| "elect_leaders = false".to_owned()),
        ];
        inline(plan.into_iter().chain(procedure).flatten())
    }

    fn text(&self, _: &dyn Fn(&Target) -> String) -> String {
        match &self.plan {
            Plan::Spread {
                topic,
                replication_factor: Some(count),
                ..
            } => format!("reassign {topic} with replication factor {count}"),
            Plan::Spread { topic, brokers, .. } if brokers.is_empty() => format!("spread {topic} over all brokers"),
            Plan::Spread { topic, brokers, .. } => format!("move {topic} to brokers {brokers:?}"),
            Plan::Drain { broker, .. } => format!("drain broker {broker}"),
            Plan::Explicit(partitions) => match &partitions[..] {
                [one] => format!("move {}/{} to brokers {:?}", one.topic, one.partition, one.replicas),
                all => format!("move {} partitions", all.len()),
            },
            Plan::File(name) => format!("reassign as in {name}"),
        }
    }

    fn problems(&self, _: Duration, scenario: &FaultContext) -> Vec<ValidationError> {
        match &self.plan {
            Plan::Spread {
                topic,
                brokers,
                replication_factor,
            } => {
                let declared = scenario.topic(topic).map(|topic| topic.replication_factor.into());
                let mut found = ValidationError::of("reassign.topic", scenario.partition_exists(topic, 0));
                found.extend(unknown_brokers("reassign.brokers", brokers, scenario));
                let (key, count) = match brokers.len() {
                    0 => ("reassign.replication_factor", scenario.brokers),
                    count => ("reassign.brokers", count as u32),
                };
                found.extend(too_few(key, topic, replication_factor.or(declared).unwrap_or(1), count));
                found
            }
            Plan::Drain { broker, topic, brokers } => {
                let mut found = unknown_brokers("reassign.drain", &[*broker], scenario);
                found.extend(unknown_brokers("reassign.brokers", brokers, scenario));
                if let Some(topic) = topic {
                    found.extend(ValidationError::of(
                        "reassign.topic",
                        scenario.partition_exists(topic, 0),
                    ));
                }
                let others = scenario.broker_ids.iter().copied().filter(|id| id != broker);
                let count = others.filter(|id| brokers.is_empty() || brokers.contains(id)).count();
                let topics = scenario.topics.iter();
                let drained = topics.filter(|info| topic.as_ref().is_none_or(|topic| info.name == *topic));
                if let Some(widest) = drained.max_by_key(|info| info.replication_factor) {
                    found.extend(too_few(
                        "reassign.drain",
                        &widest.name,
                        widest.replication_factor.into(),
                        count as u32,
                    ));
                }
                found
            }
            Plan::Explicit(partitions) => {
                let (mut found, mut seen) = (Vec::new(), BTreeSet::new());
                for (index, one) in partitions.iter().enumerate() {
                    let path = format!("reassign.partitions.{index}");
                    found.extend(ValidationError::of(
                        &path,
                        scenario.partition_exists(&one.topic, one.partition as i32),
                    ));
                    found.extend(unknown_brokers(&format!("{path}.replicas"), &one.replicas, scenario));
                    if !seen.insert((&one.topic, one.partition)) {
                        let message = format!("the plan has {}/{} twice", one.topic, one.partition);
                        found.push(ValidationError::new(path, message, "keep one of them"));
                    }
                }
                found
            }
            Plan::File(_) => Vec::new(),
        }
    }

    fn why_no_duration(&self) -> Option<(&'static str, &'static str)> {
        Some((
            "a move takes as long as its copies do",
            "remove `for`; `cancel_reassignment` ends a move early",
        ))
    }

    fn waits(&self, world: &dyn Primitives) -> bool {
        world.members().iter().any(|member| !member.is_registered)
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let moves = self.plan.moves(world.members(), world.assignments());
        Applied::at_once_if(world.reassign(moves, self.procedure))
    }
}

fn unknown_brokers(path: &str, brokers: &[u32], scenario: &FaultContext) -> Vec<ValidationError> {
    let mut seen = BTreeSet::new();
    let check = |broker: &u32| match seen.insert(*broker) {
        true => scenario.target_exists(&Target::Broker(*broker)),
        false => Err((
            format!("broker {broker} is listed twice"),
            "list each broker once".to_owned(),
        )),
    };
    ValidationError::of(path, brokers.iter().try_for_each(check))
}

fn too_few(path: &str, topic: &str, replicas: u32, brokers: u32) -> Option<ValidationError> {
    let message = format!("`{topic}` needs {replicas} brokers for its replicas, but the plan leaves it {brokers}");
    let hint =
        "lower the replication factor, or declare `spare_brokers` in `[cluster]` and start them with `add_brokers`";
    (replicas > brokers).then(|| ValidationError::new(path, message, hint))
}

/// Draws a reassignment. The replication factor never drops below the declared one, for which `min.insync.replicas` was
/// chosen.
fn draw(draw: &Draw<'_>) -> Option<Fault> {
    let (topic, all) = (draw.topic()?, draw.scenario.brokers);
    let mut bits = draw.other_bits;
    let mut next = |bound: u32| {
        bits = bits.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29);
        below(bits, bound.into()) as u32
    };
    let count = (u32::from(topic.replication_factor) + u32::from(next(4) == 0)).min(all);
    let mut brokers = draw.scenario.broker_ids.clone();
    let plan = match next(4) {
        0 => Plan::Drain {
            broker: brokers[next(all) as usize],
            topic: None,
            brokers: Vec::new(),
        },
        1 => Plan::Explicit(vec![Assignment {
            partition: next(topic.partitions),
            replicas: (0..count)
                .map(|taken| brokers.remove(next(all - taken) as usize))
                .collect(),
            topic: topic.name,
        }]),
        _ => {
            for dropped in 0..next(all - count + 1) {
                brokers.remove(next(all - dropped) as usize);
            }
            Plan::Spread {
                topic: topic.name,
                brokers,
                replication_factor: Some(count),
            }
        }
    };
    let procedure = Procedure {
        throttle: (draw.severity < 0.5).then(|| 1_000 << (draw.severity * 20.0) as u32),
        elect_leaders: next(2) == 0,
    };
    let fault = Reassign { plan, procedure };
    fault
        .problems(Duration::ZERO, draw.scenario)
        .is_empty()
        .then(|| fault.into())
}

fn read(value: &reader::Value<'_>) -> Option<Fault> {
    let table = value.table()?;
    let string = |name| table.get(name).and_then(|value| value.text().map(str::to_owned));
    let brokers = table
        .get("brokers")
        .and_then(|value| numbers(&value))
        .unwrap_or_default();
    let procedure = Procedure {
        throttle: table.get("throttle").and_then(|value| value.bytes()),
        elect_leaders: table.or_default("elect_leaders", |value| value.boolean()),
    };
    let given = table.given(&["topic", "drain", "brokers", "replication_factor", "partitions", "file"]);
    let given: Vec<&str> = given.into_iter().map(|(name, _)| name).collect();
    for rule in SECTION.rules {
        if let Rule::Excludes(name, others) = rule
            && given.contains(name)
            && let Some(other) = others.iter().find(|other| given.contains(other))
        {
            let message = format!("`{name}` and `{other}` exclude each other");
            table
                .get(other)?
                .problem(message, "remove one of them, or write a `[[faults]]` for each");
            return None;
        }
    }
    let plan = if let Some(value) = table.get("partitions") {
        let partitions: Vec<_> = value.tables().iter().map(read_partition).collect();
        if partitions.is_empty() {
            return value.reject("the plan has no partitions", "add one, or remove the fault");
        }
        Plan::Explicit(partitions.into_iter().collect::<Option<_>>()?)
    } else if given.contains(&"file") {
        Plan::File(string("file")?)
    } else if let Some(broker) = table.get("drain") {
        let (broker, topic) = (broker.count()?, string("topic"));
        Plan::Drain { broker, topic, brokers }
    } else if given.contains(&"topic") {
        Plan::Spread {
            topic: string("topic")?,
            brokers,
            replication_factor: table.get("replication_factor").and_then(|value| value.count()),
        }
    } else {
        return table.reject(
            "the reassignment does not say what moves",
            "add `topic`, `drain`, `partitions` or `file`",
        );
    };
    Some(Reassign { plan, procedure }.into())
}

fn read_partition(table: &Table<'_>) -> Option<Assignment> {
    let topic = table.required("topic").and_then(|value| value.text());
    let partition = table.required("partition").and_then(|value| value.count());
    let replicas = table.required("replicas").and_then(|value| numbers(&value));
    Some(Assignment {
        topic: topic?.to_owned(),
        partition: partition?,
        replicas: replicas?,
    })
}

fn numbers(value: &reader::Value<'_>) -> Option<Vec<u32>> {
    let numbers = value
        .list()?
        .iter()
        .map(reader::Value::count)
        .collect::<Option<Vec<u32>>>()?;
    (!numbers.is_empty()).then_some(numbers)
}
