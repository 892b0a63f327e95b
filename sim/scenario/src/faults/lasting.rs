//! Undo steps shared by several kinds of faults.

use super::{Applied, Lasting, Node, Primitives};

/// A fault that lasts until `undo` ends it.
pub(super) fn until(undo: impl FnOnce(&mut dyn Primitives) + 'static) -> Applied {
    with_effect(|_| true, undo)
}

/// The same for a fault that changes something only while `has_effect` says so.
pub(super) fn with_effect(
    has_effect: impl Fn(&dyn Primitives) -> bool + 'static,
    undo: impl FnOnce(&mut dyn Primitives) + 'static,
) -> Applied {
    Applied::Lasting(Box::new(Steps { has_effect, undo }))
}

/// A fault that has an effect while one of these nodes is alive. `undo` ends it for one of them.
pub(super) fn on_nodes(nodes: Vec<Node>, undo: impl Fn(&mut dyn Primitives, Node) + 'static) -> Applied {
    let affected = nodes.clone();
    with_effect(
        move |world| affected.iter().any(|node| world.is_alive(*node)),
        move |world| nodes.into_iter().for_each(|node| undo(world, node)),
    )
}

/// A filter that messages pass. Whether it has an effect is known from what becomes of them.
pub(super) fn filtering() -> Applied {
    with_effect(|_| false, |world| world.end_filters())
}

/// Keeps these processes from running until the fault ends; nothing came of it if there are none.
pub(super) fn keep_down(world: &mut dyn Primitives, nodes: Vec<Node>) -> Applied {
    if nodes.is_empty() {
        return Applied::Nothing;
    }
    for node in &nodes {
        world.keep_down(*node);
    }
    until(move |world| nodes.into_iter().for_each(|node| world.end_keep_down(node)))
}

struct Steps<E, U> {
    has_effect: E,
    undo: U,
}

impl<E: Fn(&dyn Primitives) -> bool, U: FnOnce(&mut dyn Primitives)> Lasting for Steps<E, U> {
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
    /// [`Primitives::affected_messages`] of each when the fault began.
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

    /// Whether the fault has met traffic on a link that has no cuts but its `own_cuts`.
    pub(super) fn have_met_traffic(&self, world: &dyn Primitives, own_cuts: u32) -> bool {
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

/// Links that are cut.
pub(super) struct Cut(Links);

impl Cut {
    /// Cuts the links from the first to the second of each pair.
    pub(super) fn apply(world: &mut dyn Primitives, mut pairs: Vec<(Node, Node)>) -> Applied {
        pairs.retain(|(from, to)| from != to);
        for (from, to) in &pairs {
            world.cut(*from, *to);
        }
        Applied::Lasting(Box::new(Cut(Links::new(world, pairs))))
    }
}

impl Lasting for Cut {
    fn has_effect(&self, world: &dyn Primitives) -> bool {
        self.0.have_met_traffic(world, 1)
    }

    fn undo(self: Box<Self>, world: &mut dyn Primitives) {
        for (from, to) in self.0.pairs {
            world.mend(from, to);
        }
    }
}
