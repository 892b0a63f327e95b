//! Selects the events that a timeline keeps: in each class, the ones nearest to findings and faults.

use reports::html::timeline::Kind;
use reports::numbers::thousands;

use super::item::Item;

/// Kinds of events that share a limit, so that a flood of one class cannot displace another.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Class {
    Change,
    Error,
    Logged,
    Routine,
}

impl Class {
    const ALL: [Class; 4] = [Class::Change, Class::Error, Class::Logged, Class::Routine];

    pub fn of(kind: Kind) -> Class {
        match kind {
            Kind::Record | Kind::Replication | Kind::Message => Class::Routine,
            Kind::Error => Class::Error,
            Kind::Program => Class::Logged,
            Kind::Finding
            | Kind::Fault
            | Kind::Election
            | Kind::Isr
            | Kind::Truncation
            | Kind::Group
            | Kind::Node
            | Kind::Metadata => Class::Change,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Class::Change => "changes of the cluster and its groups",
            Class::Error => "errors",
            Class::Logged => "lines that programs logged",
            Class::Routine => "routine events (records, replication and messages)",
        }
    }
}

/// How many events of each [`Class`] are kept.
#[derive(Clone, Copy)]
pub(super) struct Budget([usize; 4]);

impl Budget {
    /// The budget for a failed trial: 100,000 events in all.
    pub const FAILED: Budget = Budget([78_000, 4_000, 10_000, 8_000]);
    /// The budget for any other trial. It is smaller because a run keeps hundreds of these, and few are read.
    pub const AS_EXPECTED: Budget = Budget([78_000, 1_000, 10_000, 1_000]);

    /// The budget for a trial that is still running. More errors and logged lines are kept, because the findings are
    /// not known yet.
    pub fn with_routine(routine: usize) -> Budget {
        Budget([78_000, 40_000, 40_000, routine])
    }
}

/// How many events of each [`Class`] were dropped.
#[derive(Default)]
pub(super) struct Omitted([u64; 4]);

impl Omitted {
    /// Removes and counts the items that are not kept.
    pub fn drop(&mut self, items: &mut Vec<Item>, is_kept: &[bool]) {
        self.count(items, is_kept);
        let mut is_kept = is_kept.iter();
        items.retain(|_| is_kept.next() == Some(&true));
    }

    pub fn count(&mut self, items: &[Item], is_kept: &[bool]) {
        for (item, is_kept) in items.iter().zip(is_kept) {
            self.0[Class::of(item.kind) as usize] += u64::from(!is_kept);
        }
    }

    #[inline]
    pub fn count_routine(&mut self, count: u64) {
        self.0[Class::Routine as usize] += count;
    }

    /// Reverses the count for skipped routine events that are recorded after all.
    pub fn uncount_routine(&mut self, count: u64) {
        self.0[Class::Routine as usize] -= count;
    }

    pub fn total(&self) -> u64 {
        self.0.iter().sum()
    }

    /// Describes the omitted events, if any.
    pub fn sentence(&self, near: &str) -> Option<String> {
        let classes = Class::ALL.into_iter().zip(self.0).filter(|(_, count)| *count > 0);
        let classes: Vec<String> = classes
            .map(|(class, count)| format!("{} {}", thousands(count), class.name()))
            .collect();
        (!classes.is_empty()).then(|| format!("Left out: {}. Those nearest to {near} are kept.", classes.join("; ")))
    }
}

/// Whether each item is among those of its class with the lowest `cost`.
pub(super) fn nearest(items: &[Item], budget: Budget, cost: impl Fn(usize, &Item) -> u64) -> Vec<bool> {
    let mut classes: [Vec<(u64, usize)>; 4] = Default::default();
    for (index, item) in items.iter().enumerate() {
        classes[Class::of(item.kind) as usize].push((cost(index, item), index));
    }
    let mut is_kept = vec![true; items.len()];
    for (mut class, limit) in classes.into_iter().zip(budget.0) {
        if class.len() > limit {
            class.select_nth_unstable(limit);
            class[limit..].iter().for_each(|(_, index)| is_kept[*index] = false);
        }
    }
    is_kept
}

/// The steps of faults and truncations, and `last`, in order.
pub(super) fn disturbances(items: &[Item], last: u64) -> Vec<u64> {
    let disturbing = items
        .iter()
        .filter(|item| matches!(item.kind, Kind::Fault | Kind::Truncation));
    let mut steps: Vec<u64> = disturbing.map(|item| item.at.step).chain([last]).collect();
    steps.sort_unstable();
    steps.dedup();
    steps
}

/// How far `step` is from the nearest of the sorted `anchors`. Distance after an anchor counts double, because causes
/// come before it.
pub(super) fn distance(anchors: &[u64], step: u64) -> u64 {
    let next = anchors.partition_point(|anchor| *anchor < step);
    let since = if next > 0 {
        (step - anchors[next - 1]) * 2
    } else {
        u64::MAX
    };
    let until = if next < anchors.len() {
        anchors[next] - step
    } else {
        u64::MAX
    };
    since.min(until)
}
