//! A transactional producer against a fake coordinator whose responses the test controls (`TransactionManagerTest`).

use super::*;
use crate::client::consumer::ConsumerGroupMetadata;
use crate::protocol::{ApiKey, EndTxnResponse, FindCoordinatorResponse, OffsetAndMetadata};
use crate::types::{GroupEpoch, Listener, TransactionResult};

mod calls;
mod errors;
mod refused;
mod timeouts;

use ApiKey as A;
use ErrorCode as E;
use TransactionCall as Call;
use TransactionError::{Abortable, Fatal};
use TransactionVersion::{V1, V2};

const ID: ProducerId = ProducerId(7);
/// The coordinator of transactions and of groups. Broker 1 leads the partitions.
const COORDINATOR: NodeId = NodeId(2);

fn transactional() -> ProducerConfig {
    ProducerConfig {
        transactional_id: Some("job".into()),
        ..config()
    }
}

fn member() -> ConsumerGroupMetadata {
    ConsumerGroupMetadata {
        member: Some("me".into()),
        generation: GroupEpoch(4),
        ..ConsumerGroupMetadata::of_group("workers".into())
    }
}

impl Bench {
    fn uninitialized(config: ProducerConfig, version: TransactionVersion) -> Bench {
        Bench {
            version,
            ..Bench::fresh(config, 2)
        }
    }

    /// A producer whose transaction has begun.
    fn begun(config: ProducerConfig, version: TransactionVersion) -> Bench {
        let mut bench = Bench::uninitialized(config, version);
        bench.init().unwrap();
        assert_eq!(bench.accept_all(), [A::FindCoordinator, A::InitProducerId]);
        assert_eq!(bench.outcome(), Some((Call::Init, Ok(()))));
        bench.producer.begin_transaction().unwrap();
        bench
    }

    /// A producer whose open transaction has one acknowledged record in partition 0.
    fn written(config: ProducerConfig, version: TransactionVersion) -> Bench {
        let mut bench = Bench::begun(config, version);
        bench.send("first");
        bench.accept_all();
        assert_eq!(bench.results(), [Ok(Some(0))]);
        bench
    }

    fn init(&mut self) -> Result<(), TransactionError> {
        self.producer.init_transactions(self.now())
    }

    fn send_offsets(&mut self) -> Result<(), TransactionError> {
        let at = |partition| (TopicPartition::new(TOPIC, partition), OffsetAndMetadata::at(Offset(9)));
        self.producer
            .send_offsets_to_transaction(self.now(), vec![at(0), at(1)], member())
    }

    fn commit(&mut self) -> Result<(), TransactionError> {
        self.producer.commit_transaction(self.now())
    }

    fn abort(&mut self) -> Result<(), TransactionError> {
        self.producer.abort_transaction(self.now())
    }

    fn outcome(&mut self) -> Option<(Call, Result<(), TransactionError>)> {
        self.producer.next_transaction_result()
    }

    /// The next request other than Metadata, if one comes within two seconds.
    fn next(&mut self) -> Option<Sent> {
        for _ in 0..400 {
            self.drain();
            while !self.unseen.is_empty() {
                let sent = self.unseen.remove(0);
                match sent.body {
                    Request::Metadata(_) => self.respond(&sent, self.metadata().into()),
                    _ => return Some(sent),
                }
            }
            self.pass(ms(5));
        }
        None
    }

    /// Accepts requests until one of this API comes.
    fn until(&mut self, api: ApiKey) -> Sent {
        loop {
            let sent = self.next().unwrap_or_else(|| panic!("no {api:?} is sent"));
            if sent.body.api_key() == api {
                return sent;
            }
            self.accept(&sent);
        }
    }

    /// Accepts requests until none comes, and returns their APIs.
    fn accept_all(&mut self) -> Vec<ApiKey> {
        let mut apis = Vec::new();
        while let Some(sent) = self.next() {
            apis.push(sent.body.api_key());
            self.accept(&sent);
        }
        apis
    }

    fn accept(&mut self, sent: &Sent) {
        let next_epoch = self
            .producer
            .transactional_identity()
            .map_or(0, |(_, epoch)| epoch.0 + 1);
        let (error, producer_id, producer_epoch) = (E::None, ID, ProducerEpoch(next_epoch));
        let body = match &sent.body {
            Request::Produce(_) => return self.reply(sent, error, Some(0)),
            Request::FindCoordinator(_) => {
                let coordinator = Some((COORDINATOR, Endpoint::of(COORDINATOR, Listener::Broker)));
                FindCoordinatorResponse { error, coordinator }.into()
            }
            Request::InitProducerId(_) => InitProducerIdResponse {
                error,
                producer_id,
                producer_epoch,
            }
            .into(),
            Request::EndTxn(_) => EndTxnResponse {
                error,
                producer_id,
                producer_epoch,
            }
            .into(),
            other => other.error_response(error),
        };
        self.respond(sent, body);
    }

    fn refuse(&mut self, sent: &Sent, error: ErrorCode) {
        self.respond(sent, sent.body.error_response(error));
    }

    /// The epoch and the base sequence of the first batch of the next transaction.
    fn next_transaction(&mut self) -> (i16, i32) {
        self.producer.begin_transaction().unwrap();
        self.send("next");
        let sent = self.until(A::Produce);
        let (_, batch) = &sent.produce().partitions[0];
        (batch.producer_epoch().0, batch.base_sequence().0)
    }
}
