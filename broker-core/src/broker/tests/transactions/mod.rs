//! Transactions across three brokers.

mod coordinator;
mod offsets;
mod timers;

use super::*;
use crate::fixtures;
use crate::protocol::{
    Acks, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AddPartitionsToTxnTransaction, BatchBuilder,
    DescribeTransactionsRequest, DescribeTransactionsResponse, EndTxnMarker, EndTxnRequest, EndTxnResponse,
    InitProducerIdRequest, MetadataResponse, ProduceRequest, ProduceResponse, ProduceTransaction,
};
use crate::types::{
    ProducerEpoch, ProducerId, Sequence, Timestamp, TransactionResult, TransactionState, TransactionVersion,
};

const ID: &str = "job";
const TIMEOUT: Duration = Duration::from_secs(20);

/// A transactional producer that has been initialized, with its cluster.
struct Producer {
    cluster: Cluster,
    orders: TopicPartition,
    coordinator: u32,
    id: ProducerId,
    epoch: ProducerEpoch,
    version: TransactionVersion,
}

fn config() -> BrokerConfig {
    BrokerConfig {
        offsets_topic_num_partitions: 1,
        transaction_state_log_num_partitions: 1,
        ..BrokerConfig::default()
    }
}

fn init_of(id: &str, transaction_timeout: Duration) -> InitProducerIdRequest {
    InitProducerIdRequest {
        current: None,
        transactional_id: Some(id.into()),
        transaction_timeout,
    }
}

impl Producer {
    fn new() -> Producer {
        Producer::with(config(), Quirks::NONE)
    }

    fn with(config: BrokerConfig, quirks: Quirks) -> Producer {
        let version = config.transaction_protocol();
        let mut cluster = Cluster::with(config, quirks, 1);
        let mut producer = Producer {
            orders: cluster.create_topic("orders"),
            cluster,
            coordinator: 1,
            id: ProducerId::NONE,
            epoch: ProducerEpoch::NONE,
            version,
        };
        producer.find(1, None);
        producer.init();
        producer
    }

    /// Repeats an attempt until it has a result.
    fn until<T>(&mut self, mut attempt: impl FnMut(&mut Producer) -> Option<T>) -> T {
        for _ in 0..600 {
            if let Some(result) = attempt(self) {
                return result;
            }
            self.cluster.pass(SECOND / 10);
        }
        panic!("no result within a minute")
    }

    /// Waits for a coordinator other than `except`.
    fn find(&mut self, through: u32, except: Option<u32>) {
        self.coordinator = self.until(|producer| {
            match producer
                .cluster
                .request(through, FindCoordinatorRequest::of_transaction(ID.into()))
            {
                Response::FindCoordinator(body) => Some(body.coordinator?.0.0).filter(|found| Some(*found) != except),
                other => panic!("{other:?}"),
            }
        });
    }

    fn request(&mut self, request: impl Into<Request>) -> Response {
        self.cluster.request(self.coordinator, request)
    }

    fn init(&mut self) {
        (self.id, self.epoch) = self.until(|producer| match producer.request(init_of(ID, TIMEOUT)) {
            Response::InitProducerId(body) => body.error.is_ok().then_some((body.producer_id, body.producer_epoch)),
            other => panic!("{other:?}"),
        });
    }

    fn transaction(&self, id: &str, verify_only: bool, partitions: &[TopicPartition]) -> AddPartitionsToTxnTransaction {
        AddPartitionsToTxnTransaction {
            transactional_id: id.into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            verify_only,
            partitions: partitions.into(),
        }
    }

    fn add(&mut self, partitions: &[TopicPartition]) -> Vec<ErrorCode> {
        let request = AddPartitionsToTxnRequest {
            transactions: [self.transaction(ID, false, partitions)].into(),
            transaction_version: TransactionVersion::V1,
        };
        self.add_all(request)
    }

    /// The result for each partition of each transaction.
    fn add_all(&mut self, request: AddPartitionsToTxnRequest) -> Vec<ErrorCode> {
        let body = AddPartitionsToTxnResponse::try_from(self.request(request)).unwrap();
        let results = body.transactions.into_iter().flat_map(|(_, results)| results);
        results.map(|(_, error)| error).collect()
    }

    fn leader(&mut self) -> u32 {
        let request = fixtures::metadata(Some(["orders".into()].into()));
        let body = MetadataResponse::try_from(self.request(request)).unwrap();
        body.topics[0].partitions[0].leader.unwrap().0
    }

    /// A request with the first batch of an epoch.
    fn produce_request(&self) -> ProduceRequest {
        let mut builder = BatchBuilder::new();
        builder.push(Timestamp(0), None, Some(b"order"), &[]);
        let batch = builder.build().with_producer(self.id, self.epoch, Sequence(0));
        ProduceRequest {
            transaction: Some(ProduceTransaction {
                transactional_id: ID.into(),
                transaction_version: self.version,
            }),
            ..fixtures::produce(
                Acks::All,
                30 * SECOND,
                [(self.orders, batch.into_transactional())].into(),
            )
        }
    }

    fn produce(&mut self) -> ErrorCode {
        let request = self.produce_request();
        let leader = self.leader();
        let body = ProduceResponse::try_from(self.cluster.request(leader, request)).unwrap();
        body.partitions[0].error
    }

    fn end(&mut self, result: TransactionResult) -> ErrorCode {
        let request = EndTxnRequest {
            transactional_id: ID.into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            result,
            transaction_version: self.version,
        };
        let body = EndTxnResponse::try_from(self.request(request)).unwrap();
        if body.producer_id != ProducerId::NONE {
            (self.id, self.epoch) = (body.producer_id, body.producer_epoch);
        }
        body.error
    }

    fn state(&mut self) -> Result<TransactionState, ErrorCode> {
        let transactional_id = ID.into();
        let body =
            DescribeTransactionsResponse::try_from(self.request(DescribeTransactionsRequest { transactional_id }))
                .unwrap();
        body.transaction.map(|transaction| transaction.state)
    }

    fn wait_for(&mut self, state: TransactionState) {
        self.until(|producer| (producer.state() == Ok(state)).then_some(()));
    }

    /// The markers in the coordinator's replica of `orders`, each with its producer epoch.
    fn markers(&self) -> Vec<(i16, EndTxnMarker)> {
        let markers = self.cluster.events.iter().filter_map(|(node, event)| match event {
            Event::Appended(trace::Appended { partition, batch, .. })
                if (*node, *partition) == (self.coordinator, self.orders) =>
            {
                Some((batch.producer_epoch().0, batch.end_txn_marker()?))
            }
            _ => None,
        });
        markers.collect()
    }

    fn results(&self) -> Vec<(i16, bool)> {
        let markers = self.markers().into_iter();
        markers.map(|(epoch, marker)| (epoch, marker.committed)).collect()
    }

    /// Forges this error as the response to every WriteTxnMarkers request.
    fn refuse_markers(&mut self, error: ErrorCode) {
        let forge = move |request: &Request| {
            matches!(request, Request::WriteTxnMarkers(_)).then(|| request.error_response(error))
        };
        self.cluster.forger = Some(Box::new(forge));
    }

    /// Stops the coordinator's broker, finds the next coordinator, and starts the broker again.
    fn fail_over(&mut self) {
        let old = self.coordinator;
        self.cluster.stop(old).expect("it stops");
        self.find(old % 3 + 1, Some(old));
        self.cluster.start(old);
        self.cluster.pass(5 * SECOND);
    }
}
