//! late-failure: a program crashes or stalls long after the last fault, even if it catches up in the end.

use core::time::Duration;

use broker_core::protocol::ApiKey;
use broker_core::sorted::{SortedMap, SortedSet};
use broker_core::types::NodeId;
use reports::units::show_seconds;
use sim_events::history::At;

use super::backlog::{self, Task};
use super::quiet::Quiet;
use super::stalls::{LONGEST_TIMEOUT, Stalls};
use crate::deadline::slack;
use crate::model::external::Operation;
use crate::model::witness::Subject;
use crate::model::{Context, Evidence, Model, Notes};
use crate::verdict::{Check, Clause};

const CRASH: &str = "a program crashed long after the last fault";
const STANDSTILL: &str = "a program stood still long after the last fault";
/// The shortest stall that is reported. It exceeds the default session timeout, and the one-minute timers of many
/// frameworks.
const MIN_STALL: Duration = Duration::from_secs(65);

#[derive(Default)]
pub(super) struct LateFailures {
    /// Since when each member has had records to fetch.
    behind: SortedMap<NodeId, At>,
    /// The first late crash of each instance.
    crashes: SortedMap<NodeId, Evidence>,
    /// The first late stall of each instance, with its length when it was detected.
    standstills: SortedMap<NodeId, (Duration, Evidence)>,
}

impl LateFailures {
    /// Records that the context's process failed and will be restarted.
    pub fn crashed(&mut self, ctx: &Context<'_>, model: &Model, quiet: &Quiet, mut evidence: Evidence) {
        let node = ctx.node;
        let length = quiet.length(ctx, model, node);
        if model.are_programs_stopping() || length < slack::BACK_OFF || quiet.has_open_error(ctx, model, node) {
            return;
        }
        evidence.text += &format!(". It had met no fault, error or rebalance for {}", show_seconds(length));
        self.crashes.entry(node).or_insert(evidence);
    }

    pub fn tick(&mut self, ctx: &Context<'_>, model: &Model, quiet: &Quiet, stalls: &Stalls) {
        let tasks = backlog::unfetched(model, ctx.nodes, &model.active_and_paused_claims().0);
        self.behind
            .retain(|node, _| tasks.iter().any(|task| task.node == Some(*node)));
        for Task { node, text } in tasks {
            let Some(node) = node.filter(|node| !self.standstills.contains_key(node)) else {
                continue;
            };
            let behind = *self.behind.entry(node).or_insert(ctx.at);
            let Some((began, ended)) = quiet.last_fault(node) else {
                continue;
            };
            // An exponential backoff can last as long as the fault did.
            let budget = MIN_STALL + ended.since(began).min(LONGEST_TIMEOUT);
            if ctx.at.time.since(behind.time.max(ended)) < budget {
                continue;
            }
            let since = last_activity(model, node).max(behind);
            let length = ctx.at.time.since(since.time);
            // A pause that does not follow a fault may be intentional.
            if since.time > ended + slack::BACK_OFF
                || length < budget.max(stalls.budget(model, node))
                || quiet.length(ctx, model, node) < budget
                || quiet.has_open_error(ctx, model, node)
            {
                continue;
            }
            let summary = format!(
                "{} did nothing for over {}, although records were waiting",
                ctx.nodes.named(node),
                show_seconds(length)
            );
            let subject = Subject {
                nodes: vec![node],
                is_stall: true,
                summary: Some(summary),
                ..Subject::during(since..ctx.at)
            };
            let text = format!(
                "{text}. It stood still from {} until after {}, and the last fault was over by {ended}",
                since.time, ctx.at.time
            );
            self.standstills
                .insert(node, (length, Evidence::from(text).about(subject)));
        }
    }

    /// Reports the findings. They are dated at the end of the trial, so that any loss that they caused comes first and
    /// determines the signature.
    pub fn report(self, ctx: &mut Context<'_>, stalls: &Stalls, skipped: &SortedSet<NodeId>) {
        let mut findings = SortedMap::new();
        for (node, (length, evidence)) in self.standstills {
            // Skip a stall that is normal for this program, judging by the pauses from which it has recovered.
            if length > 2 * stalls.pace(node) {
                findings.insert(node, (STANDSTILL, evidence));
            }
        }
        findings.extend(
            self.crashes
                .into_iter()
                .map(|(node, evidence)| (node, (CRASH, evidence))),
        );
        findings.retain(|node, _| !skipped.contains(node));
        for (category, evidence) in findings.into_values() {
            ctx.finding(
                Check::LateFailure,
                Clause::Suspected.into(),
                category,
                &Notes::default(),
                || evidence,
            );
        }
    }
}

/// When an instance last received, wrote or committed something. A client may repeat its last commit by itself.
fn last_activity(model: &Model, node: NodeId) -> At {
    let external = &model.external;
    let partitions = external.handling.deliveries.values();
    let deliveries = partitions.filter_map(|all| Some(all.iter().rfind(|delivery| delivery.node == node)?.at));
    let claims = external.claims.of(node);
    let commits = claims.filter_map(|claim| Some(external.reads.last_commit(&claim.group, claim.partition)?.1));
    let mut calls = external.handling.calls.all().iter();
    let call = calls.rfind(|call| call.client == node && call.operation != Operation::Kafka(ApiKey::OffsetCommit));
    deliveries
        .chain(commits)
        .chain(call.map(|call| call.sent))
        .max()
        .unwrap_or_default()
}
