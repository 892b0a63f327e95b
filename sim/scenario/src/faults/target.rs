//! The targets of faults, and their text form.

use core::fmt;

use super::id::{Phrase, quoted_length};
use crate::toml_file::keys::Type;
use crate::toml_file::reader::Value;
use crate::toml_file::section::Field;
use crate::toml_file::writer::text;

/// The metadata partition. Its leader is the active controller, and its followers are the standby controllers.
const METADATA: &str = "__cluster_metadata/0";

/// The client name for the command of `--exec` and for all clients of `trial serve`. It takes no instance number.
pub const EXTERNAL: &str = "external";

/// The nodes that a fault affects, resolved when the fault begins.
#[derive(Clone, PartialEq, Eq, Debug, Default, Hash)]
pub enum Target {
    /// A broker by its id.
    Broker(u32),
    /// A dedicated controller by number, from 1.
    ControllerNode(u32),
    /// The leader of a partition.
    LeaderOf(String, i32),
    /// The running follower of a partition that has the lowest id.
    FollowerOf(String, i32),
    /// A second follower of a partition: the next after [`Target::FollowerOf`] or, while a follower is down, the
    /// running one with the lowest id.
    AnotherFollowerOf(String, i32),
    /// The active controller.
    Controller,
    /// The running voter of the metadata quorum that has the lowest id and is not the active controller.
    StandbyController,
    /// Every broker and controller.
    #[default]
    All,
    /// The coordinator of a consumer group.
    CoordinatorOf(String),
    /// All clients of one program instance, written `<name>/<index>` with the index from 1. `<name>/*` means all
    /// instances, and [`EXTERNAL`] the external clients.
    Client(String),
    /// A random broker, drawn from the seed when the fault begins. Different numbers, counted from 0, denote different
    /// brokers.
    AnyBroker(u32),
    /// A list of targets, which is never nested.
    Several(Vec<Target>),
    /// The coordinator of a transactional id.
    TransactionCoordinatorOf(String),
    /// The brokers and dedicated controllers in a zone.
    Zone(String),
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Broker(number) => write!(f, "broker {number}"),
            Target::ControllerNode(number) => write!(f, "controller {number}"),
            Target::LeaderOf(topic, partition) => write!(f, "leader of {topic}/{partition}"),
            Target::FollowerOf(topic, partition) => write!(f, "a follower of {topic}/{partition}"),
            Target::AnotherFollowerOf(topic, partition) => write!(f, "another follower of {topic}/{partition}"),
            Target::Controller => f.write_str("the controller"),
            Target::StandbyController => f.write_str("a standby controller"),
            Target::CoordinatorOf(group) => write!(f, "the coordinator of {}", Phrase::Target.write(group)),
            Target::TransactionCoordinatorOf(id) => {
                write!(f, "the transaction coordinator of {}", Phrase::Target.write(id))
            }
            Target::Zone(zone) => write!(f, "zone {zone}"),
            Target::All => f.write_str("all"),
            Target::Client(name) => write!(f, "client {name}"),
            Target::AnyBroker(0) => f.write_str("any broker"),
            Target::AnyBroker(_) => f.write_str("another broker"),
            Target::Several(targets) => {
                for (part, target) in targets.iter().enumerate() {
                    let before = if part == 0 { "" } else { " and " };
                    write!(f, "{before}{target}")?;
                }
                Ok(())
            }
        }
    }
}

impl Target {
    /// The targets of a list, or the target itself.
    pub fn each(&self) -> &[Target] {
        match self {
            Target::Several(targets) => targets,
            one => core::slice::from_ref(one),
        }
    }

    pub(crate) fn is_client(&self) -> bool {
        matches!(self, Target::Client(_))
    }

    /// Whether this target names the program instance, directly or with `<name>/*`.
    pub fn names_program(&self, instance: &str) -> bool {
        let Target::Client(name) = self else { return false };
        name == instance || name.strip_suffix('*').is_some_and(|group| instance.starts_with(group))
    }

