//! Causes related to the brokers' capacity and speed.

use super::CauseSearch;
use crate::cure::Cure;
use crate::kind::Kind;

impl CauseSearch<'_> {
    /// Returns the causes if a slow or saturated broker explains the harm. These take precedence over other causes.
    pub(super) fn speed_causes(self) -> Option<Vec<Cure>> {
        if self.failure.kind == Kind::SlowBroker {
            let text = "a broker with a stalled disk still sends heartbeats, so it stays leader";
            let advice = "alert on each broker's Produce LocalTimeMs and RequestQueueSize, and stop the broker that \
                          stalls, so that its partitions get new leaders";
            return Some(vec![
                Cure::cause("slow-broker", text).incurable(self.cell.harm()?, advice),
            ]);
        }
        let resource = self.cell.saturated.as_ref()?;
        let text = if self.failure.kind.hits_servers() {
            format!("the surviving brokers cannot carry the load: their {resource} is saturated")
        } else {
            format!("the brokers cannot carry the load: their {resource} is saturated")
        };
        let brokers = self.scenario.cluster.brokers;
        let needed = brokers + brokers.div_ceil(2);
        Some(vec![self.more_brokers(
            Cure::cause("brokers", text).graded_inversely(brokers.into()),
            needed,
        )])
    }
}
