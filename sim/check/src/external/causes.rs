//! What the wire shows of why a program has stalled or crashed.

use std::collections::BTreeMap;

use broker_core::protocol::{ApiKey, CoordinatorType, ErrorCode, Request, Response};
use broker_core::types::{NodeId, Offset};

use crate::history::{At, Uid};
use crate::model::names::error_text;
use crate::model::witness::Line;
use crate::model::{Model, Partition, Scene};
use crate::verdict::Unit;

#[derive(Default)]
pub(super) struct Causes {
    /// When each client last got each error, and how often it has.
    errors: BTreeMap<(NodeId, ApiKey, ErrorCode), (At, u64)>,
    /// What each client was last told about the coordinator of a group or a transactional id.
    coordinators: BTreeMap<(NodeId, String), (At, NodeId)>,
}

impl Causes {
    pub fn answered(&mut self, scene: &Scene<'_>, request: Option<&Request>, response: &Response) {
        // Every first JoinGroup gets MEMBER_ID_REQUIRED.
        for error in response
            .errors()
            .into_iter()
            .filter(|error| *error != ErrorCode::MemberIdRequired)
        {
            let (last, count) = self.errors.entry((scene.node, response.api_key(), error)).or_default();
            (*last, *count) = (scene.at, *count + 1);
        }
        if let (Some(Request::FindCoordinator(asked)), Response::FindCoordinator(body)) = (request, response)
            && let Some((broker, _)) = &body.coordinator
        {
            let subject = match asked.key_type {
                CoordinatorType::Group => format!("group {}", asked.group),
                CoordinatorType::Transaction => format!("transactional id {}", asked.group),
            };
            self.coordinators.insert((scene.node, subject), (scene.at, *broker));
        }
    }

    /// What may hold some clients up, the likeliest first: a coordinator that is gone, and their errors since `since`.
    pub fn of_stall(&self, scene: &Scene<'_>, is_meant: impl Fn(NodeId) -> bool, since: At) -> Vec<Line> {
        let nodes = scene.nodes;
        let gone = self
            .coordinators
            .iter()
            .filter_map(|((node, subject), (told, broker))| {
                let at = nodes
                    .down_since(*broker)
                    .filter(|_| is_meant(*node) && *told >= nodes.started_at(*node))?;
                let (name, broker) = (nodes.named(*node), nodes.named(*broker));
                let text = format!("{broker} went down, and {name} has not looked up the new coordinator of {subject}");
                Some(Line { at, text })
            });
        let errors = self
            .errors
            .iter()
            .filter(|((node, ..), (last, _))| is_meant(*node) && *last >= since);
        let errors = errors.map(|(&(node, api, error), &(at, count))| {
            let (name, error, times) = (nodes.named(node), error_text(error), Unit::Times.show(count));
            let text = format!("{api:?} requests of {name} failed {times} with {error}");
            Line { at, text }
        });
        let mut errors: Vec<Line> = errors.collect();
        errors.sort_unstable();
        gone.chain(errors.into_iter().rev().take(3)).collect()
    }
}

/// The record that the scene's process most likely failed at, and lines about it and the last one that it received.
///
/// Clients fetch ahead, so that may be any record which it has not committed. A tombstone or a record that its pipeline
/// cannot read stands out, and otherwise it is the oldest.
pub(super) fn last_records(scene: &Scene<'_>, model: &Model) -> (Option<Uid>, Vec<Line>) {
    let (external, name) = (&model.external, scene.name());
    let cursors = external
        .reads
        .cursors
        .iter()
        .filter(|((node, _), _)| *node == scene.node);
    let deliveries = cursors.filter_map(|((_, id), cursor)| Some((model.find(*id)?, cursor.delivered?)));
    let send = |partition: &Partition, offset| model.sends.find(partition.ledger.at(offset)?.uid?);
    let uncommitted = deliveries.clone().flat_map(|(partition, (next, at))| {
        let claim = external
            .claims
            .all()
            .find(|claim| (claim.node, claim.partition) == (scene.node, partition.id));
        let from = claim.map_or(next, |claim| claim.committed(model).unwrap_or_default());
        (from.0..next.0)
            .map(Offset)
            .filter_map(move |offset| Some((at, partition, offset, send(partition, offset)?)))
    });
    let is_odd = |uid| {
        let mut unreadable = external
            .pipelines
            .iter()
            .flat_map(|pipeline| &pipeline.without_id.inputs);
        external.sends.tombstones.contains(&uid) || unreadable.any(|input| input.uid == uid)
    };
    let suspect = uncommitted
        .clone()
        .filter(|(.., send)| is_odd(send.uid))
        .min_by_key(|(.., send)| send.uid);
    let suspect = suspect.or_else(|| uncommitted.min_by_key(|(.., send)| send.uid));
    let uid = suspect.map(|(.., send)| send.uid);
    let last = deliveries
        .max_by_key(|(_, (_, at))| *at)
        .and_then(|(partition, (next, at))| {
            (0..next.0)
                .rev()
                .map(Offset)
                .find_map(|offset| Some((at, partition, offset, send(partition, offset)?)))
        });
    let suspect = suspect.filter(|(.., send)| last.is_none_or(|(.., last)| last.uid != send.uid));
    let records = [(suspect, "had received and not committed"), (last, "last received")];
    let lines = records.into_iter().filter_map(|(record, did)| {
        let (at, partition, offset, send) = record?;
        let kind = if external.sends.tombstones.contains(&send.uid) {
            "a tombstone"
        } else if is_odd(send.uid) {
            "an unreadable record"
        } else {
            "the record"
        };
        let text = format!(
            "{name} {did} {kind} at offset {offset} of {}, {}",
            partition.label,
            model.sends.record(send)
        );
        Some(Line { at, text })
    });
    (uid, lines.collect())
}

/// The line of a program's output that most likely says why it failed. Stack frames and warnings often follow it.
pub(super) fn error_line<'a>(lines: impl DoubleEndedIterator<Item = &'a str> + Clone) -> Option<&'a str> {
    const MARKS: [&str; 4] = ["Error:", "Exception:", "panic:", "fatal error:"];
    let mut newest_first = lines.rev().map(str::trim);
    let marked = newest_first
        .clone()
        .find(|line| MARKS.iter().any(|mark| line.contains(mark)));
    marked.or_else(|| newest_first.next())
}

#[cfg(test)]
mod tests {
    use super::error_line;

    #[test]
    fn the_error_is_preferred_to_what_follows_it() {
        for (output, expected) in [
            (
                "Traceback:\nKeyError: 'id'\n%4|TERMINATE|8 messages in queue",
                Some("KeyError: 'id'"),
            ),
            (
                "panic: nil map\n\ngoroutine 1 [running]:\n\tmain.go:9",
                Some("panic: nil map"),
            ),
            (
                "java.io.IOException: full\n\tat Main.main(Main.java:3)",
                Some("java.io.IOException: full"),
            ),
            ("starting\n  giving up", Some("giving up")),
            ("", None),
        ] {
            assert_eq!(error_line(output.lines()), expected);
        }
    }
}