    pub(crate) fn is_instance_of(&self, group: &str) -> bool {
        matches!(self, Target::Client(name) if name.split('/').next() == Some(group))
    }
}

/// Help text: an example of each form of target, and its meaning.
pub const TARGETS: [(&str, &str); 17] = [
    ("broker 2", "a broker by its id"),
    ("controller 1", "a dedicated controller by number, from 1"),
    ("leader of orders/0", "the leader of a partition"),
    ("a follower of orders/0", "the running follower with the lowest number"),
    (
        "another follower of orders/0",
        "the running follower with the second-lowest number; while a follower is down, the running one with the lowest",
    ),
    (
        "the controller",
        "the active controller; also `leader of __cluster_metadata/0`",
    ),
    (
        "a standby controller",
        "the first running voter that is not active; also `a follower of __cluster_metadata/0`",
    ),
    (
        "the coordinator of billing",
        "the coordinator of a consumer group; put the group id in double quotes if it contains the word `a`, `the` or \
         `and`",
    ),
    (
        "the transaction coordinator of job-1",
        "the coordinator of a transactional id; simulated clients append their number to the configured id",
    ),
    (
        "client checkout/1",
        "a program by name and number, with all of its clients",
    ),
    ("client checkout/*", "all programs of that name"),
    (
        "client external",
        "the command of `--exec`, or all clients of `trial serve`; only for network and message faults",
    ),
    (
        "zone a",
        "every broker and dedicated controller in one of the cluster's `zones`, but not its clients",
    ),
    ("all", "every broker and controller"),
    (
        "any broker",
        "a random broker, chosen by the seed; also `random`. If both ends of a link say this, they mean the same \
         broker",
    ),
    (
        "another broker",
        "a random broker other than `any broker`, for the other end of a link or the other side of a partition",
    ),
    (
        "broker 1 and the controller",
        "several targets at once. A list works too: `[\"random\", \"random\"]` means two different brokers",
    ),
];

impl Field for Target {
    fn read(value: &Value<'_>) -> Option<Target> {
        read(value)
    }

    fn write(&self, _: Type) -> Option<String> {
        Some(write(self))
    }
}

/// Reads a target, or a list of them.
pub(super) fn read(value: &Value<'_>) -> Option<Target> {
    if !value.is_list() {
        return read_text(value);
    }
    let targets: Vec<Option<Target>> = value.list()?.iter().map(read_text).collect();
    if targets.is_empty() {
        return value.reject("the list names no target", "name at least one: `[\"broker 1\"]`");
    }
    let targets: Vec<Target> = targets.into_iter().collect::<Option<_>>()?;
    Some(several(targets.iter().flat_map(Target::each).cloned().collect()))
}

fn read_text(value: &Value<'_>) -> Option<Target> {
    let text = value.text_such_as("name a target, such as `\"broker 1\"` or `\"leader of orders/0\"`")?;
    let target = parse(text);
    if target.is_none() {
        let hint = match text.split_once(' ').map_or(text, |(first, _)| first) {
            "client" => "a client program is `client <name>/<number>`, numbers from 1: `client app/1`",
            "transaction" => "write `the transaction coordinator of job-1`, with a transactional id",
            "zone" => "write `zone a`, with one of the `zones` of `[cluster]`",
            EXTERNAL => "write `client external`",
            "leader" | "a" | "another" | "follower" => {
                "write `leader of orders/0`, `a follower of orders/0` or `another follower of orders/0`: topic and partition"
            }
            _ => {
                "a target is `broker 2`, `controller 1`, `leader of orders/0`, `a follower of orders/0`, `the controller`, `a standby controller`, `the coordinator of billing`, `client app/1`, `any broker` or `all`; several are `broker 1 and the controller`"
            }
        };
        value.problem(format!("`{text}` is no target"), hint);
    }
    target
}

