//! Checks that consumers respect their settings.

use broker_core::protocol::Request;
use broker_core::types::GroupEpoch;
use sim_events::history::{Entry, What};

use crate::client_libraries::rebalance_timeout;
use crate::model::wire::Connection;
use crate::model::{Context, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::settings::*;

/// Requests and polls match the consumer's settings.
#[derive(Default)]
pub(crate) struct ConsumerLimits;

impl Rule for ConsumerLimits {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Clients;

    #[inline]
    fn request_sent(&mut self, ctx: &mut Context<'_>, model: &Model, connection: &Connection, request: &Request) {
        if matches!(request, Request::Produce(_)) || matches!(request, Request::Fetch(fetch) if fetch.replica.is_some())
        {
            return;
        }
        let Some(consumer) = model.wire.clients.consumer(ctx.node) else {
            return;
        };
        let (config, link) = (&consumer.config, connection.link);
        let instance = match request {
            Request::Fetch(fetch) => {
                let largest = fetch.partitions.iter().map(|partition| partition.max_bytes).max();
                let max_wait = u32::try_from(config.fetch_max_wait_ms).unwrap_or(u32::MAX);
                ctx.observe(ASKED_WAIT, fetch.max_wait_ms, max_wait, link);
                // Skip the comparison if both racks are empty: it is slow with AVX-512, since their pointers dangle.
                if fetch.rack.is_some() || config.client_rack.is_some() {
                    let rack = fetch.rack.as_ref().map_or("", |rack| rack.as_str());
                    ctx.observe(CLIENT_RACK, rack, config.client_rack.as_deref().unwrap_or(""), link);
                }
                ctx.observe(ASKED_MIN_BYTES, fetch.min_bytes, config.fetch_min_bytes, link);
                ctx.observe(ASKED_BYTES, fetch.max_bytes, config.fetch_max_bytes, link);
                ctx.observe(
                    ASKED_PARTITION_BYTES,
                    largest.unwrap_or(0),
                    config.max_partition_fetch_bytes,
                    link,
                );
                return;
            }
            Request::JoinGroup(join) => {
                ctx.observe(
                    SESSION_TIMEOUT,
                    join.session_timeout.as_millis(),
                    config.session_timeout_ms.into(),
                    link,
                );
                ctx.observe(
                    REBALANCE_TIMEOUT,
                    join.rebalance_timeout.as_millis(),
                    rebalance_timeout(config).as_millis(),
                    link,
                );
                &join.instance
            }
            Request::ConsumerGroupHeartbeat(heartbeat) => {
                if let Some(timeout) = heartbeat.rebalance_timeout {
                    ctx.observe(
                        REBALANCE_TIMEOUT,
                        timeout.as_millis(),
                        rebalance_timeout(config).as_millis(),
                        link,
                    );
                }
                // A leave with this epoch has no instance id, because a static member leaves with another (KIP-848).
                if heartbeat.member_epoch == GroupEpoch::NONE {
                    &None
                } else {
                    &heartbeat.instance
                }
            }
            Request::SyncGroup(sync) => &sync.instance,
            Request::Heartbeat(heartbeat) => &heartbeat.instance,
            Request::LeaveGroup(leave) => &leave.instance,
            _ => return,
        };
        let configured = config.group_instance_id.as_deref().unwrap_or("null");
        ctx.observe(
            INSTANCE,
            instance.as_ref().map_or("null", |id| &*id.0),
            configured,
            link,
        );
    }

    fn entry(&mut self, ctx: &mut Context<'_>, model: &Model, entry: &Entry) {
        if let What::Polled(records) = &entry.what
            && let Some(consumer) = model.wire.clients.consumer(ctx.node)
        {
            ctx.observe(
                POLL_RECORDS,
                records.len(),
                consumer.config.max_poll_records as usize,
                ctx.node,
            );
        }
    }
}
