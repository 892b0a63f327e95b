//! The path of a record: what its instances did while they worked on it, and what happened to them.

use core::ops::RangeInclusive;
use core::time::Duration;

use broker_core::protocol::ApiKey;
use broker_core::types::NodeId;
use reports::numbers::counted;
use reports::units::show_seconds;
use sim_events::describe::Names;
use sim_events::history::{At, Environment, SimTime};

use super::Case;
use super::work::{Attempt, Work};
use crate::programs::{Call, Ending, Operation, Progress, RoutineErrors};

/// A request that reached its server does not count as failed if its client died within this time of sending it.
const ROUND_TRIP: Duration = Duration::from_millis(50);
const SLOW: Duration = Duration::from_secs(2);

pub(super) struct Event {
    pub time: SimTime,
    pub node: NodeId,
    pub kind: Kind,
    /// The text that follows the node's name. A [`Kind::Call`] has only the operation here, and a [`Kind::Line`] the
    /// log line.
    pub text: String,
}

/// Paths are compared by the kinds of their events. Events in the same microsecond are sorted in variant order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Delivery,
    Redelivery,
    Backlog,
    ThreadStall,
    Resumption,
    /// The server is `None` if it is a broker.
    FailedCall(Option<NodeId>, Operation),
    SlowCall(NodeId, Operation),
    /// A log line, identified by its pattern id.
    Line(usize),
    Call(NodeId, Operation),
    ConcurrentCall(NodeId, Operation),
    Overtaken,
    Output,
    FailedOutput,
    Reply,
    Commit,
    TransactionEnd,
    Pause,
    Exit,
    Revocation,
}

impl Kind {
    /// Whether this is a step of normal processing. A missing step can count as a difference, but a present one cannot.
    pub fn is_step(self) -> bool {
        matches!(
            self,
            Kind::Delivery | Kind::Call(..) | Kind::Output | Kind::Reply | Kind::Commit | Kind::TransactionEnd
        )
    }
}

/// Collects the events of one attempt.
struct Tracer<'a> {
    case: &'a Case<'a>,
    work: &'a Work<'a>,
    attempt: &'a Attempt<'a>,
    routine: &'a RoutineErrors,
    /// The attempt's period, up to the end of its process.
    period: RangeInclusive<SimTime>,
    /// `period`, extended by the time for which the output may have been buffered.
    extended: RangeInclusive<SimTime>,
    exit: Option<&'a (At, Environment)>,
    events: Vec<Event>,
}

/// The events, oldest first.
pub(super) fn trace<'a>(case: &'a Case<'a>, routine: &'a RoutineErrors, work: &'a Work<'a>) -> Vec<Event> {
    let mut events = outputs(case, work);
    for (index, attempt) in work.attempts.iter().enumerate() {
        let (start, end) = attempt.period.clone().into_inner();
        let horizon = if index + 1 == work.attempts.len() {
            work.horizon
        } else {
            end
        };
        let exit = case.exit(attempt).filter(|(at, _)| at.time <= horizon);
        let horizon = exit.map_or(horizon, |(at, _)| at.time);
        let mut tracer = Tracer {
            case,
            work,
            attempt,
            routine,
            period: start..=end.min(horizon),
            extended: start..=horizon,
            exit,
            events,
        };
        tracer.delivery(index > 0);
        tracer.commits();
        tracer.calls();
        tracer.incidents();
        tracer.lines();
        events = tracer.events;
    }
    sort(&mut events);
    events
}

pub(super) fn sort(events: &mut [Event]) {
    events.sort_by_key(|event| (event.time.0 / 1_000, event.kind));
}

