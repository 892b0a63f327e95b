//! Resolves the argument of `--follow`: a node, a topic, a partition, a group, or records.

use broker_core::types::TopicName;
use sim_events::describe::CLUSTER_METADATA;
use sim_scenario::faults::FaultPlan;
use sim_scenario::faults::create_partitions::CreatePartitions;
use sim_scenario::nearest::nearest;
use sim_scenario::scenario::Scenario;
use sim_world::program::OwnProgram;
use sim_world::traced::Line;
use sim_world::world;

use super::FollowError;
use crate::observers::journey::RecordSelector;

/// The forms that `--follow` accepts, each with its description for `trial explain follow`.
pub const FORMS: &[(&str, &str)] = &[
    (
        "broker 2",
        "every event of a node, with the requests that it sends and receives; a controller is `controller 1`",
    ),
    (
        "checkout/1",
        "every event of a client, with its requests and their responses",
    ),
    ("checkout", "every event of all clients with that name"),
    (
        "billing",
        "every event of a group, of its coordinators and of its members",
    ),
    (
        "orders, orders/0",
        "every event about a topic or a partition, including `__consumer_offsets` and `__cluster_metadata`",
    ),
    (
        "uid:3047",
        "the journey of one record and of its retries and dead letters: sent, appended by each replica, committed, acknowledged, polled, processed, covered by a group's offset; or truncated, compacted, deleted",
    ),
    ("key:customer-17", "the journey of every record with a key"),
    (
        "orders/0@3046",
        "the journey of every record that was ever written at an offset",
    ),
    (
        "--since, --until",
        "a step (`5000`) or a simulated time (`12s`): only what happened between them",
    ),
];

/// Parses a record selector such as `key:customer-17`, `orders/0@3046` or `uid:3047`.
pub fn records(text: &str) -> Option<RecordSelector> {
    if let Some(key) = text.strip_prefix("key:") {
        return Some(RecordSelector::Key(key.to_owned()));
    }
    if let Some(uid) = text.strip_prefix("uid:") {
        return Some(RecordSelector::Uid(uid.trim().parse().ok()?));
    }
    let (partition, offset) = text.rsplit_once('@')?;
    let (topic, partition) = split_partition(partition)?;
    Some(RecordSelector::Offset {
        topic: topic.to_owned(),
        partition,
        offset: offset.parse().ok()?,
    })
}

/// Parses `orders/0`, or Kafka's spelling `orders-0`.
fn split_partition(text: &str) -> Option<(&str, u32)> {
    let (topic, number) = text.rsplit_once(['/', '-'])?;
    Some((topic, number.parse().ok()?))
}

/// The node, topic, partition or clients whose trace lines are printed.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Subject {
    /// A server, or a program with all of its clients. The name has no `client ` prefix.
    Node(String),
    Topic(String),
    /// A partition: `orders/0`.
    Partition(String),
    /// All clients with these names (`checkout` for `checkout/1` and `checkout/2`), and perhaps their group.
    Clients {
        group: Option<String>,
        names: Vec<String>,
    },
}

impl Subject {
    /// Looks a name up in a scenario, a user's programs and the fault plan. Clients and groups take precedence over a
    /// topic with their name.
    pub fn find(
        scenario: &Scenario,
        programs: &[OwnProgram],
        plan: &FaultPlan,
        name: &str,
    ) -> Result<Subject, FollowError> {
        let names = match scenario.admits_real_clients() {
            true => world::external::names(scenario),
            false => world::names(scenario, programs),
        };
        let nodes: Vec<String> = names.into_values().collect();
        if nodes.iter().any(|node| node == without_client(name)) {
            return Ok(Subject::Node(without_client(name).to_owned()));
        }

        let declared_workers: Vec<_> = programs.iter().filter_map(OwnProgram::promise).collect();
        let all_workers = || scenario.workers.iter().chain(&declared_workers);
        let workers = all_workers().filter(|workers| workers.group == name || workers.name == name);
        let others = scenario.producers.iter().map(|producers| &producers.name);
        let others = others.chain(scenario.consumers.iter().map(|consumers| &consumers.name));
        let others = others.chain(scenario.programs.iter().map(|programs| &programs.name));
        let undeclared = programs.iter().filter(|program| program.drains.is_none());
        let others = others.chain(undeclared.clone().map(|program| &program.name));
        let names = workers
            .map(|workers| &workers.name)
            .chain(others.filter(|other| *other == name));
        let names: Vec<String> = names.cloned().collect();
        if !names.is_empty() {
            // A program that does not declare its group may use a group named after itself.
            let may_be_group = !scenario.programs.is_empty() || undeclared.count() > 0;
            let is_group = may_be_group || all_workers().any(|workers| workers.group == name);
            let group = is_group.then(|| name.to_owned());
            return Ok(Subject::Clients { group, names });
        }

        let topics = topics(scenario, plan);
        let partitions = |topic: &str| {
            let sizes = topics.iter().filter(|(known, _)| *known == topic);
            sizes.map(|(_, partitions)| *partitions).max()
        };
        if partitions(name).is_some() {
            return Ok(Subject::Topic(name.to_owned()));
        }
        let hint = match split_partition(name).and_then(|(topic, number)| Some((topic, number, partitions(topic)?))) {
            Some((topic, number, count)) if number < count => {
                return Ok(Subject::Partition(format!("{topic}/{number}")));
            }
            Some((topic, _, count)) => format!("the last partition of {topic} is `{topic}/{}`", count - 1),
            None => {
                let topics = topics
                    .iter()
                    .flat_map(|(topic, _)| [(*topic).to_owned(), format!("{topic}/0")]);
                let groups = all_workers().map(|workers| workers.group.clone());
                let known: Vec<String> = nodes.into_iter().chain(topics).chain(groups).collect();
                match nearest(name, known.iter().map(String::as_str)) {
                    Some(near) => format!("did you mean `{near}`?"),
                    None => "`broker 2`, `checkout/1` for a client, `orders` for a topic, `orders/0` for a partition, \
                             `billing` for a group; `key:customer-17`, `orders/0@3046` or `uid:3047` for records"
                        .to_owned(),
                }
            }
        };
        Err(FollowError {
            message: format!("nothing in this scenario is called `{name}`"),
            hint: Some(hint),
        })
    }

