//! Builders of [`ActiveFault`]s that several kinds of fault share.

use super::{ActiveFault, Applied, Node, Primitives};

/// An active fault that `undo` heals.
pub(super) fn until(undo: impl FnOnce(&mut dyn Primitives) + 'static) -> Applied {
    with_effect(|_| true, undo)
}

/// An active fault that `undo` heals, and that counts as effective only while `has_effect` returns true.
pub(super) fn with_effect(
    has_effect: impl Fn(&dyn Primitives) -> bool + 'static,
    undo: impl FnOnce(&mut dyn Primitives) + 'static,
) -> Applied {
    Applied::ActiveFault(Box::new(FnFault { has_effect, undo }))
}

/// An active fault that has an effect while any of `nodes` is alive. `undo` is called for each node.
pub(super) fn on_nodes(nodes: Vec<Node>, undo: impl Fn(&mut dyn Primitives, Node) + 'static) -> Applied {
    let affected = nodes.clone();
    with_effect(
        move |world| affected.iter().any(|node| world.is_alive(*node)),
        move |world| nodes.into_iter().for_each(|node| undo(world, node)),
    )
}

/// An active fault that consists of message filters. The world records its effect when a filter catches a message.
pub(super) fn filtering() -> Applied {
    with_effect(|_| false, |world| world.end_filters())
}

/// Keeps these processes down until the fault ends. Has no effect if `nodes` is empty.
pub(super) fn keep_down(world: &mut dyn Primitives, nodes: Vec<Node>) -> Applied {
    if nodes.is_empty() {
        return Applied::Nothing;
    }
    for node in &nodes {
        world.keep_down(*node);
    }
    until(move |world| nodes.into_iter().for_each(|node| world.end_keep_down(node)))
}

struct FnFault<E, U> {
    has_effect: E,
    undo: U,
}

impl<E: Fn(&dyn Primitives) -> bool, U: FnOnce(&mut dyn Primitives)> ActiveFault for FnFault<E, U> {
    fn has_effect(&self, world: &dyn Primitives) -> bool {
        (self.has_effect)(world)
    }

    fn undo(self: Box<Self>, world: &mut dyn Primitives) {
        (self.undo)(world);
    }
}

/// The links that a fault acts on.
pub(super) struct Links {
    pub pairs: Vec<(Node, Node)>,
    /// The value of [`Primitives::affected_messages`] for each pair when the fault began.
    affected_before: Vec<Option<u64>>,
}

impl Links {
    pub(super) fn new(world: &dyn Primitives, pairs: Vec<(Node, Node)>) -> Links {
        let counts = pairs.iter().map(|(from, to)| world.affected_messages(*from, *to));
        Links {
            affected_before: counts.collect(),
            pairs,
        }
    }

    /// Whether the fault has affected traffic on a link that no other fault has cut. `own_cuts` is how many cuts this
    /// fault put on each link.
    pub(super) fn affected_traffic(&self, world: &dyn Primitives, own_cuts: u32) -> bool {
        self.pairs
            .iter()
            .zip(&self.affected_before)
            .any(|(&(from, to), before)| {
                let has_traffic = match world.affected_messages(from, to) {
                    None => world.is_alive(from) && world.is_alive(to),
                    count => count > *before,
                };
                has_traffic && world.cuts(from, to) == own_cuts
            })
    }
}

/// An active fault that has cut links.
pub(super) struct Cut(Links);

impl Cut {
    /// Cuts the directed link of each (from, to) pair.
    pub(super) fn apply(world: &mut dyn Primitives, mut pairs: Vec<(Node, Node)>) -> Applied {
        pairs.retain(|(from, to)| from != to);
        for (from, to) in &pairs {
            world.cut(*from, *to);
        }
        Applied::ActiveFault(Box::new(Cut(Links::new(world, pairs))))
    }
}

impl ActiveFault for Cut {
    fn has_effect(&self, world: &dyn Primitives) -> bool {
        self.0.affected_traffic(world, 1)
    }

    fn undo(self: Box<Self>, world: &mut dyn Primitives) {
        for (from, to) in self.0.pairs {
            world.mend(from, to);
        }
    }
}
