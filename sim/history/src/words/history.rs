//! What clients and the environment did.

use broker_core::protocol::Acks;
use reports::numbers::size;

use super::{Words, edge, listed, span_of};
use crate::history::{
    CommitEnded, CommitInvoked, ConsumerFailure, Environment, Paused, PolledRecord, ProcessEnded, ProcessOutcome,
    Processing, SendFailed, SendPromise, SendUnknown, SendsOk, SentRecord, ServiceCalled, Sought, SoughtTo, What,
};

impl Words<'_> {
    /// A line of the history.
    pub fn what(&self, what: &What) -> String {
        match what {
            What::SendInvoked(record) => sent(record),
            What::SendsOk(ok) => self.acked(ok),
            What::SendFailed(SendFailed { uid, error, .. }) => {
                format!("got the error {error:?}: uid {} is not stored", uid.0)
            }
            What::SendUnknown(SendUnknown { uid, error, .. }) => {
                format!("does not know whether uid {} is stored: {error:?}", uid.0)
            }
            What::ProducerOpened(config) => format!(
                "opened a producer with acks={}",
                acks_name(SendPromise::of(config).acks)
            ),
            What::ConsumerOpened(_) => "opened a consumer".to_owned(),
            What::BufferHeld(bytes) => format!("has no open sends, and holds {bytes} bytes of its buffer"),
            What::ConsumerClosed(_) => "closed its consumer".to_owned(),
            What::Notified(_) => "was notified of a rebalance".to_owned(),
            What::ConsumerFailed(failure) => self.consumer_failure(failure),
            What::Polled(records) => self.polled(records),
            What::Sought(Sought { partition, to }) => {
                format!("moved its position in {} to {to}", self.0.partition(*partition))
            }
            What::SoughtTo(SoughtTo { partition, spec }) => {
                format!("moved its position in {} {}", self.0.partition(*partition), edge(*spec))
            }
            What::Paused(Paused { partition, is_paused }) => {
                let verb = if *is_paused { "paused" } else { "resumed" };
                format!("{verb} {}", self.0.partition(*partition))
            }
            What::ProcessBegun(processing) => {
                format!("began attempt {} at {}", processing.attempt, self.record(processing))
            }
            What::ProcessEnded(ProcessEnded { processing, outcome }) => {
                let record = self.record(processing);
                match outcome {
                    ProcessOutcome::Processed => format!("processed {record}"),
                    ProcessOutcome::WillRetry => format!("failed at {record}, and will try again"),
                    ProcessOutcome::Retried(copy) => {
                        format!("failed at {record}; its copy in the retry topic is uid {}", copy.0)
                    }
                    ProcessOutcome::DeadLettered(copy) => {
                        format!(
                            "failed at {record}; its copy in the dead-letter topic is uid {}",
                            copy.0
                        )
                    }
                    ProcessOutcome::Skipped => format!("failed at {record}, and went on without it"),
                }
            }
            What::CommitInvoked(CommitInvoked { group, offsets }) => {
                format!("asked to commit for group {group}: {}", self.positions(offsets))
            }
            What::CommitEnded(CommitEnded { group, offsets, error }) => {
                let positions = self.positions(offsets);
                match error.is_ok() {
                    true => format!("got the ack: the positions of group {group} are stored: {positions}"),
                    false => {
                        format!("got the error {error:?}: the commit for group {group} was not taken: {positions}")
                    }
                }
            }
            What::ServiceCalled(ServiceCalled {
                service,
                uid,
                effect,
                ok,
            }) => {
                let record = uid.map(|uid| format!(" for uid {}", uid.0)).unwrap_or_default();
                let how = match (effect, ok) {
                    (true, true) => "and it worked",
                    (true, false) => "and it worked, but the answer was an error",
                    (false, true) => "and it did nothing, but said that it had",
                    (false, false) => "and it failed",
                };
                format!("called {service}{record}, {how}")
            }
            What::Environment(Environment::BatchDamaged { partition, offset }) => {
                let label = self.0.partition(*partition);
                format!("has a damaged batch on its disk from now on, at offset {offset} of {label}")
            }
            What::Environment(environment) => environment_words(environment),
        }
    }

    /// Why a consumer cannot go on.
    pub fn consumer_failure(&self, failure: &ConsumerFailure) -> String {
        match failure {
            ConsumerFailure::NoPosition(partition) => format!(
                "has no position in {}, and auto.offset.reset=none names none",
                self.0.partition(*partition)
            ),
            ConsumerFailure::LogCut(partition, position) => format!(
                "stood at {position} of {}, whose log was cut below that, and auto.offset.reset=none names no other",
                self.0.partition(*partition)
            ),
            ConsumerFailure::NoPlace(group, error) => format!("has no place in group {group}: {error:?}"),
        }
    }

    fn acked(&self, ok: &SendsOk) -> String {
        let uids = listed(ok.uids.iter().map(|uid| uid.0.to_string()));
        let (uids, verb) = match ok.uids.len() {
            1 => (format!("uid {uids}"), "is"),
            _ => (format!("uids {uids}"), "are"),
        };
        let ends = ok.base_offset.zip(ok.offset(ok.uids.len() - 1));
        let at = ends.map_or_else(String::new, |(first, last)| format!(" at {}", span_of(first, last)));
        let label = self.0.partition(ok.partition);
        format!(
            "got the ack: {uids} {verb} stored{at} of {label} (acks={})",
            acks_name(ok.acks)
        )
    }

    fn polled(&self, records: &[PolledRecord]) -> String {
        if records.is_empty() {
            return "polled nothing".to_owned();
        }
        let of_one = records.chunk_by(|one, next| one.partition == next.partition);
        let spans = of_one.filter_map(|records| {
            let (first, last) = (records.first()?, records.last()?);
            let label = self.0.partition(first.partition);
            Some(format!("{} of {label}", span_of(first.offset, last.offset)))
        });
        format!("polled {}", listed(spans))
    }

    fn record(&self, processing: &Processing) -> String {
        let (label, offset) = (self.0.partition(processing.partition), processing.offset);
        match processing.uid {
            Some(uid) => format!("uid {}, offset {offset} of {label}", uid.0),
            None => format!("offset {offset} of {label}"),
        }
    }
}

