//! How many records an instance had on hand. A client fetches ahead, so its fetches alone do not show a backlog.

use core::time::Duration;

use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;
use sim_history::history::SimTime;

use super::Pipeline;

/// A record counts as on hand for this long after its output was sent, so that a burst shows while it is worked off.
const RECENT: Duration = Duration::from_secs(1);
/// A backlog has at least this many records, and this many times as many as usual.
const LEAST: usize = 80;
const FACTOR: usize = 3;

pub(super) struct Backlogs {
    /// For each instance, when it received the records whose outputs it sent, and when it sent those. Both are sorted.
    times: SortedMap<NodeId, (Vec<SimTime>, Vec<SimTime>)>,
    /// What the instances had on hand when they received one of the pipeline's first inputs.
    usual: usize,
}

impl Backlogs {
    pub fn of(service: &Pipeline<'_>) -> Backlogs {
        let mut times: SortedMap<NodeId, (Vec<SimTime>, Vec<SimTime>)> = SortedMap::new();
        for records in service.pipeline.by_id.values() {
            let ([input], Some(uid)) = (&records.inputs[..], records.sent.first()) else {
                continue;
            };
            let Some(sent) = service.model.sent(*uid) else { continue };
            let deliveries = service.deliveries(*input).filter(|delivery| delivery.node == sent.node);
            if let Some(delivery) = deliveries.take_while(|delivery| delivery.at < sent.invoked).last() {
                let (receipts, sends) = times.entry(sent.node).or_default();
                receipts.push(delivery.at.time);
                sends.push(sent.invoked.time);
            }
        }
        for (receipts, sends) in times.values_mut() {
            receipts.sort();
            sends.sort();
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
        let Some((receipts, sends)) = self.times.get(&node) else {
            return 0;
        };
        let received = receipts.partition_point(|receipt| *receipt <= time);
        received.saturating_sub(sends.partition_point(|sent| *sent + RECENT < time))
    }
}
