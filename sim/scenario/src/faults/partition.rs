//! `partition`: groups of nodes cannot reach each other.

use sim_events::history::Effect;

use super::active_fault::Cut;
use super::kind_keys::{kind, weight};
use super::{Applied, Draw, Entry, Fault, FaultContext, FaultKind, Node, Primitives, Target, target};
use crate::toml_file::keys::Type::{self, NonEmpty};
use crate::toml_file::reader::Value;
use crate::toml_file::writer::list;

pub const ENTRY: Entry = Entry {
    key: kind(
        "partition",
        NonEmpty(&NonEmpty(&Type::Target)),
        "splits the network: nodes in different groups cannot reach each other, and nodes in no group reach \
         everyone. A single group is isolated from all other brokers and controllers",
    ),
    allows: "an isolated leader keeps accepting writes at acks=0 and acks=1, and loses them once another leader is \
             elected (`lost-write`). A producer retries sends whose responses are lost; with `enable.idempotence` = \
             false that can duplicate or reorder records (`duplicate`, `nonmonotonic-send`). A member that cannot \
             reach its coordinator is removed from its group (`reprocessed`, `overlapping-owners`)",
    examples: &["[[\"broker 1\", \"client app/1\"], [\"broker 2\", \"another follower of orders/5\"]]"],
    read: |value| read(value).map(|groups| Partition(groups).into()),
    drawn: &[
        weight("partition", "2", "isolate some nodes from the others").on_nodes(draw),
        weight("partial_partition", "0", "cut only the link between two nodes").on_nodes(|draw| {
            let (free, other) = draw.two_nodes()?;
            Some(Partition(vec![vec![other], vec![free]]).into())
        }),
        weight(
            "isolate_zone",
            "0",
            "isolate a zone from the other nodes, within `max_concurrent`",
        )
        .on_nodes(|draw| Some(Partition(vec![vec![draw.zone()?]]).into())),
    ],
};

/// Nodes in different groups cannot reach each other, and nodes in no group can reach all nodes. A single group is cut
/// off from all other brokers and controllers, but not from clients.
#[derive(Clone, PartialEq, Debug)]
pub struct Partition(pub Vec<Vec<Target>>);

impl FaultKind for Partition {
    fn entry(&self) -> &'static Entry {
        &ENTRY
    }

    fn write(&self) -> String {
        list(self.0.iter().map(|group| list(group.iter().map(target::write))))
    }

    fn text(&self, name: &dyn Fn(&Target) -> String) -> String {
        let group = |group: &Vec<Target>| group.iter().map(name).collect::<Vec<_>>().join(", ");
        match self.0.as_slice() {
            [alone] => format!("isolate {}", group(alone)),
            groups => format!("partition {}", groups.iter().map(group).collect::<Vec<_>>().join(" | ")),
        }
    }

    fn is_on_network(&self) -> bool {
        true
    }

    fn targets(&self) -> Vec<(String, &Target)> {
        let groups = self.0.iter().enumerate();
        let members = groups.flat_map(|(group, members)| {
            let member = move |(index, member)| (format!("partition.{group}.{index}"), member);
            members.iter().enumerate().map(member)
        });
        members.collect()
    }

    fn never_fires(&self, scenario: &FaultContext) -> Option<String> {
        let mut members = self.0.iter().flatten();
        members
            .find_map(|target| scenario.too_few_replicas(target))
            .or_else(|| why_no_link_is_cut(&self.0, scenario.servers()))
    }

    fn needs(&self) -> Option<&Target> {
        match &self.0[..] {
            [alone] | [alone, _] if alone.len() == 1 => Some(&alone[0]),
            _ => None,
        }
    }

    /// The affected nodes are those of all groups but the largest, or those of the only group.
    fn affects(&self, node_count: u32) -> (u32, Vec<Target>) {
        let groups = &self.0;
        let is_isolated = groups.len() == 1;
        let largest = (0..groups.len())
            .rev()
            .max_by_key(|index| groups[*index].len())
            .unwrap_or(0);
        let numbered = groups.iter().enumerate();
        let outside = numbered.filter(|(index, _)| is_isolated || *index != largest);
        target::affected(outside.flat_map(|(_, group)| group), node_count)
    }

    fn effect(&self, _: &dyn Primitives) -> Effect {
        Effect::Isolation
    }

    fn apply(&self, world: &mut dyn Primitives) -> Applied {
        let nodes = |group: &Vec<Target>| group.iter().flat_map(|target| world.resolve(target)).collect();
        let mut groups: Vec<Vec<Node>> = self.0.iter().map(nodes).collect();
        if let [alone] = groups.as_slice() {
            let others = (0..world.servers()).filter(|node| !alone.contains(node)).collect();
            groups.push(others);
        }
        let mut pairs = Vec::new();
        for (number, group) in groups.iter().enumerate() {
            for other in groups.iter().skip(number + 1).flatten() {
                pairs.extend(group.iter().map(|node| (*node, *other)));
                pairs.extend(group.iter().map(|node| (*other, *node)));
            }
        }
        Cut::apply(world, pairs)
    }
}

fn read(value: &Value<'_>) -> Option<Vec<Vec<Target>>> {
    let groups = value.list()?;
    if groups.is_empty() {
        return value.reject(
            "a partition has at least one group",
            "write `[[\"broker 1\"], [\"broker 2\", \"broker 3\"]]`, or `[[\"broker 1\"]]` to isolate it",
        );
    }
    let group = |value: &Value<'_>| {
        if !value.is_list() {
            let hint = "put each group into brackets: `[[\"broker 1\"], [\"broker 2\", \"broker 3\"]]`";
            return value.reject(
                "a partition is a list of groups, and each group a list of targets",
                hint,
            );
        }
        let members = value.list()?;
        if members.is_empty() {
            return value.reject(
                "a group of a partition has at least one member",
                "remove the empty group",
            );
        }
        members.iter().map(target::read).collect::<Option<Vec<_>>>()
    };
    groups.iter().map(group).collect::<Vec<_>>().into_iter().collect()
}

/// Why a network partition cuts no link, or `None` if it may cut one. A role such as "leader of" can be resolved in
/// advance only in a single-node cluster.
fn why_no_link_is_cut(groups: &[Vec<Target>], servers: u32) -> Option<String> {
    let mut members: Vec<&Target> = Vec::new();
    for member in groups.iter().flatten() {
        if !members.contains(&member) {
            members.push(member);
        }
    }
    let is_client = |target: &&Target| target.is_client();
    let numbered = |target: &&&Target| matches!(target, Target::Broker(_) | Target::ControllerNode(_));
    if let [_] = groups {
        let all = members.contains(&&Target::All)
            || members.iter().filter(numbered).count() as u32 == servers
            || (servers == 1 && !members.iter().all(is_client));
        return all.then(|| "no broker or controller is outside its group".to_owned());
    }
    let same = match members.as_slice() {
        [Target::All] => servers == 1,
        [_] => true,
        members => servers == 1 && !members.iter().any(is_client),
    };
    same.then(|| "all sides are the same node".to_owned())
}

/// Draws a partition that isolates some unaffected nodes, within the concurrency limit. Clients can still reach both
/// sides.
fn draw(draw: &Draw<'_>) -> Option<Fault> {
    // The smaller side is the one that counts as affected, so at most half of the nodes are cut off.
    let inside = draw.some_nodes(1, draw.nodes.len() / 2)?;
    let outside = draw
        .nodes
        .iter()
        .filter(|node| !inside.contains(node))
        .cloned()
        .collect();
    Some(Partition(vec![outside, inside]).into())
}
