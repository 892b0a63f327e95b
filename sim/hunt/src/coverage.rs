//! The coverage of a hunt: the kinds of events and error codes that its trials reached, and their orders. An order is a
//! pair of them on one node, with only routine events in between.

use core::fmt::{self, Display, Formatter};
use std::collections::{BTreeMap, BTreeSet};

use broker_core::types::NodeId;
use reports::numbers::counted;
use serde::{Deserialize, Serialize};
use sim_events::history::SimTime;
use sim_runner::observers::reached::{CoveragePoint, Order, Reached};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// An order's id, and the time and node of its first occurrence in a trial.
pub type NewOrder = (u64, SimTime, NodeId);

/// The time and node at which a case reached an order that no earlier case had.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Moment {
    /// The order's id.
    pub order: u64,
    /// The simulated time, in nanoseconds.
    pub nanos: u64,
    /// The node's name: `broker 2`, `checkout/1`.
    pub node: String,
}

/// The coverage so far. Kinds of events and errors are stored by name, and orders as a hash of two names, so that later
/// versions can read both.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Coverage {
    /// The names of the kinds of events and error codes that were reached.
    marks: BTreeSet<String>,
    /// The number of trials that reached each order, keyed by the order's id.
    orders: BTreeMap<u64, u64>,
    /// The number of trials since `marks` last grew.
    since_mark: u64,
    /// The number of trials since `orders` last grew.
    since_order: u64,
}

impl Coverage {
    /// Adds a trial's coverage, and returns the orders that are new.
    pub fn add(&mut self, reached: &Reached) -> Vec<NewOrder> {
        let known = self.marks.len();
        self.marks.extend(reached.points().map(|mark| mark.to_string()));
        let mut new = Vec::new();
        for (order, time, node) in reached.orders() {
            let id = id(order);
            let trials = self.orders.entry(id).or_default();
            if *trials == 0 {
                new.push((id, time, node));
            }
            *trials += 1;
        }
        self.since_mark = if self.marks.len() > known {
            0
        } else {
            self.since_mark + 1
        };
        self.since_order = if new.is_empty() { self.since_order + 1 } else { 0 };
        new
    }

    /// How many trials reached an order.
    pub fn trials_with(&self, order: u64) -> u64 {
        self.orders.get(&order).copied().unwrap_or(0)
    }

    /// Forgets an order, so that the next case to reach it is kept.
    pub fn forget(&mut self, order: u64) {
        self.orders.remove(&order);
    }

    pub fn merge(&mut self, other: Coverage) {
        if self.marks.is_empty() {
            *self = other;
            return;
        }
        self.marks.extend(other.marks);
        for (order, trials) in other.orders {
            let known = self.orders.entry(order).or_default();
            *known = known.saturating_add(trials);
        }
        self.since_mark = self.since_mark.min(other.since_mark);
        self.since_order = self.since_order.min(other.since_order);
    }

    /// The kinds of events that no trial reached.
    pub fn never_reached(&self) -> Vec<String> {
        let events = CoveragePoint::events().map(|mark| mark.to_string());
        events.filter(|name| !self.marks.contains(name)).collect()
    }
}

/// Reports the size of the coverage, and how long ago it last grew.
impl Display for Coverage {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let (marks, since) = (self.marks.len(), counted(self.since_mark, "trial"));
        writeln!(
            f,
            "reached {marks} kinds of facts and errors; the last new one {since} ago"
        )?;
        let (orders, since) = (
            counted(self.orders.len() as u64, "order"),
            counted(self.since_order, "trial"),
        );
        write!(f, "reached {orders} of two events; the last new one {since} ago")
    }
}

fn id((first, second): Order) -> u64 {
    let hash = |seed, mark| match mark {
        CoveragePoint::Event(name) => xxh3_64_with_seed(name.as_bytes(), seed),
        CoveragePoint::Response(..) => xxh3_64_with_seed(mark.to_string().as_bytes(), seed),
    };
    hash(first.map_or(0, |first| hash(0, first)), second)
}
