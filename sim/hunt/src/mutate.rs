//! Small changes to a case.
//!
//! A mutated case keeps its parent's seed, so the two trials are equal up to the first change. A fault that is placed just
//! after a rare moment therefore meets the cluster in that very state.
//!
//! Mutations invent nothing: faults and settings come from other draws of the same scenario, within an [`Envelope`].

use core::time::Duration;
use std::collections::VecDeque;

use broker_core::random::Random;
use sim_scenario::faults::{PlannedFault, Target};
use sim_scenario::scenario::{Bounds, CountBounds, Scenario, parse_fault, validate};
use sim_scenario::toml_file::reader::Marks;
use sim_scenario::toml_file::writer;

use super::coverage::Moment;
use super::envelope::{Envelope, length};

/// How many mutations are tried until one is possible.
const ATTEMPTS: usize = 8;

/// What a case is mutated with.
pub struct Mutation<'a> {
    /// The scenario that the case was drawn from.
    pub source: &'a Scenario,
    /// Faults that other seeds of it have drawn.
    pub donors: &'a VecDeque<PlannedFault>,
    pub envelope: &'a Envelope,
    /// The moment of the case that faults are aimed at.
    pub moment: &'a Moment,
}

impl Mutation<'_> {
    /// A valid scenario near `parent`, and its seed. `None` if no attempt gave one.
    pub fn apply(&self, parent: &Scenario, seed: u64, random: &mut Random) -> Option<(Scenario, u64)> {
        (0..ATTEMPTS).find_map(|_| {
            let mut case = Scenario {
                name: self.source.name.clone(),
                quirks: self.source.quirks.clone(),
                quirk_set: self.source.quirk_set,
                // These describe what the scenario's own faults lead to.
                measures: Vec::new(),
                at_least: Bounds::default(),
                at_most: Bounds::default(),
                counts_at_least: CountBounds::default(),
                counts_at_most: CountBounds::default(),
                failure: None,
                ..parent.clone()
            };
            self.change(&mut case, random)?;
            case.faults.sort_by_key(|fault| fault.at);
            let is_possible = self.envelope.holds(&case) && validate::problems(&case, &Marks::new(), &[]).is_empty();
            is_possible.then_some((case, seed))
        })
    }

    fn change(&self, case: &mut Scenario, random: &mut Random) -> Option<()> {
        let moment = Duration::from_nanos(self.moment.nanos);
        match random.below(10) {
            // A fault just after the moment, and sometimes a second one as the first begins or ends.
            0..5 => {
                let first = self.insert(case, moment + gap(random), random)?;
                if random.chance(0.5) {
                    let edge = first.until.filter(|_| random.chance(0.7)).unwrap_or(first.at);
                    self.insert(case, edge + gap(random), random)?;
                }
            }
            // A fault ends just after the moment: a held response or a stale node meets the newer state.
            5 => {
                let fault = pick_mut(&mut case.faults, random).filter(|fault| fault.at < moment)?;
                fault.until = Some(moment + gap(random));
            }
            6 => {
                let (shift, is_later) = (gap(random) * 4, random.chance(0.5));
                let fault = pick_mut(&mut case.faults, random)?;
                let at = if is_later {
                    fault.at + shift
                } else {
                    fault.at.saturating_sub(shift)
                };
                *fault = self.placed(fault, at, length(fault));
            }
            7 => {
                let index = random.below(case.faults.len().max(1) as u64) as usize;
                case.faults[index] = retargeted(case, case.faults.get(index)?, &self.moment.node)?;
            }
            8 => {
                let index = random.below(case.faults.len().max(1) as u64) as usize;
                case.faults.get(index)?;
                case.faults.remove(index);
                self.insert(case, moment.saturating_sub(gap(random) * 4), random)?;
            }
            _ => self.redraw_settings(case, random)?,
        }
        Some(())
    }

    /// Adds a fault of another draw at `at`, often shorter and on the node of the moment.
    fn insert(&self, case: &mut Scenario, at: Duration, random: &mut Random) -> Option<PlannedFault> {
        let index = random.below(self.donors.len().max(1) as u64) as usize;
        let donor = self.donors.get(index)?;
        let divisor = 1 << random.below(6).saturating_sub(2).pow(2);
        let mut fault = self.placed(donor, at, length(donor).map(|length| length / divisor));
        (fault.occasions.when, fault.occasions.delay) = (None, Duration::ZERO);
        if random.chance(0.5) {
            fault = retargeted(case, &fault, &self.moment.node).unwrap_or(fault);
        }
        case.faults.push(fault.clone());
        Some(fault)
    }

    /// `fault` at another time, cut off at the end of the envelope.
    fn placed(&self, fault: &PlannedFault, at: Duration, length: Option<Duration>) -> PlannedFault {
        let end = |length: Duration| {
            (at + length.min(self.envelope.longest))
                .min(self.envelope.until)
                .max(at)
        };
        PlannedFault {
            at,
            until: length.map(end),
            ..fault.clone()
        }
    }

    /// Takes one table from another draw. `None` if that changes nothing.
    fn redraw_settings(&self, case: &mut Scenario, random: &mut Random) -> Option<()> {
        self.source.cases.as_ref()?;
        let (other, before) = (self.source.case(random.next_u64()).into_owned(), case.clone());
        match random.below(3) {
            // Topics inherit settings from the cluster.
            0 => (case.cluster, case.topics) = (other.cluster, other.topics),
            1 => case.producers = other.producers,
            _ => (case.consumers, case.workers) = (other.consumers, other.workers),
        }
        (*case != before).then_some(())
    }
}

/// `planned` with its first target replaced by `node`, if both are brokers, dedicated controllers, or clients of one table.
fn retargeted(case: &Scenario, planned: &PlannedFault, node: &str) -> Option<PlannedFault> {
    let targets = planned.fault.targets();
    let (_, old) = targets.first()?;
    let table = |client: &str| client.split_once('/').map(|(table, _)| table.to_owned());
    let new = match old {
        Target::Client(client) => (table(client)? == table(node)?).then(|| format!("client {node}"))?,
        Target::ControllerNode(_) => node.starts_with("controller ").then(|| node.to_owned())?,
        Target::Controller | Target::StandbyController | Target::All | Target::Several(_) | Target::Zone(_) => {
            return None;
        }
        _ => node.starts_with("broker ").then(|| node.to_owned())?,
    };
    // Every kind of fault can be written and read, and has no other way to change its target.
    let value = planned
        .fault
        .write()
        .replacen(&writer::text(&old.to_string()), &writer::text(&new), 1);
    let text = format!("{} = {value}", planned.fault.entry().key.name);
    let fault = parse_fault(case, &text).ok()?.pop()?.fault;
    let is_useful = fault != planned.fault && fault.never_fires(&case.surroundings(&[])).is_none();
    is_useful.then(|| PlannedFault {
        fault,
        ..planned.clone()
    })
}

/// From 16 µs to half a second, every power of two as likely as another.
fn gap(random: &mut Random) -> Duration {
    let least = 16 << random.below(15);
    Duration::from_micros(random.within(least..=2 * least))
}

/// One of `items`, unless there are none.
pub fn pick<'a, T>(items: &'a [T], random: &mut Random) -> Option<&'a T> {
    items.get(random.below(items.len().max(1) as u64) as usize)
}

fn pick_mut<'a, T>(items: &'a mut [T], random: &mut Random) -> Option<&'a mut T> {
    items.get_mut(random.below(items.len().max(1) as u64) as usize)
}