fn outputs(case: &Case<'_>, work: &Work<'_>) -> Vec<Event> {
    let model = case.model;
    // If several inputs share an id, outputs cannot be attributed to any one of them.
    let Some(records) = work.records.filter(|records| records.inputs.len() <= 1) else {
        return Vec::new();
    };
    let sends = records.sent.iter().filter_map(|uid| model.sent(*uid));
    let events = sends.filter_map(|send| {
        let time = send.invoked.time;
        let node = case.sender(send.uid)?;
        let mut copies = records.outputs.iter().filter(|output| output.uid == send.uid);
        let is_effective = copies
            .find_map(|output| model.stored(*output))
            .map(|stored| stored.is_effective);
        let mut calls = model.handling.calls.between(time, time).iter();
        let refusal = calls.find(|call| call.sent == send.invoked && matches!(call.ending, Ending::Error(_)));
        let problem = match (is_effective, send.is_acknowledged) {
            (Some(true), true) => None,
            (Some(true), false) => Some("stored, but never acknowledged".to_owned()),
            (Some(false), _) => Some("in a transaction that did not commit".to_owned()),
            (None, true) => Some("acknowledged, then lost by the cluster".to_owned()),
            (None, false) => Some(refusal.map_or("never acknowledged".to_owned(), |call| model.wording().result(call))),
        };
        let original = model.repeats.get(&send.uid).unwrap_or(&send.uid);
        let is_new = work.attempts.len() == 1 && *original != records.sent[0];
        let (kind, text) = match problem {
            Some(problem) => (Kind::FailedOutput, format!("sent the output ({problem})")),
            None if is_new => (Kind::Output, "produced the output again as a new record".to_owned()),
            None => (Kind::Output, "wrote the output".to_owned()),
        };
        Some(Event { time, node, kind, text })
    });
    events.collect()
}

