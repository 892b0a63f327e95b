//! setting-not-kept: a broker that knows its controller, and waits for no answer of it, sends its next heartbeat within
//! `broker.heartbeat.interval.ms` (KIP-631). A registration counts as one.

use broker_core::config::{BrokerConfig, millis};
use broker_core::sorted::SortedMap;
use broker_core::types::NodeId;

use crate::deadline::Deadline;

use crate::history::SimTime;
use crate::model::Scene;

/// Where each broker stands with its heartbeats.
#[derive(Default)]
pub(crate) struct Lifecycles(SortedMap<NodeId, Lifecycle>);

#[derive(Default)]
struct Lifecycle {
    controller: Option<NodeId>,
    /// When the last one was sent.
    sent: SimTime,
    /// Since when it waits for nothing.
    free: Option<SimTime>,
}

impl Lifecycles {
    /// The scene's node takes this one for the leader of the quorum.
    pub fn knows(&mut self, scene: &Scene<'_>, controller: Option<NodeId>) {
        let broker = self.0.entry(scene.node).or_default();
        if broker.controller != controller {
            (broker.controller, broker.free) = (controller, Some(scene.at.time));
        }
    }

    /// The heartbeat that it sent at that time is answered, or gone with its connection.
    pub(super) fn ended(&mut self, scene: &Scene<'_>, sent: SimTime) {
        if let Some(broker) = self.0.get_mut(&scene.node).filter(|broker| broker.sent == sent) {
            broker.free = Some(scene.at.time);
        }
    }

    /// It sends one.
    pub(super) fn sent(&mut self, scene: &mut Scene<'_>, config: &BrokerConfig) {
        let (broker, name) = (self.0.entry(scene.node).or_default(), scene.name());
        broker.sent = scene.at.time;
        let interval = millis(config.broker_heartbeat_interval_ms);
        if let Some(since) = broker
            .free
            .take()
            .filter(|since| scene.is_overdue(Deadline::timer(scene.node, *since, interval)))
        {
            scene.setting_not_kept("broker.heartbeat.interval.ms", || {
                format!("{name} has known its controller since {since}, and has sent it nothing")
            });
        }
    }
}
