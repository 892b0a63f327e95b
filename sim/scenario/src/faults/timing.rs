//! The trigger and repetition of a fault.

use core::time::Duration;

use super::{Fault, PlannedFault, Trigger};
use crate::toml_file::keys::{Default, Key, Rule, Type, key};
use crate::toml_file::reader::Table;
use crate::toml_file::writer::{Written, duration, text};

/// A fault's trigger and repetition. By default, a fault occurs once, at its start time.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct FaultTiming {
    /// The trigger that the fault waits for, from its start time on. The nth occurrence waits for n times the trigger's
    /// bound.
    pub when: Option<Trigger>,
    /// The delay between the trigger and the start of the fault.
    pub delay: Duration,
    /// The interval between the starts of two occurrences.
    pub every: Option<Duration>,
    /// The number of occurrences. `None` means once or, with `every`, until the end of the scenario.
    pub times: Option<u32>,
    /// Whether to skip the fault unless the cluster has recovered from all earlier faults.
    pub recoverable: bool,
}

/// The TOML keys for the fields of [`FaultTiming`].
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
        Type::Whole(1, MAX_OCCURRENCES),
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

/// The constraint between the timing keys.
pub const RULE: Rule = Rule::Excludes("every", &["when", "delay"]);

/// The maximum number of occurrences of one fault.
pub const MAX_OCCURRENCES: u64 = 10_000;

impl FaultTiming {
    pub(crate) fn read(table: &Table<'_>) -> Option<FaultTiming> {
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
        Some(FaultTiming {
            when: none_or(when)?,
            delay: delay?,
            every: none_or(every)?,
            times: none_or(times)?,
            recoverable: recoverable?,
        })
    }

    /// Writes the keys that differ from their defaults.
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
    /// A fault that occurs once, at `at`. Without `until`, it lasts until all faults are healed at the end of the
    /// scenario's `duration`.
    pub fn once(at: Duration, until: Option<Duration>, fault: Fault) -> PlannedFault {
        PlannedFault {
            at,
            until,
            fault,
            timing: FaultTiming::default(),
        }
    }

    /// Expands the fault into its individual occurrences, up to the scenario's `end`.
    pub fn occurrences(&self, end: Duration) -> Vec<PlannedFault> {
        let FaultTiming {
            when,
            delay,
            every,
            times,
            recoverable,
        } = &self.timing;
        let count = times.unwrap_or(if every.is_some() { MAX_OCCURRENCES as u32 } else { 1 });
        let one = |index: u32| {
            let later = every.map_or(Duration::ZERO, |every| every.saturating_mul(index));
            let at = self.at.saturating_add(later);
            let is_in_time = index == 0 || at < end;
            is_in_time.then(|| PlannedFault {
                at,
                until: self.until.map(|until| until.saturating_add(later)),
                fault: self.fault.clone(),
                timing: FaultTiming {
                    when: when.as_ref().map(|trigger| Trigger {
                        counter: trigger.counter.clone(),
                        bound: trigger.bound.saturating_mul(u64::from(index) + 1),
                    }),
                    delay: *delay,
                    every: None,
                    times: None,
                    recoverable: *recoverable,
                },
            })
        };
        (0..count).map_while(one).collect()
    }
}
