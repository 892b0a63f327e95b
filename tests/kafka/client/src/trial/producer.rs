//! The producing application.

use std::collections::BTreeMap;

use broker_core::client::consumer::ConsumerGroupMetadata;
use broker_core::client::producer::{Producer, ProducerRecord, SendId, SendRefused, TransactionCall, TransactionError};
use broker_core::config::ProducerConfig;
use broker_core::machine::{Machine, Now};
use broker_core::protocol::{ErrorCode, OffsetAndMetadata};
use broker_core::random::Random;
use broker_core::types::{GroupEpoch, Offset, PartitionIndex, TopicPartition};

use super::Application;
use crate::cluster::{BROKERS, TOPIC, Topic, endpoint};
use crate::situation::number;

pub struct ProducerApp {
    producer: Producer,
    /// The letter of each record that was sent.
    letters: BTreeMap<SendId, String>,
    seen: Vec<String>,
    /// The application is blocked in a transactional call.
    is_calling: bool,
}

impl ProducerApp {
    pub fn new(settings: &toml::Table) -> ProducerApp {
        let config: ProducerConfig = settings
            .clone()
            .try_into()
            .expect("they are the settings of a producer");
        ProducerApp {
            producer: Producer::new(config, BROKERS.map(endpoint).into(), Random::new(0, "producer")),
            letters: BTreeMap::new(),
            seen: Vec::new(),
            is_calling: false,
        }
    }

    /// Sends a record. The value `a` is one letter, and `a*100` is that letter repeated 100 times.
    fn send(&mut self, now: Now, partition: i32, value: &str) {
        let (letter, size) = value.split_once('*').unwrap_or((value, "1"));
        let record = ProducerRecord {
            topic: TOPIC.into(),
            partition: Some(PartitionIndex(partition)),
            key: None,
            value: Some(letter.repeat(number(size)).into()),
            headers: Vec::new(),
            timestamp: None,
        };
        match self.producer.send(now, &record) {
            Ok(id) => _ = self.letters.insert(id, letter.to_owned()),
            Err(SendRefused::RecordTooLarge) => self.seen.push(failure(letter, ErrorCode::MessageTooLarge)),
            Err(_) => self.seen.push(format!("{letter} was refused")),
        }
    }

    fn call(&mut self, call: TransactionCall, start: impl FnOnce(&mut Producer) -> Result<(), TransactionError>) {
        match start(&mut self.producer) {
            Ok(()) if call != TransactionCall::Begin => self.is_calling = true,
            result => self.returned(call, result),
        }
    }

    fn returned(&mut self, call: TransactionCall, result: Result<(), TransactionError>) {
        let outcome = match result {
            Ok(()) => "succeeded",
            Err(TransactionError::TimedOut) => "timed out",
            Err(TransactionError::Fatal(ErrorCode::ProducerFenced)) => "was fenced",
            Err(TransactionError::Abortable(_) | TransactionError::Fatal(_)) => "failed",
            Err(_) => "is out of order",
        };
        self.seen.push(format!("call {call} {outcome}"));
        self.is_calling = false;
    }
}

fn failure(letter: &str, error: ErrorCode) -> String {
    format!("{letter} failed with error code {}", error as i16)
}

impl Application for ProducerApp {
    fn machine(&mut self) -> &mut dyn Machine {
        &mut self.producer
    }

    fn is_blocked(&self) -> bool {
        self.is_calling
    }

    fn command(&mut self, now: Now, command: &[&str]) {
        match *command {
            ["send", ref values @ ..] => values.iter().for_each(|value| self.send(now, 0, value)),
            ["send-to", partition, value] => self.send(now, number(partition), value),
            // This makes Java notice timeouts promptly. Trial's producer wakes at each of its deadlines anyway.
            ["keep-awake"] => {}
            ["init"] => self.call(TransactionCall::Init, |producer| producer.init_transactions(now)),
            ["begin"] => self.call(TransactionCall::Begin, Producer::begin_transaction),
            ["commit"] => self.call(TransactionCall::Commit, |producer| producer.commit_transaction(now)),
            ["abort"] => self.call(TransactionCall::Abort, |producer| producer.abort_transaction(now)),
            ["offset", partition, offset] => {
                let partition = TopicPartition::new(Topic::default().id, number(partition));
                let offsets = vec![(partition, OffsetAndMetadata::at(Offset(number(offset))))];
                let member = ConsumerGroupMetadata {
                    member: Some("me".into()),
                    generation: GroupEpoch(1),
                    ..ConsumerGroupMetadata::of_group("g".into())
                };
                self.call(TransactionCall::SendOffsets, |producer| {
                    producer.send_offsets_to_transaction(now, offsets, member)
                });
            }
            _ => panic!("a producer has no command {command:?}"),
        }
    }

    fn run(&mut self, _: Now) -> Vec<String> {
        while let Some(completion) = self.producer.next_completion() {
            for (index, id) in completion.ids.iter().enumerate() {
                let letter = &self.letters[id];
                self.seen.push(match completion.result {
                    Ok(ok) => format!(
                        "{letter} is at offset {}",
                        ok.offset(index).map_or(-1, |offset| offset.0)
                    ),
                    Err(failed) => failure(letter, failed.error),
                });
            }
        }
        if let Some((call, result)) = self.producer.next_transaction_result() {
            self.returned(call, result);
        }
        std::mem::take(&mut self.seen)
    }
}
