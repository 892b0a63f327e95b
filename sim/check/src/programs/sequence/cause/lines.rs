//! The applications' log lines, without the routine errors of their Kafka clients.

use core::ops::RangeInclusive;
use std::collections::{BTreeMap, BTreeSet};

use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;
use sim_events::history::{Printed, SimTime};

use crate::programs::RoutineErrors;
use crate::programs::sequence::Scope;
use crate::readers::log_line::{is_error, is_from_kafka_client, is_stack_frame, pattern};

/// Log lines, sorted by time.
pub(super) struct Lines<'a>(Vec<Line<'a>>);

pub(super) struct Line<'a> {
    pub time: SimTime,
    node: NodeId,
    pub text: &'a str,
    /// An id shared by all lines that differ only in their numbers.
    pub pattern: usize,
    pub is_error: bool,
}

impl<'a> Lines<'a> {
    pub fn new(scope: &Scope<'_>, output: &'a [Printed]) -> Lines<'a> {
        let names = scope.model.contract.names.iter();
        let nodes = SortedMap::from_iter(names.map(|(node, name)| (name.as_str(), *node)));
        let mut patterns = BTreeMap::new();
        let mut lines = Vec::from_iter(output.iter().filter_map(|line| {
            let node = *nodes.get(&*line.program)?;
            let text = line.text.as_str();
            let is_final = || {
                ["Crash", "FATAL", "MAXPOLL"]
                    .iter()
                    .any(|keyword| text.contains(keyword))
            };
            if !scope.includes(node) || is_stack_frame(text) || is_from_kafka_client(text) && !is_final() {
                return None;
            }
            let next = patterns.len();
            Some(Line {
                time: line.time,
                node,
                text,
                pattern: *patterns.entry(pattern(text)).or_insert(next),
                is_error: is_error(text),
            })
        }));
        lines.sort_by_key(|line| line.time);
        Lines(lines)
    }

    pub fn during(&self, node: NodeId, period: RangeInclusive<SimTime>) -> impl Iterator<Item = &Line<'a>> {
        // Line timestamps are truncated to microseconds.
        let first = self
            .0
            .partition_point(|line| line.time.0 / 1_000 < period.start().0 / 1_000);
        let lines = self.0[first..]
            .iter()
            .take_while(move |line| line.time <= *period.end());
        lines.filter(move |line| line.node == node)
    }

    /// The patterns that were also printed when all was well.
    pub fn familiar(&self, routine: &RoutineErrors) -> BTreeSet<usize> {
        let lines = self.0.iter().filter(|line| routine.covers(line.time));
        lines.map(|line| line.pattern).collect()
    }
}
