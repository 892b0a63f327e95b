//! finished-redelivered: once a leader has confirmed an accept or a reject, no fetch gets that record.

use broker_core::protocol::{Request, Response};
use broker_core::trace::{RecordCause, SharePartitionChange};
use broker_core::types::{NodeId, Offset};
use sim_events::history::SimTime;

use crate::model::share::{Action, ShareExchange, SharePartition, offsets};
use crate::model::{Model, Scene};
use crate::rule::{Rule, Tier};
use crate::verdict::{Check, Clause};

#[derive(Default)]
pub(crate) struct Redeliveries;

impl Rule for Redeliveries {
    const EVIDENCE: Tier = Tier::Brokers;

    fn share_changed(
        &mut self,
        scene: &mut Scene<'_>,
        model: &Model,
        share: &SharePartition,
        change: &SharePartitionChange,
    ) {
        if let SharePartitionChange::Records(change) = change
            && let RecordCause::Acquired { .. } = change.cause
        {
            for offset in offsets(change.first_offset, change.last_offset) {
                check(scene, model, share, offset, (scene.node, scene.at.time));
            }
        }
    }

    /// Without a fact, as from a real broker, it is only known that a record was acquired after the request was sent.
    fn share_response_sent(&mut self, scene: &mut Scene<'_>, model: &Model, exchange: ShareExchange<'_>) {
        let (Request::ShareFetch(request), Response::ShareFetch(response)) = (exchange.request, exchange.response)
        else {
            return;
        };
        for result in &response.partitions {
            let Some(share) = model.shares.find(&request.group, result.partition) else {
                continue;
            };
            for offset in result
                .acquired
                .iter()
                .flat_map(|range| offsets(range.first_offset, range.last_offset))
            {
                let mut steps = share.record(offset).into_iter().flat_map(|record| &record.steps);
                if !steps.any(|step| step.at.time >= exchange.sent && matches!(step.action, Action::Changed { .. })) {
                    check(scene, model, share, offset, (exchange.link.server, exchange.sent));
                }
            }
        }
    }
}

fn check(
    scene: &mut Scene<'_>,
    model: &Model,
    share: &SharePartition,
    offset: Offset,
    (leader, acquired): (NodeId, SimTime),
) {
    let confirmed = share.record(offset).and_then(|record| record.confirmed);
    let Some(confirmed) = confirmed.filter(|confirmed| confirmed.at.time < acquired) else {
        return;
    };
    // A leader confirms any acknowledgement below its start offset, and its successor may have deleted less.
    if offset < share.log(model).deleted_below {
        return;
    }
    let nodes = scene.nodes;
    let ruling = if share.epoch_of(model, nodes, leader) < confirmed.leader_epoch {
        Clause::DeposedShareLeader.into()
    } else {
        share
            .after_state_loss(model, confirmed.sent)
            .or_else(|| share.after_erasure(confirmed.sent))
    };
    let flaw = (Check::FinishedRedelivered, "a finished record was delivered again");
    share.report(scene, model, offset, flaw, ruling, || {
        let [leader, confirmer, client] = [leader, confirmed.leader, confirmed.client].map(|node| nodes.named(node));
        format!(
            "{leader} delivered offset {offset}, whose acknowledgement {confirmer} had confirmed to {client} at {}",
            confirmed.at.time
        )
    });
}