/// Parses the `Display` form of a [`Target`]. The articles "a" and "the" are optional.
pub fn parse(text: &str) -> Option<Target> {
    let mut words: Vec<&str> = Vec::new();
    let mut rest = text.trim_start();
    while !rest.is_empty() {
        let mut length = rest.find(char::is_whitespace).unwrap_or(rest.len());
        if words.ends_with(&["coordinator", "of"]) {
            length = quoted_length(rest).unwrap_or(length);
        }
        let word = &rest[..length];
        rest = rest[length..].trim_start();
        // Skip articles, except after `zone`, since a zone may be called `a`.
        if !matches!(word, "the" | "a") || matches!(words[..], ["zone"] | [.., "and", "zone"]) {
            words.push(word);
        }
    }
    let targets = words.split(|word| *word == "and").map(parse_one);
    targets.collect::<Option<_>>().map(several)
}

/// Combines targets into one, renumbering random brokers so that they are distinct.
fn several(mut targets: Vec<Target>) -> Target {
    let mut next = 0;
    for target in &mut targets {
        if let Target::AnyBroker(number) = target {
            *number = next.max(*number);
            next = *number + 1;
        }
    }
    match <[Target; 1]>::try_from(targets) {
        Ok([one]) => one,
        Err(targets) => Target::Several(targets),
    }
}

fn parse_one(words: &[&str]) -> Option<Target> {
    let partition = |part: &str| {
        let (topic, partition) = part.rsplit_once('/')?;
        let partition: u16 = partition.parse().ok()?;
        Some((topic.to_owned(), i32::from(partition)))
    };
    let id = |words: &[&str]| (!words.is_empty()).then(|| Phrase::Target.read(&words.join(" ")));
    match words {
        ["all"] => Some(Target::All),
        ["zone", name] => Some(Target::Zone((*name).to_owned())),
        ["any", "broker"] | ["random"] => Some(Target::AnyBroker(0)),
        ["another", "broker"] => Some(Target::AnyBroker(1)),
        ["controller"] | ["leader", "of", METADATA] => Some(Target::Controller),
        ["standby", "controller"] | ["follower", "of", METADATA] => Some(Target::StandbyController),
        ["controller", number] => Some(Target::ControllerNode(
            number.parse().ok().filter(|number| *number > 0)?,
        )),
        ["broker", id] => Some(Target::Broker(id.parse().ok()?)),
        ["leader", "of", part] => partition(part).map(|(topic, partition)| Target::LeaderOf(topic, partition)),
        ["another", "follower", "of", part] => {
            partition(part).map(|(topic, partition)| Target::AnotherFollowerOf(topic, partition))
        }
        ["follower", "of", part] => partition(part).map(|(topic, partition)| Target::FollowerOf(topic, partition)),
        ["coordinator", "of", group @ ..] => id(group).map(Target::CoordinatorOf),
        ["transaction", "coordinator", "of", producer @ ..] => id(producer).map(Target::TransactionCoordinatorOf),
        ["client", EXTERNAL] => Some(Target::Client(EXTERNAL.to_owned())),
        ["client", name] => {
            let (group, number) = name.rsplit_once('/')?;
            if number == "*" && !group.is_empty() {
                return Some(Target::Client((*name).to_owned()));
            }
            let number: u32 = number.parse().ok()?;
            (number > 0 && !group.is_empty()).then(|| Target::Client(format!("{group}/{number}")))
        }
        _ => None,
    }
}

