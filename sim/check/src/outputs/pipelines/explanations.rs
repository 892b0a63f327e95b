//! What the programs did with an input that has too few or too many outputs.

use broker_core::types::NodeId;

use super::{Fate, Matched, Passed, Pipeline};
use crate::history::At;
use crate::model::external::{Records, Traced};

impl Pipeline<'_> {
    /// Who received an input, without other groups of the trial's own clients.
    pub(super) fn receivers(&self, input: Traced) -> impl Iterator<Item = (At, NodeId)> {
        let (model, partition) = (self.model, self.model.partitions[input.partition].id);
        let is_of_service = move |node: NodeId| match self.groups.first() {
            Some(group) => model
                .external
                .claims
                .users(group)
                .any(|user| model.groups.workers.is_one_program(user, node)),
            None => model.contract.is_under_test(node),
        };
        let deliveries = model.external.handling.deliveries(partition, input.offset);
        deliveries.filter(move |(_, node)| is_of_service(*node))
    }

    pub(super) fn name(&self, node: NodeId) -> &str {
        self.model.contract.names.get(&node).map_or("a client", String::as_str)
    }

    /// What became of the last output that was sent, as the end of a sentence.
    fn shortfall(&self, matched: &Matched<Self>) -> &'static str {
        match matched.outputs.last() {
            None if self.pipeline.spec.sink.is_some() => "before it had stored the row",
            None => "before it had sent the output",
            Some((_, Fate::Aborted)) => "although the output's transaction was aborted",
            Some((_, Fate::Lost(_))) => "after the output was acknowledged, but the cluster does not have it",
            Some(_) => "although the output that it sent was never acknowledged",
        }
    }

    pub(super) fn explain_loss(&self, input: Traced, passed: Passed<'_>, matched: &Matched<Self>) -> Option<String> {
        let offset = match passed {
            Passed::Commit(_, offset) => offset,
            Passed::SkippedToEnd(end) => {
                return Some(format!(
                    "it arrived after the service had started, but the partition had no committed offset, so \
                     auto.offset.reset=latest skipped to offset {end}"
                ));
            }
            Passed::LaterOutput | Passed::Reset(..) => return None,
        };
        let (partition, handling) = (&self.model.partitions[input.partition], &self.model.external.handling);
        let (committed, node) = handling.committer(partition.id, offset)?;
        let (name, label) = (self.name(node), &partition.label);
        let commit = format!("committed offset {offset} of {label} at {}", committed.time);
        let Some((received, _)) = self
            .receivers(input)
            .filter(|(at, receiver)| *receiver == node && *at < committed)
            .last()
        else {
            return Some(format!("{name} {commit} without having received it"));
        };
        let mut text = format!(
            "{name} received it at {}, and {commit} {}",
            received.time,
            self.shortfall(matched)
        );
        let overtook = |records: &&Records| {
            let is_later = |later: &Traced| {
                later.partition == input.partition && input.offset < later.offset && later.offset < offset
            };
            records.inputs.iter().any(is_later)
                && (!records.rows.is_empty() || records.outputs.iter().any(|output| output.at < committed))
        };
        if let Some(later) = self.pipeline.by_id.values().find(overtook) {
            text += &format!(", but after the output of the later offset {}", later.inputs[0].offset);
        }
        let is_before_heal = |at: At| self.model.external.healed.is_none_or(|healed| at < healed);
        let interruption = handling
            .interruptions(committed)
            .find(|interruption| interruption.node == node);
        Some(
            match interruption.filter(|interruption| is_before_heal(interruption.at)) {
                Some(interruption) => format!(
                    "{text}. It {} at {}, and the output was never written",
                    interruption.how, interruption.at.time
                ),
                None => format!("{text}. It went on without that output"),
            },
        )
    }

    pub(super) fn explain_repeat(&self, input: Traced) -> Option<String> {
        let mut receivers = self.receivers(input);
        let (first_at, first) = receivers.next()?;
        let received = format!("{} received it at {}", self.name(first), first_at.time);
        let Some((last_at, last)) = receivers.last() else {
            return Some(format!(
                "{received}, and only then, so it repeated the output itself, as a retry does"
            ));
        };
        let mut interruptions = self.model.external.handling.interruptions(first_at);
        let cause = match interruptions.find(|interruption| interruption.node == first && interruption.at < last_at) {
            Some(interruption) => format!("{} at {}", interruption.how, interruption.at.time),
            None => "lost the partition or went back".to_owned(),
        };
        Some(format!(
            "{received}, and {cause} before the offset was committed. {} received it again at {}, and repeated its effect",
            self.name(last),
            last_at.time
        ))
    }

    /// A source does not say when it accepted an id, but the row before it tells roughly.
    pub(super) fn explain_unwritten(&self, id: &[u8], matched: &Matched<Self>) -> String {
        let text = match matched.outputs.last() {
            None if self.pipeline.spec.sink.is_some() => "The sink has no row for it",
            None => "The service never sent it to a broker",
            Some((_, Fate::Lost(_))) => "A broker acknowledged it, but the cluster does not have it",
            Some((_, Fate::Aborted)) => "Its transaction was aborted",
            Some(_) => "The service sent it, but no broker acknowledged it",
        };
        let row = self.pipeline.by_id[id].accepted[0];
        let earlier = self
            .pipeline
            .by_id
            .values()
            .filter_map(|records| Some((*records.accepted.first()?, records.outputs.first()?.at)));
        let Some((_, written)) = earlier.filter(|(number, _)| *number < row).max() else {
            return text.to_owned();
        };
        let text = format!("{text}. The last id before it was written at {}", written.time);
        let is_before_heal = |at: At| self.model.external.healed.is_none_or(|healed| at < healed);
        let mut interruptions = self.model.external.handling.interruptions(written);
        match interruptions
            .find(|interruption| self.model.contract.is_service(interruption.node) && is_before_heal(interruption.at))
        {
            Some(interruption) => format!(
                "{text}, and {} {} at {}",
                self.name(interruption.node),
                interruption.how,
                interruption.at.time
            ),
            None => text,
        }
    }
}