    /// Whether a trace line is about this subject.
    pub fn is_in(&self, line: &Line) -> bool {
        let (node, text) = (without_client(&line.node), line.text.as_str());
        match self {
            // A program's additional clients are named after it, followed by one more word.
            Subject::Node(name) => node
                .strip_prefix(name)
                .is_some_and(|rest| rest.is_empty() || rest.starts_with(' ')),
            Subject::Partition(name) => mentions(text, name).next().is_some(),
            Subject::Topic(name) => {
                mentions(text, name).any(|(before, after)| before.ends_with("topic ") || after.starts_with('/'))
            }
            Subject::Clients { group, names } => {
                let is_client = node
                    .split_once('/')
                    .is_some_and(|(name, _)| names.iter().any(|known| known == name));
                let is_group = |group: &String| mentions(text, &format!("group {group}")).next().is_some();
                is_client || group.as_ref().is_some_and(is_group)
            }
        }
    }
}

/// Every topic, with each number of partitions that it can have.
fn topics<'a>(scenario: &'a Scenario, plan: &'a FaultPlan) -> Vec<(&'a str, u32)> {
    let offsets = scenario.cluster.config.offsets_topic_num_partitions;
    let transactions = scenario.cluster.config.transaction_state_log_num_partitions;
    let share_state = scenario.cluster.config.share_coordinator_state_topic_num_partitions;
    let internal = [
        (TopicName::CONSUMER_OFFSETS, offsets),
        (TopicName::TRANSACTION_STATE, transactions),
        (TopicName::SHARE_GROUP_STATE, share_state),
        (CLUSTER_METADATA, 1),
    ];
    let declared = scenario
        .topics
        .iter()
        .map(|topic| (topic.name.as_str(), topic.partitions));
    let grown = plan
        .iter()
        .filter_map(|planned| planned.fault.of_kind::<CreatePartitions>());
    let grown = grown.map(|fault| (fault.topic.as_str(), fault.partitions));
    declared.chain(grown).chain(internal).collect()
}

/// A client is `client checkout/1` in traces and `checkout/1` in its scenario.
fn without_client(name: &str) -> &str {
    name.strip_prefix("client ").unwrap_or(name)
}

/// The text before and after each occurrence of `name` as a whole name. `orders/1` does not match in `orders/12` or
/// `my-orders/1`, nor in `client orders/1` or `key orders/1`, which are not partitions.
fn mentions<'a>(text: &'a str, name: &'a str) -> impl Iterator<Item = (&'a str, &'a str)> {
    let is_part_of_name = |letter: char| letter.is_alphanumeric() || matches!(letter, '-' | '_' | '.');
    let matches = text.match_indices(name);
    let matches = matches.map(move |(start, _)| (&text[..start], &text[start + name.len()..]));
    matches.filter(move |(before, after)| {
        let is_full_name = !before.ends_with(is_part_of_name) && !after.starts_with(is_part_of_name);
        is_full_name && !before.ends_with("client ") && !before.ends_with("key ")
    })
}

#[cfg(test)]
mod tests {
    use sim_scenario::nemesis;
    use sim_scenario::scenario::parse::parse;
    use sim_world::program::Instances;

    use super::*;

