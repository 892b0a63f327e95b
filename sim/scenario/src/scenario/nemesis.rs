//! `[nemesis]`: faults drawn from the seed.

use core::fmt;
use core::time::Duration;

use crate::faults::registry::{RANDOM_FAULTS, WEIGHT_COUNT, WEIGHTS};
use crate::faults::{RandomFault, Victims};
use crate::toml_file::keys::Default::{Required, Value, Words};
use crate::toml_file::reader;
use crate::toml_file::section::{plain, section, value};
use crate::toml_file::writer::Written;

section! {
    /// How the nemesis behaves.
    pub struct NemesisSpec(whole: Duration, has_programs: bool, is_self_test: bool) is NEMESIS {
        name: "nemesis",
        meaning: "random faults, which differ from seed to seed",
        rules: &[],
    }

    start: Duration => plain().or(default_start(whole)),
        key("start", Duration, Value("\"5s\""),
            "when random faults begin. The default is capped at a tenth of the scenario's duration");
    stop: Duration => plain().or(if is_self_test { whole } else { default_stop(start, whole) }),
        key("stop", Duration, Words("25 s before the end of `duration`, but no earlier than halfway from `start`; with `self_test`, at the end"),
            "when it stops starting faults, and ends active ones");
    /// The intervals are exponentially distributed.
    interval: Duration,
        key("interval", PositiveDuration, Value("\"10s\""), "the mean time between the beginnings of two faults");
    duration: Duration,
        key("duration", PositiveDuration, Value("\"5s\""),
            "how long a fault lasts on average; each lasts 0.5 to 1.5 times this");
    max_concurrent: u32,
        key("max_concurrent", Whole(1, 1_000), Value("1"),
            "at most this many nodes are affected at once, including by `[[faults]]`");
    recoverable: bool,
        key("recoverable", Boolean, Value("false"),
            "skip a fault unless the cluster has recovered from all earlier ones, so that every committed record \
             keeps an intact replica");
    weights: Weights => value(Weights::read, |weights| Some(weights.write().inline()))
        .or(Weights::by_default(has_programs)),
        key("weights", Table(&WEIGHTS), Value("{}"),
            "how often each kind of fault is drawn. Without it, two thirds of the faults go to the `programs`, if there are any");
}

/// The default `start`, capped so that a short scenario does not end before its first fault.
fn default_start(total: Duration) -> Duration {
    NEMESIS.default_of("start", |value| value.duration()).min(total / 10)
}

/// The default `stop`. Recovery can be measured only under load, so this leaves time to fence a broker and drain the
/// backlog.
fn default_stop(start: Duration, total: Duration) -> Duration {
    total - (total.saturating_sub(start) / 2).min(Duration::from_secs(25))
}

/// How often each kind of fault is drawn, relative to the others.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Weights([u32; WEIGHT_COUNT]);

impl Default for Weights {
    fn default() -> Weights {
        Weights(RANDOM_FAULTS.map(|drawn| match drawn.weight.default {
            Value(weight) => weight.parse().expect("weights are whole numbers"),
            Required | Words(_) => 0,
        }))
    }
}

impl Weights {
    fn by_default(has_programs: bool) -> Weights {
        let mut weights = Weights::default();
        for (weight, drawn) in weights.0.iter_mut().zip(RANDOM_FAULTS).filter(|_| has_programs) {
            *weight += match drawn.weight.name {
                "kill_worker" | "restart_worker" | "drop_program" => 4,
                "stop_worker" | "pause_worker" => 3,
                "hold_program" => 2,
                _ => 0,
            };
        }
        weights
    }

    pub fn total(&self) -> u64 {
        self.0.iter().map(|weight| u64::from(*weight)).sum()
    }

    /// Everything that can be drawn, with its weight.
    pub fn iter(&self) -> impl Iterator<Item = (&'static RandomFault, u32)> {
        RANDOM_FAULTS.into_iter().zip(self.0)
    }

    /// Whether any fault with a positive weight affects this kind of node.
    pub fn can_affect(&self, victims: Victims) -> bool {
        self.iter().any(|(drawn, weight)| drawn.of == victims && weight > 0)
    }

    fn read(value: &reader::Value<'_>) -> Option<Weights> {
        let table = value.table()?;
        if table.is_empty() {
            return Some(Weights::default());
        }
        let mut weights = Weights([0; WEIGHT_COUNT]);
        for (weight, drawn) in weights.0.iter_mut().zip(RANDOM_FAULTS) {
            if let Some(value) = table.get(drawn.weight.name) {
                *weight = value.count()?;
            }
        }
        if weights.total() == 0 {
            if table.has_unknown_key {
                return None;
            }
            return value.reject(
                "all weights are 0",
                "give at least one kind of fault a weight, or remove `[nemesis]`",
            );
        }
        Some(weights)
    }

    fn write(&self) -> Written {
        let mut written = Written::of(&WEIGHTS);
        self.iter()
            .for_each(|(drawn, weight)| written.put(drawn.weight.name, weight));
        written
    }
}

impl fmt::Debug for Weights {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let weights = self.iter().map(|(drawn, weight)| (drawn.weight.name, weight));
        f.debug_map().entries(weights).finish()
    }
}
