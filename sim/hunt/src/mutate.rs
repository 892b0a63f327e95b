//! Small changes to a case.
//!
//! A mutated case keeps its parent's seed, so the two trials are identical up to the first change. A fault placed just
//! after a rare moment therefore hits the cluster in exactly that state.
//!
//! Mutations invent nothing: faults and settings come from other draws of the same scenario, within an [`Envelope`].

use core::time::Duration;
use std::collections::VecDeque;

use broker_core::random::Random;
use sim_scenario::faults::{PlannedFault, Target};
use sim_scenario::scenario::{Bounds, CountBounds, Scenario, parse_fault, validate};
use sim_scenario::toml_file::reader::Spans;
use sim_scenario::toml_file::writer;

use super::coverage::Moment;
use super::envelope::{Envelope, length};

/// The number of tries to produce a valid mutation.
const ATTEMPTS: usize = 8;

pub struct Mutation<'a> {
    /// The scenario that the case was drawn from.
    pub source: &'a Scenario,
    /// Faults drawn by other seeds of the scenario.
    pub donors: &'a VecDeque<PlannedFault>,
    pub envelope: &'a Envelope,
    /// The moment in the case that faults are aimed at.
    pub moment: &'a Moment,
}

impl Mutation<'_> {
    /// Returns a valid mutation of `parent` and its seed, or `None` if no try produced one.
    pub fn apply(&self, parent: &Scenario, seed: u64, random: &mut Random) -> Option<(Scenario, u64)> {
        (0..ATTEMPTS).find_map(|_| {
            let mut case = Scenario {
                name: self.source.name.clone(),
                quirks: self.source.quirks.clone(),
                quirk_set: self.source.quirk_set,
                // Drop the expectations, which apply only to the scenario's original faults.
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
            let is_possible = self.envelope.contains(&case) && validate::problems(&case, &Spans::new(), &[]).is_empty();
            is_possible.then_some((case, seed))
        })
    }

    fn change(&self, case: &mut Scenario, random: &mut Random) -> Option<()> {
        let moment = Duration::from_nanos(self.moment.nanos);
        match random.below(10) {
            // Insert a fault just after the moment, and sometimes a second one as the first begins or ends.
            0..5 => {
                let first = self.insert(case, moment + gap(random), random)?;
                if random.chance(0.5) {
                    let edge = first.until.filter(|_| random.chance(0.7)).unwrap_or(first.at);
                    self.insert(case, edge + gap(random), random)?;
                }
            }
            // End a fault just after the moment, so that a delayed response or a stale node meets the newer state.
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

    /// Inserts a donor fault at `at`, often shortened, and often retargeted to the moment's node.
    fn insert(&self, case: &mut Scenario, at: Duration, random: &mut Random) -> Option<PlannedFault> {
        let index = random.below(self.donors.len().max(1) as u64) as usize;
        let donor = self.donors.get(index)?;
        let divisor = 1 << random.below(6).saturating_sub(2).pow(2);
        let mut fault = self.placed(donor, at, length(donor).map(|length| length / divisor));
        (fault.timing.when, fault.timing.delay) = (None, Duration::ZERO);
        if random.chance(0.5) {
            fault = retargeted(case, &fault, &self.moment.node).unwrap_or(fault);
        }
        case.faults.push(fault.clone());
        Some(fault)
    }

    /// A copy of `fault` that starts at `at`, clipped to the envelope.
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

    /// Replaces one group of settings (cluster and topics, producers, or consumers) with those of another seed. `None`
    /// if nothing changes.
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

/// A copy of `planned` with its first target replaced by `node`. Both must be brokers, dedicated controllers, or
/// clients of the same scenario entry.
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
    // Faults have no API for changing a target, so edit the fault's TOML text and parse it again.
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

/// A random delay from 16 µs to half a second, roughly log-uniform.
fn gap(random: &mut Random) -> Duration {
    let min = 16 << random.below(15);
    Duration::from_micros(random.within(min..=2 * min))
}

/// A random element of `items`, or `None` if it is empty.
pub fn pick<'a, T>(items: &'a [T], random: &mut Random) -> Option<&'a T> {
    items.get(random.below(items.len().max(1) as u64) as usize)
}

fn pick_mut<'a, T>(items: &'a mut [T], random: &mut Random) -> Option<&'a mut T> {
    items.get_mut(random.below(items.len().max(1) as u64) as usize)
}
