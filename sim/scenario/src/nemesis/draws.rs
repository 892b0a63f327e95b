//! Draws the kind and the targets of one nemesis fault.

use core::time::Duration;

use broker_core::random::Random;

use crate::faults::{Draw, Fault, FaultContext, PlannedFault, RandomFault, Target, Victims, below};
use crate::scenario::{NemesisSpec, Weights};

/// The random values for one fault. Every fault consumes the same number of them.
pub struct Draws {
    gap: f64,
    length: f64,
    kind: u64,
    target_bits: u64,
    other_bits: u64,
    severity: f64,
}

impl Draws {
    pub fn take(random: &mut Random) -> Draws {
        Draws {
            gap: random.unit(),
            length: random.unit(),
            kind: random.next_u64(),
            target_bits: random.next_u64(),
            other_bits: random.next_u64(),
            severity: random.unit(),
        }
    }

    /// The factor for the gap before the fault, exponentially distributed with mean 1.
    pub fn exponential(&self) -> f64 {
        -libm::log1p(-self.gap)
    }

    /// The value that decides the fault's length, uniform between 0 and 1.
    pub fn length(&self) -> f64 {
        self.length
    }

    /// Builds the fault, unless it cannot begin now, and records its nodes in `occupied`.
    pub fn fault(
        &self,
        scenario: &FaultContext,
        spec: &NemesisSpec,
        occupied: &mut Occupied,
        (from, until): (Duration, Duration),
    ) -> Option<Fault> {
        occupied.forget_before(from);
        let drawn = kind(&spec.weights, self.kind)?;
        let brokers = scenario.broker_ids.iter().copied().map(Target::Broker);
        let nodes: Vec<Target> = brokers
            .chain((1..=scenario.controllers).map(Target::ControllerNode))
            .collect();
        let is_free = |node: &&Target| !occupied.has(node, from, until);
        let free: Vec<Target> = nodes.iter().filter(is_free).cloned().collect();
        let busy = occupied.max_affected(from, until);
        let capacity = spec.max_concurrent.saturating_sub(busy);
        let draw = Draw {
            scenario,
            nodes: &nodes,
            free: &free,
            busy,
            capacity,
            target_bits: self.target_bits,
            other_bits: self.other_bits,
            severity: self.severity,
        };
        match drawn.of {
            Victims::Workers | Victims::Others => (drawn.draw)(&draw),
            Victims::Nodes if capacity == 0 => None,
            Victims::Nodes => {
                let fault = (drawn.draw)(&draw)?;
                occupied.add(scenario.affected_by(&fault, 0), (from, until));
                Some(fault)
            }
        }
    }
}

/// Tracks which nodes faults affect, and when. A target that is resolved only when its fault begins counts as one
/// unknown node.
pub struct Occupied(Vec<Occupation>);

struct Occupation {
    from: Duration,
    until: Duration,
    /// How many nodes are affected.
    nodes: u32,
    /// The affected nodes that are known in advance.
    known: Vec<Target>,
}

impl Occupied {
    /// Starts with the nodes that the fixed faults affect.
    pub fn by(faults: &[PlannedFault], scenario: &FaultContext) -> Occupied {
        let mut occupied = Occupied(Vec::new());
        for planned in faults.iter().flat_map(|planned| planned.occurrences(scenario.duration)) {
            // A triggered fault has an unknown start, so assume that it lasts until the end.
            let until = planned.until.filter(|_| planned.timing.when.is_none());
            let until = until.unwrap_or(scenario.duration);
            occupied.add(
                scenario.affected_by(&planned.fault, scenario.servers()),
                (planned.at, until),
            );
        }
        occupied
    }

    fn add(&mut self, (nodes, known): (u32, Vec<Target>), (from, until): (Duration, Duration)) {
        self.0.push(Occupation {
            from,
            until,
            nodes,
            known,
        });
    }

    /// Drops the faults that ended before `now`. Faults are drawn in order of time, so these no longer matter.
    fn forget_before(&mut self, now: Duration) {
        self.0.retain(|one| one.until >= now);
    }

    /// The maximum number of nodes affected at once between `from` and `until`.
    fn max_affected(&self, from: Duration, until: Duration) -> u32 {
        let overlapping = || self.0.iter().filter(move |one| one.from <= until && one.until >= from);
        // The count rises only when a fault begins, so it is enough to check those moments.
        let moments = overlapping().map(|one| one.from.max(from));
        let at = |moment: Duration| {
            overlapping()
                .filter(|one| one.from <= moment && one.until >= moment)
                .map(|one| one.nodes)
                .sum()
        };
        moments.map(at).max().unwrap_or(0)
    }

    /// Whether a fault is known to affect this node between `from` and `until`.
    fn has(&self, node: &Target, from: Duration, until: Duration) -> bool {
        let mut overlapping = self.0.iter().filter(|one| one.from <= until && one.until >= from);
        overlapping.any(|one| one.known.contains(node))
    }
}

fn kind(weights: &Weights, bits: u64) -> Option<&'static RandomFault> {
    let total = weights.total();
    if total == 0 {
        return None;
    }
    let mut ticket = below(bits, total);
    for (kind, weight) in weights.iter() {
        match ticket.checked_sub(u64::from(weight)) {
            Some(left) => ticket = left,
            None => return Some(kind),
        }
    }
    unreachable!("a ticket below the total falls to some kind")
}
