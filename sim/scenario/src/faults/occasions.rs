//! How often a fault comes, and what it waits for.

use core::time::Duration;

use super::{Fault, PlannedFault, Trigger};
use crate::toml_file::keys::{Default, Key, Rule, Type, key};
use crate::toml_file::reader::Table;
use crate::toml_file::writer::{Written, duration, text};

/// How often a fault comes, and what it waits for. By default it comes once, at its time.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Occasions {
    /// What must have happened; the fault waits for it from its time on. The second time for twice the bound, and so on.
    pub when: Option<Trigger>,
    /// How long after that it begins.
    pub delay: Duration,
    /// The time between two beginnings.
    pub every: Option<Duration>,
    /// How often it comes: once, or with `every` until the end of the scenario.
    pub times: Option<u32>,
    /// It is left out unless the cluster has recovered from everything before it.
    pub recoverable: bool,
}

/// The keys of a fault that say so.
pub const KEYS: [Key; 5] = [
    key(
        "when",
        Type::Form(&super::trigger::FORM),
        Default::Words("nothing"),
        "a trigger that the fault waits for, starting at `at`; see `trial explain triggers`",
    ),
    key(
        "delay",
        Type::Duration,
        Default::Value("\"0s\""),
        "the time between the trigger and the start of the fault",
    ),
    key(
        "every",
        Type::PositiveDuration,
        Default::Words("no repetition"),
        "repeat the fault at this interval until the scenario's `duration` is over",
    ),
    key(
        "times",
        Type::Whole(1, MOST),
        Default::Words("once, or with `every` until `duration` is over"),
        "how often it occurs; with `when`, the nth occurrence waits for n times the trigger's threshold",
    ),
    key(
        "recoverable",
        Type::Boolean,
        Default::Value("false"),
        "skip the fault if it affects several nodes, another fault is active, a server is down or a partition is \
         under-replicated; `bit_rot` then damages only one broker. Every committed record thus keeps an intact \
         replica",
    ),
];

/// What they demand of each other.
pub const RULE: Rule = Rule::Excludes("every", &["when", "delay"]);

/// The most occasions of one fault.
pub const MOST: u64 = 10_000;

impl Occasions {
    /// Reads the keys.
    pub(crate) fn read(table: &Table<'_>) -> Option<Occasions> {
        let when = table.get("when").map(|value| Trigger::read(&value));
        let delay = table.get("delay");
        if let (Some(delay), None) = (&delay, &when) {
            delay.problem(
                "there is nothing after which the fault would be late",
                "add `when`, or raise `at`",
            );
        }
        let delay = delay.map_or(Some(Duration::ZERO), |value| value.duration());
        let every = table.get("every").map(|value| value.duration());
        let times = table.get("times").map(|value| value.count());
        if let (Some(value), None, None) = (table.get("times"), &when, &every) {
            value.problem("the fault does not say when it comes again", "add `every` or `when`");
        }
        let recoverable = table.get("recoverable").map_or(Some(false), |value| value.boolean());
        Some(Occasions {
            when: none_or(when)?,
            delay: delay?,
            every: none_or(every)?,
            times: none_or(times)?,
            recoverable: recoverable?,
        })
    }

    /// Writes those that differ from their defaults.
    pub(crate) fn write(&self, written: &mut Written) {
        written.put_some("when", self.when.as_ref().map(|trigger| text(&trigger.to_string())));
        written.put_some("delay", (!self.delay.is_zero()).then(|| duration(self.delay)));
        written.put_some("every", self.every.map(duration));
        written.put_some("times", self.times);
        written.put_some("recoverable", self.recoverable.then_some(true));
    }
}

/// `None` if the key is present but invalid.
fn none_or<T>(value: Option<Option<T>>) -> Option<Option<T>> {
    match value {
        Some(None) => None,
        Some(value) => Some(value),
        None => Some(None),
    }
}

impl PlannedFault {
    /// A fault that comes once, at its time. Without `until` it lasts until the heal at the end of the safety phase.
    pub fn once(at: Duration, until: Option<Duration>, fault: Fault) -> PlannedFault {
        PlannedFault {
            at,
            until,
            fault,
            occasions: Occasions::default(),
        }
    }

    /// The fault once for each time that it comes, until the scenario's `end`.
    pub fn each(&self, end: Duration) -> Vec<PlannedFault> {
        let Occasions {
            when,
            delay,
            every,
            times,
            recoverable,
        } = &self.occasions;
        let most = times.unwrap_or(if every.is_some() { MOST as u32 } else { 1 });
        let one = |turn: u32| {
            let later = every.map_or(Duration::ZERO, |every| every.saturating_mul(turn));
            let at = self.at.saturating_add(later);
            let is_in_time = turn == 0 || at < end;
            is_in_time.then(|| PlannedFault {
                at,
                until: self.until.map(|until| until.saturating_add(later)),
                fault: self.fault.clone(),
                occasions: Occasions {
                    when: when.as_ref().map(|trigger| Trigger {
                        counted: trigger.counted.clone(),
                        bound: trigger.bound.saturating_mul(u64::from(turn) + 1),
                    }),
                    delay: *delay,
                    every: None,
                    times: None,
                    recoverable: *recoverable,
                },
            })
        };
        (0..most).map_while(one).collect()
    }
}