fn sent(record: &SentRecord) -> String {
    let key = record
        .key
        .as_ref()
        .map(|key| format!(" (key {})", crate::words::key(key)));
    let copy = record.hop.as_ref().map(|hop| {
        let kind = if hop.dead_letter { "dead letter" } else { "copy" };
        format!(", a {kind} of uid {} after {} attempts", hop.origin.0, hop.attempts)
    });
    format!(
        "sent uid {}{} to {}{}",
        record.uid.0,
        key.unwrap_or_default(),
        record.topic,
        copy.unwrap_or_default()
    )
}

fn acks_name(acks: Acks) -> &'static str {
    match acks {
        Acks::None => "0",
        Acks::Leader => "1",
        Acks::All => "all",
    }
}

fn environment_words(environment: &Environment) -> String {
    match environment {
        Environment::Killed => "was killed".to_owned(),
        Environment::PowerLost { lost_bytes } => {
            format!("lost power, and with it {lost_bytes} bytes that were not flushed")
        }
        Environment::DiskReplaced { lost_bytes } => {
            format!("ended and got an empty disk: the {lost_bytes} bytes of the old one are gone")
        }
        Environment::BatchDamaged { offset, .. } => format!("has a damaged batch on its disk, at offset {offset}"),
        Environment::DamageFound => "stopped itself, since it had read a damaged batch".to_owned(),
        Environment::Started => "started".to_owned(),
        Environment::Paused => "was paused".to_owned(),
        Environment::Resumed => "went on after a pause".to_owned(),
        Environment::Halted => "stopped itself".to_owned(),
        Environment::DiskFailed { lost_bytes } => {
            format!("stopped itself, since its disk failed: {lost_bytes} bytes were not written any more")
        }
        Environment::DiskFull { disk_size, lost_bytes } => {
            let size = size(*disk_size);
            format!("stopped itself, since its disk of {size} is full: {lost_bytes} bytes were not written any more")
        }
        Environment::Ended => "came to its end".to_owned(),
        Environment::Panicked { place, message } => format!("panicked at {place}: {message}"),
        Environment::FaultBegan(fault, _) => format!("a fault began: {fault}"),
        Environment::FaultEnded(fault) => format!("a fault ended: {fault}"),
        Environment::Healed => "all faults are over: everything is healed and running".to_owned(),
    }
}
