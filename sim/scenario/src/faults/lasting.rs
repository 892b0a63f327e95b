//! Undo steps shared by several kinds of faults.

use super::{Applied, Lasting, Node, Primitives};

/// Processes that are kept from running: they start when it ends.
pub(super) struct KeptDown(Vec<Node>);

impl KeptDown {
    /// Keeps these down; nothing came of it if there are none.
    pub(super) fn apply(world: &mut dyn Primitives, nodes: Vec<Node>) -> Applied {
        if nodes.is_empty() {
            return Applied::Nothing;
        }
        for node in &nodes {
            world.keep_down(*node);
        }
        Applied::Lasting(Box::new(KeptDown(nodes)))
    }
}

impl Lasting for KeptDown {
    fn undo(self: Box<Self>, world: &mut dyn Primitives) {
        for node in self.0 {
            world.end_keep_down(node);
        }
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

/// A filter that messages pass. Whether it has an effect is known from what becomes of them.
pub(super) struct Filtering;

impl Lasting for Filtering {
    fn has_effect(&self, _: &dyn Primitives) -> bool {
        false
    }

    fn undo(self: Box<Self>, world: &mut dyn Primitives) {
        world.end_filters();
    }
}
