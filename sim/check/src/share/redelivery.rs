//! finished-redelivered: once a leader has confirmed that a record was accepted or rejected, no fetch acquires it
//! again.

use broker_core::protocol::{Request, Response};
use broker_core::trace::{RecordCause, SharePartitionChange};
use broker_core::types::{NodeId, Offset};
use sim_events::history::SimTime;

use crate::model::share::{Action, ShareExchange, SharePartition, offsets};
use crate::model::{Context, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::{Check, Clause};

#[derive(Default)]
pub(crate) struct Redeliveries;

impl Rule for Redeliveries {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn share_changed(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        share: &SharePartition,
        change: &SharePartitionChange,
    ) {
        if let SharePartitionChange::Records(change) = change
            && let RecordCause::Acquired { .. } = change.cause
        {
            for offset in offsets(change.first_offset, change.last_offset) {
                check(ctx, model, share, offset, (ctx.node, ctx.at.time));
            }
        }
    }

    /// Covers acquisitions without an event, as on a real broker. All that is known then is that the record was
    /// acquired after the request was sent.
    fn share_response_sent(&mut self, ctx: &mut Context<'_>, model: &Model, exchange: ShareExchange<'_>) {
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
                    check(ctx, model, share, offset, (exchange.link.server, exchange.sent));
                }
            }
        }
    }
}

fn check(
    ctx: &mut Context<'_>,
    model: &Model,
    share: &SharePartition,
    offset: Offset,
    (leader, acquired): (NodeId, SimTime),
) {
    let confirmed = share.record(offset).and_then(|record| record.confirmed);
    let Some(confirmed) = confirmed.filter(|confirmed| confirmed.at.time < acquired) else {
        return;
    };
    // Skip deleted offsets: a leader confirms any acknowledgement below its start offset without storing it, and the
    // next leader may have a lower log start offset and so deliver the record again.
    if offset < share.log(model).deleted_below {
        return;
    }
    let nodes = ctx.nodes;
    let class = if share.epoch_of(model, nodes, leader) < confirmed.leader_epoch {
        Clause::DeposedShareLeader.into()
    } else {
        share
            .after_state_loss(model, confirmed.sent)
            .or_else(|| share.after_reinitialization(confirmed.sent))
    };
    let flaw = (Check::FinishedRedelivered, "a finished record was delivered again");
    share.report(ctx, model, offset, flaw, class, || {
        let [leader, confirmer, client] = [leader, confirmed.leader, confirmed.client].map(|node| nodes.named(node));
        format!(
            "{leader} delivered offset {offset}, whose acknowledgement {confirmer} had confirmed to {client} at {}",
            confirmed.at.time
        )
    });
}
