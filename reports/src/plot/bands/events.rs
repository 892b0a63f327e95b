//! What the trials of a band have in common: their faults, and what happened to their records.

use crate::curves::Curves;
use crate::numbers::counted;
use crate::plot::drawing::Colour;
use crate::plot::marks;
use crate::plot::sheet::QUIET;
use crate::record::FaultBand;
use crate::record_counts::Count;

/// A labelled period above the panels, in seconds.
#[derive(PartialEq, Debug)]
pub struct Event {
    pub label: String,
    pub from: f64,
    pub to: f64,
    pub colour: Colour,
    pub is_fault: bool,
}

/// The faults of all sets, deduplicated, followed by their anomalies.
pub fn of(sets: &[(&str, &[Curves])]) -> Vec<Event> {
    let mut events = Vec::new();
    for fault in sets.iter().flat_map(|(_, trials)| common_faults(trials)) {
        if !events.contains(&fault) {
            events.push(fault);
        }
    }
    for &kind in Count::ANOMALIES {
        for (name, trials) in sets {
            let times = trials.iter().filter_map(|trial| trial.anomalies.get(&kind).copied());
            let Some(from) = times.clone().reduce(f64::min) else {
                continue;
            };
            let owner = if sets.len() > 1 {
                format!("{name}: ")
            } else {
                String::new()
            };
            let seeds = counted(trials.len() as u64, "seed");
            events.push(Event {
                label: format!("{owner}records {} in {} of {seeds}", kind.name(), times.clone().count()),
                from,
                to: times.fold(from, f64::max),
                colour: marks::colour_of(kind),
                is_fault: false,
            });
        }
    }
    events
}

/// The faults that begin at the same time in all trials. Each lasts until its latest end in any trial.
fn common_faults(trials: &[Curves]) -> Vec<Event> {
    let mut unmatched: Vec<Vec<FaultBand>> = trials.iter().map(|trial| trial.fault_bands.clone()).collect();
    let mut common = Vec::new();
    for first in unmatched.first().cloned().unwrap_or_default() {
        let mut matches = Vec::new();
        for (faults, trial) in unmatched.iter_mut().zip(trials) {
            let is_same = |fault: &FaultBand| {
                (fault.from - first.from).abs() < trial.step_seconds
                    && fault.name.split(' ').next() == first.name.split(' ').next()
            };
            if let Some(index) = faults.iter().position(is_same) {
                matches.push(faults.remove(index));
            }
        }
        if matches.len() == trials.len() {
            common.push(Event {
                label: common_name(&first.name, &matches),
                from: first.from,
                to: matches.iter().map(|fault| fault.to).fold(first.from, f64::max),
                colour: QUIET,
                is_fault: true,
            });
        }
    }
    common
}

/// `name` with an N for each number that differs between `faults`. A target such as a leader can be a different broker
/// in each seed.
fn common_name(name: &str, faults: &[FaultBand]) -> String {
    let mut words = Vec::new();
    for (index, word) in name.split(' ').enumerate() {
        if faults
            .iter()
            .all(|fault| fault.name.split(' ').nth(index) == Some(word))
        {
            words.push(word.to_owned());
        } else if let Some(first) = word.find(|c: char| c.is_ascii_digit()) {
            let rest = word[first..].trim_start_matches(|c: char| c.is_ascii_digit());
            words.push(format!("{}N{rest}", &word[..first]));
        } else {
            words.push("…".to_owned());
        }
    }
    words.dedup();
    words.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_of_every_seed_has_its_name_and_its_end() {
        let band = |name: String, from: f64| FaultBand {
            name,
            from,
            to: from + 20.0,
        };
        let trial = |broker: u8| Curves {
            step_seconds: 0.5,
            fault_bands: vec![
                band("pause broker 1".to_owned(), broker.into()),
                band(format!("kill broker {broker}"), 10.0),
            ],
            ..Curves::default()
        };
        let mut trials = [trial(1), trial(3)];
        trials[1].anomalies.insert(Count::Lost, 9.9);
        let events = of(&[("crash", &trials)]);
        let events = Vec::from_iter(events.iter().map(|event| (&*event.label, event.from, event.to)));
        let kill = ("kill broker N", 10.0, 30.0);
        assert_eq!(events, [kill, ("records lost in 1 of 2 seeds", 9.9, 9.9)]);
    }
}