/// A regular expression (ECMA-262) for the texts that [`parse`] accepts.
pub fn pattern() -> String {
    const NUMBER: &str = r"\+?0*[1-9][0-9]*";
    const PARTITION: &str = r"\S*/\+?[0-9]+";
    const ID: &str = r#"("([^"\\]|\\.)*"|(?!(the|a)(\s|$))\S+( (?!(the|a|and)(\s|$))\S+)*)"#;
    let forms = [
        &["(all|(any|another) broker|random)"][..],
        &["(standby )?controller"],
        &["controller", NUMBER],
        &["broker", r"\+?[0-9]+"],
        &["(leader|(another )?follower)", "of", PARTITION],
        &["(transaction )?coordinator", "of", ID],
        &["client", &format!(r"(\S+/({NUMBER}|\*)|{EXTERNAL})")],
    ];
    let forms = forms.map(|words| words.join(" "));
    // Articles may appear between any two words.
    let spaced = format!("({})", forms.join("|")).replace(' ', r"\s+((the|a)\s+)*");
    let one = format!(r"((the|a)\s+)*({spaced}|zone\s+(?!and(\s|$))\S+)(\s+(the|a))*");
    format!(r"^\s*{one}(\s+and\s+{one})*\s*$")
}

/// A target as a TOML string.
pub(super) fn write(target: &Target) -> String {
    text(&target.to_string())
}

/// The number of nodes that these targets denote, and those targets that are known before the fault begins.
/// `node_count` is the number of nodes in the cluster.
pub(super) fn affected<'a>(targets: impl IntoIterator<Item = &'a Target>, node_count: u32) -> (u32, Vec<Target>) {
    let mut nodes = 0;
    let mut known = Vec::new();
    let one_by_one = targets.into_iter().flat_map(Target::each);
    for target in one_by_one {
        nodes += if *target == Target::All { node_count } else { 1 };
        if matches!(target, Target::Broker(_) | Target::ControllerNode(_) | Target::Zone(_)) {
            known.push(target.clone());
        }
    }
    (nodes, known)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_reads_back_as_it_is_written() {
        for target in [
            Target::Broker(2),
            Target::ControllerNode(1),
            Target::LeaderOf("orders".to_owned(), 0),
            Target::FollowerOf("a/b".to_owned(), 7),
            Target::AnotherFollowerOf("orders".to_owned(), 0),
            Target::Controller,
            Target::CoordinatorOf("billing".to_owned()),
            Target::TransactionCoordinatorOf("job-1".to_owned()),
            Target::All,
            Target::Several(vec![Target::Zone("a".to_owned()), Target::Zone("the".to_owned())]),
            Target::Client("app/1".to_owned()),
            Target::AnyBroker(0),
            Target::AnyBroker(1),
            Target::Several(vec![
                Target::Controller,
                Target::LeaderOf("orders".to_owned(), 0),
                Target::AnyBroker(0),
                Target::AnyBroker(1),
                Target::AnyBroker(2),
            ]),
        ] {
            assert_eq!(parse(&target.to_string()), Some(target));
        }
    }

    #[test]
    fn some_targets_have_a_second_name() {
        for (text, target) in [
            ("random", Target::AnyBroker(0)),
            (
                "random and random",
                Target::Several(vec![Target::AnyBroker(0), Target::AnyBroker(1)]),
            ),
            ("leader of __cluster_metadata/0", Target::Controller),
            ("a follower of __cluster_metadata/0", Target::StandbyController),
        ] {
            assert_eq!(parse(text), Some(target), "{text}");
        }
    }

    #[test]
    fn what_is_no_target_is_none() {
        for text in [
            "",
            "broker",
            "broker -1",
            "broker two",
            "leader of orders",
            "leader orders/0",
            "client app",
            "client /1",
            "everybody",
            "zone",
            "any",
            "broker 1 and",
            "and broker 1",
            "broker 1 and 2",
            "leader of orders/-1",
        ] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    #[test]
    fn every_target_is_read_as_it_is_written() {
        for (text, _) in TARGETS {
            let target = parse(text).unwrap_or_else(|| panic!("{text}"));
            let plain = |text: &str| text.trim_start_matches("the ").to_owned();
            assert_eq!(plain(&target.to_string()), plain(text));
        }
    }
}
