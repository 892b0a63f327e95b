//! How many records an instance had on hand. A client fetches ahead, so its fetches alone do not show a backlog.

use core::time::Duration;

use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;
use sim_events::history::SimTime;

use super::Pipeline;
use crate::programs::{Delivery, Records, Traced};

/// A record counts as on hand for this long after it was done, so that a burst shows while it is worked off.
const RECENT: Duration = Duration::from_secs(1);
/// A backlog has at least this many records, and this many times as many as usual.
const LEAST: usize = 80;
const FACTOR: usize = 3;

pub(super) struct Backlogs {
    /// For each instance, when it received its records, and when it was done with them. Both are sorted.
    times: SortedMap<NodeId, (Vec<SimTime>, Vec<SimTime>)>,
    /// What the instances had on hand when they received one of the pipeline's first inputs.
    usual: usize,
}

impl Backlogs {
    pub fn of(service: &Pipeline<'_>) -> Backlogs {
        let mut times: SortedMap<NodeId, (Vec<SimTime>, Vec<SimTime>)> = SortedMap::new();
        for records in service.pipeline.by_id.values() {
            let [input] = records.inputs[..] else { continue };
            if let Some((delivery, done)) = work_on(service, input, records) {
                let (receipts, completions) = times.entry(delivery.node).or_default();
                receipts.push(delivery.at.time);
                completions.push(done);
            }
        }
        for (receipts, completions) in times.values_mut() {
            receipts.sort();
            completions.sort();
        }
        let mut backlogs = Backlogs { times, usual: 0 };
        let samples = backlogs
            .times
            .iter()
            .filter_map(|(node, (receipts, _))| Some((*node, *receipts.get(20)?)));
        backlogs.usual = samples
            .map(|(node, time)| backlogs.on_hand(node, time))
            .min()
            .unwrap_or_default();
        backlogs
    }

    pub fn had_backlog(&self, node: NodeId, time: SimTime) -> bool {
        self.on_hand(node, time) >= LEAST.max(FACTOR * self.usual)
    }

    fn on_hand(&self, node: NodeId, time: SimTime) -> usize {
        let Some((receipts, completions)) = self.times.get(&node) else {
            return 0;
        };
        let received = receipts.partition_point(|receipt| *receipt <= time);
        received.saturating_sub(completions.partition_point(|done| *done + RECENT < time))
    }
}

/// The delivery that led to an input's result, and when the output was sent. A row has no time, so the commit stands for it.
fn work_on<'a>(service: &'a Pipeline<'_>, input: Traced, records: &Records) -> Option<(&'a Delivery, SimTime)> {
    let (node, done) = if service.pipeline.spec.sink.is_some() {
        (None, service.passed(input)?.0)
    } else {
        let sent = service.model.sent(*records.sent.first()?)?;
        (Some(sent.node), sent.invoked)
    };
    let deliveries = service.deliveries(input).take_while(|delivery| delivery.at < done);
    let last = deliveries
        .filter(|delivery| node.is_none_or(|node| node == delivery.node))
        .last()?;
    Some((last, done.time))
}