    const SCENARIO: &str = r#"
cluster = { brokers = 12, dedicated_controllers = 3 }
topics = [{ name = "orders", partitions = 13 }]
producers = [{ name = "app", topic = "orders", rate = 1, count = 2 }]
workers = [{ name = "billers", group = "billing", topics = ["orders"] }]
faults = [{ at = "1s", create_partitions = { topic = "orders", partitions = 15 } }]
"#;

    fn find(name: &str) -> Result<Subject, String> {
        let scenario = parse("test", "test.toml", SCENARIO).expect("it is valid").scenario;
        let mut shipping = OwnProgram::new("shippers".to_owned(), Instances::of(2), |_| async {});
        shipping.drains = Some(("shipping".to_owned(), vec!["orders".to_owned()]));
        let audit = OwnProgram::new("audit".to_owned(), Instances::of(1), |_| async {});
        let found = Subject::find(&scenario, &[shipping, audit], &nemesis::plan(&scenario, 0), name);
        found.map_err(|error| error.hint.expect("there is always one"))
    }

    #[test]
    fn names_are_looked_up() {
        let node = |name: &str| Ok(Subject::Node(name.to_owned()));
        let topic = |name: &str| Ok(Subject::Topic(name.to_owned()));
        let partition = |name: &str| Ok(Subject::Partition(name.to_owned()));
        let hint = |hint: &str| Err(hint.to_owned());
        for (name, subject) in [
            ("broker 1", node("broker 1")),
            ("controller 3", node("controller 3")),
            ("app/2", node("app/2")),
            ("client app/2", node("app/2")),
            ("orders", topic("orders")),
            ("orders/12", partition("orders/12")),
            ("orders-12", partition("orders/12")),
            ("orders/14", partition("orders/14")),
            ("orders/15", hint("the last partition of orders is `orders/14`")),
            ("__consumer_offsets", topic("__consumer_offsets")),
            ("__consumer_offsets/1", partition("__consumer_offsets/1")),
            ("__cluster_metadata", topic("__cluster_metadata")),
            ("__cluster_metadata-0", partition("__cluster_metadata/0")),
            ("shippers/2", node("shippers/2")),
            ("shiping", hint("did you mean `shipping`?")),
            ("borker 1", hint("did you mean `broker 1`?")),
        ] {
            assert_eq!(find(name), subject, "{name}");
        }
    }

    #[test]
    fn lines_are_matched_by_whole_names() {
        for (name, node, text, is_in) in [
            ("orders/1", "broker 1", "appended offset 1 to orders/1 as leader", true),
            ("orders/1", "broker 1", "orders/12, orders/1", true),
            ("orders/1", "broker 1", "appended offset 1 to orders/12", false),
            ("orders/1", "broker 1", "appended offset 1 to my-orders/1", false),
            (
                "orders/1",
                "broker 1",
                "accepted a connection from client orders/1",
                false,
            ),
            ("orders", "broker 1", "appended offset 1 to orders/12", true),
            ("orders", "client app/1", "sent uid 1 to topic orders", true),
            ("orders", "client app/1", "sent uid 1 to topic orders.retry", false),
            ("orders", "broker 1", "group orders is stable", false),
            ("broker 1", "broker 12", "started", false),
            ("billers/1", "client billers/1 producer", "started", true),
            ("app", "client app/2", "started", true),
            ("billing", "client billers/1", "started", true),
            ("billing", "broker 1", "group billing is stable", true),
            ("billing", "broker 1", "group billing-2 is stable", false),
            ("shipping", "client shippers/2", "started", true),
            ("shipping", "broker 1", "group shipping is stable", true),
            ("shippers", "broker 1", "group shipping is stable", false),
            ("audit", "audit/1", "says INFO: hello", true),
            ("audit", "broker 1", "group audit is stable", true),
        ] {
            let line = Line {
                node: node.to_owned(),
                text: text.to_owned(),
                ..Line::default()
            };
            assert_eq!(find(name).expect(name).is_in(&line), is_in, "{name} in {line}");
        }
    }

    #[test]
    fn records_are_named_by_key_offset_or_uid() {
        let offset = |topic: &str, partition, offset| {
            Some(RecordSelector::Offset {
                topic: topic.to_owned(),
                partition,
                offset,
            })
        };
        for (text, selector) in [
            ("key:customer-17", Some(RecordSelector::Key("customer-17".to_owned()))),
            ("key:a@b/1", Some(RecordSelector::Key("a@b/1".to_owned()))),
            ("uid:3047", Some(RecordSelector::Uid(3047))),
            ("orders/0@3046", offset("orders", 0, 3046)),
            ("a/b/2@5", offset("a/b", 2, 5)),
            ("orders/0", None),
            ("broker 1", None),
            ("uid:first", None),
            ("orders@5", None),
        ] {
            assert_eq!(records(text), selector, "{text}");
        }
    }
}
