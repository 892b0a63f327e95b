//! Estimates how many records an instance had buffered. Clients fetch ahead, so fetches alone do not show a backlog.

use core::time::Duration;

use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;
use sim_events::history::SimTime;

use super::Pipeline;
use crate::programs::{AppendedRecord, Delivery, Records};

/// A record still counts as buffered for this long after it was processed, so that a burst remains visible while it
/// drains.
const RECENT: Duration = Duration::from_secs(1);
/// A backlog has at least this many records, and at least `FACTOR` times the usual number.
const MIN_RECORDS: usize = 80;
const FACTOR: usize = 3;

pub(super) struct Backlogs {
    /// For each instance, the times at which it received records and the times at which it finished them. Both are
    /// sorted.
    times: SortedMap<NodeId, (Vec<SimTime>, Vec<SimTime>)>,
    /// The usual number of buffered records, sampled at one of the pipeline's first inputs.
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
            .map(|(node, time)| backlogs.buffered(node, time))
            .min()
            .unwrap_or_default();
        backlogs
    }

    pub fn had_backlog(&self, node: NodeId, time: SimTime) -> bool {
        self.buffered(node, time) >= MIN_RECORDS.max(FACTOR * self.usual)
    }

    fn buffered(&self, node: NodeId, time: SimTime) -> usize {
        let Some((receipts, completions)) = self.times.get(&node) else {
            return 0;
        };
        let received = receipts.partition_point(|receipt| *receipt <= time);
        received.saturating_sub(completions.partition_point(|done| *done + RECENT < time))
    }
}

/// The delivery that led to an input's output, and when the output was sent. Sink rows have no time, so the commit's
/// time is used instead.
fn work_on<'a>(service: &'a Pipeline<'_>, input: AppendedRecord, records: &Records) -> Option<(&'a Delivery, SimTime)> {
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