impl Tracer<'_> {
    fn add(&mut self, time: SimTime, kind: Kind, text: impl Into<String>) {
        self.events.push(Event {
            time,
            node: self.attempt.node,
            kind,
            text: text.into(),
        });
    }

    fn delivery(&mut self, is_repeat: bool) {
        let Some((delivery, (partition, offset))) = self.attempt.delivery.zip(self.work.input) else {
            return;
        };
        let time = delivery.at.time;
        if is_repeat {
            return self.add(time, Kind::Redelivery, "received it again");
        }
        let text = format!(
            "received offset {offset} of {}",
            self.case.model.wording().partition(partition)
        );
        match delivery.backlog() {
            Some(count) => self.add(
                time,
                Kind::Backlog,
                format!("{text} in a backlog of {}", counted(count, "record")),
            ),
            None => self.add(time, Kind::Delivery, text),
        }
        if let Some((_, stall)) = self.case.model.handling.stalls_at(delivery.node, time).first() {
            self.add(time, Kind::ThreadStall, stall.to_string());
        }
    }

    fn has_failed(&self, call: &Call) -> bool {
        let is_cut_short = matches!(call.ending, Ending::Open | Ending::Abandoned)
            && call.progress > Progress::Sent
            && self
                .exit
                .is_some_and(|(at, _)| at.time.since(call.sent.time) < ROUND_TRIP);
        call.has_failed() && !is_cut_short
    }

    fn failure(&mut self, call: &Call) {
        let wording = self.case.model.wording();
        let server = call.is_to_dependency().then_some(call.server);
        let to = server
            .map(|server| format!(" to {}", wording.node(server)))
            .unwrap_or_default();
        let has_reply = matches!(call.ending, Ending::Error(_) | Ending::ErrorStatus(_));
        let arrival = if call.progress > Progress::Sent && !has_reply {
            ", although it arrived"
        } else {
            ""
        };
        let text = format!(
            "sent {}{to} ({}{arrival})",
            wording.operation(call),
            wording.result(call)
        );
        self.add(call.sent.time, Kind::FailedCall(server, call.operation), text);
    }

    fn commits(&mut self) {
        let Some((partition, offset)) = self.work.input else {
            return;
        };
        for (committed, call) in self.case.model.handling.commits(partition) {
            if committed <= offset || call.client != self.attempt.node || !self.period.contains(&call.sent.time) {
                continue;
            }
            if self.has_failed(call) {
                self.failure(call);
            } else if call.is_producer_call() {
                let is_later =
                    self.work.attempts.len() == 1 && self.events.iter().any(|event| event.kind == Kind::Commit);
                if is_later {
                    // The record was skipped here, so a later exit of the process is irrelevant.
                    self.exit = None;
                }
                let note = if is_later {
                    " without having fetched the record again"
                } else {
                    ""
                };
                self.add(
                    call.sent.time,
                    Kind::Commit,
                    format!("sent offset {committed} to a transaction{note}"),
                );
            } else {
                self.period = *self.period.start()..=call.sent.time;
                return self.add(call.sent.time, Kind::Commit, "committed past it");
            }
        }
    }

    fn calls(&mut self) {
        let wording = self.case.model.wording();
        let calls = &self.case.model.handling.calls;
        let has_sent = self
            .work
            .records
            .is_some_and(|records| records.inputs.len() <= 1 && !records.sent.is_empty());
        let mut previous: Option<&Call> = None;
        for call in calls.between(*self.extended.start(), *self.extended.end()) {
            let time = call.sent.time;
            let is_during = self.period.contains(&time);
            if call.server == self.attempt.node
                && self.work.input.is_none()
                && is_during
                && matches!(call.ending, Ending::Status(_))
            {
                let text = format!("answered {} with {}", wording.operation(call), wording.result(call));
                self.add(call.ended.time.min(*self.period.end()), Kind::Reply, text);
            }
            let is_relevant = match call.operation {
                Operation::Kafka(ApiKey::Produce) => !has_sent,
                Operation::Kafka(api) => matches!(api, ApiKey::EndTxn | ApiKey::ShareAcknowledge),
                Operation::Exchange(_) | Operation::Connect => {
                    !self.routine.includes(call) && (call.has_failed() || !calls.is_handshake(call))
                }
            };
            if call.client != self.attempt.node || !is_relevant {
                continue;
            }
            if self.has_failed(call) {
                self.failure(call);
            } else if is_during && call.operation == Operation::Kafka(ApiKey::EndTxn) {
                self.add(time, Kind::TransactionEnd, "ended the transaction");
            } else if is_during && call.is_to_dependency() {
                let operation = wording.operation(call);
                if operation == "login" {
                    continue;
                }
                if previous.is_some_and(|previous| previous.is_like(call) && previous.ended > call.sent) {
                    let text = format!("had several {operation} calls in flight at once");
                    self.add(time, Kind::ConcurrentCall(call.server, call.operation), text);
                }
                if call.duration() >= SLOW {
                    let text = format!("waited {} for the reply to {operation}", show_seconds(call.duration()));
                    self.add(call.ended.time, Kind::SlowCall(call.server, call.operation), text);
                }
                self.add(time, Kind::Call(call.server, call.operation), operation);
                previous = Some(call);
            }
        }
    }

    fn incidents(&mut self) {
        let wording = self.case.model.wording();
        let handling = self.case.model.handling;
        let node = self.attempt.node;
        for incident in handling.incidents_of(node, At::default()) {
            let (at, event) = &incident.began;
            if *event == Environment::Paused && self.period.contains(&at.time) {
                self.add(at.time, Kind::Pause, wording.event(event));
                if let Some((at, event)) = incident.ended.as_ref().filter(|(at, _)| self.period.contains(&at.time)) {
                    self.add(at.time, Kind::Resumption, wording.event(event));
                }
            }
        }
        if let Some((at, event)) = self.exit {
            self.add(at.time, Kind::Exit, wording.event(event));
        }
        let Some((partition, _)) = self.work.input else { return };
        let revocation = handling.assignments.iter().find(|change| {
            change.node == node
                && !change.is_gain
                && change.partitions.contains(&partition)
                && self.period.contains(&change.at.time)
                && self.exit.is_none_or(|(at, _)| change.at < *at)
        });
        if let Some(change) = revocation {
            self.add(change.at.time, Kind::Revocation, "had the partition revoked");
        }
    }

    fn lines(&mut self) {
        for line in self.case.lines.during(self.attempt.node, self.extended.clone()) {
            if line.is_error || self.period.contains(&line.time) {
                self.add(line.time, Kind::Line(line.pattern), line.text);
            }
        }
    }
}
