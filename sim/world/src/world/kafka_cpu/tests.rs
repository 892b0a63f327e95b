//! Checks the model against the measurements on real Kafka.

use broker_core::protocol::{
    Acks, BatchBuilder, ErrorCode, FetchMetadata, FetchPartition, FetchPartitionResponse, FetchingReplica,
    IsolationLevel, ProduceRequest, WritableTxnMarker, WriteTxnMarkersRequest,
};
use broker_core::types::{
    DirectoryId, LeaderEpoch, NodeId, Offset, ProducerEpoch, ProducerId, Timestamp, TopicId, TransactionResult,
};
use serde_json::Value;

use super::*;

fn measured() -> Value {
    serde_json::from_str(include_str!("../../../../../tests/kafka/costs/costs.json")).unwrap()
}

#[test]
fn the_costs_are_those_of_the_data_file() {
    let measured = measured();
    let costs = [
        ("produce.network", PRODUCE_NETWORK),
        ("produce.handler", PRODUCE_HANDLER),
        ("consumer_fetch.network", CONSUMER_FETCH_NETWORK),
        ("consumer_fetch.handler", CONSUMER_FETCH_HANDLER),
        ("follower_fetch.network", FOLLOWER_FETCH_NETWORK),
        ("follower_fetch.handler", FOLLOWER_FETCH_HANDLER),
        ("delayed_fetch.handler", DELAYED_FETCH_HANDLER),
        ("follower_append.fetcher", FOLLOWER_APPEND_FETCHER),
    ];
    assert_eq!(measured["costs"].as_object().unwrap().len(), costs.len());
    for (name, Cost(cost)) in costs {
        let units = ["request", "session_partition", "partition", "record", "byte"];
        assert_eq!(
            cost,
            units.map(|unit| measured["costs"][name][unit].as_f64().unwrap()),
            "{name}"
        );
    }
    assert_eq!(measured["p99_over_median"], P99_OVER_MEDIAN);
}

/// This includes the rounds with four partitions, which were not used to fit the costs.
#[test]
fn each_measured_round_takes_as_long_in_the_model() {
    const REPEATS: u64 = 200;
    let hardware = Hardware {
        kafka_cpu_factor: Some(1.0),
        ..Hardware::default()
    };
    for round in measured()["rounds"].as_array().unwrap() {
        let mut cpu = KafkaCpu::new(&hardware, 0).unwrap();
        let modelled = (0..REPEATS).map(|_| time_of(round, &mut cpu)).sum::<u64>() / REPEATS;
        let real: u64 = ["network", "handler", "fetcher"]
            .map(|kind| round[kind].as_u64().unwrap())
            .iter()
            .sum();
        assert!(modelled.abs_diff(real) * 100 < real * 15, "{modelled} ns for {round}");
    }
}

#[test]
fn markers_cost_as_much_as_a_produce_to_their_partitions() {
    let hardware = Hardware {
        kafka_cpu_factor: Some(1.0),
        ..Hardware::default()
    };
    let time = |request: Request| {
        let mut cpu = KafkaCpu::new(&hardware, 0).unwrap();
        cpu.read(&request) + cpu.handle(0, &request, 1)
    };
    let partitions = (0..8).map(|index| TopicPartition::new(TopicId(100), index));
    let markers = vec![WritableTxnMarker {
        producer_id: ProducerId(1),
        producer_epoch: ProducerEpoch(0),
        result: TransactionResult::Commit,
        coordinator_epoch: LeaderEpoch(0),
        partitions: partitions.clone().collect(),
    }];
    let produce = ProduceRequest {
        acks: Acks::All,
        timeout: Duration::ZERO,
        partitions: partitions.map(|id| (id, batch(1, 100))).collect(),
        transaction: None,
    };
    let (markers, produce) = (time(WriteTxnMarkersRequest { markers }.into()), time(produce.into()));
    assert!(
        markers.abs_diff(produce) * 50 < produce,
        "{markers} ns against {produce} ns"
    );
}

/// The time of all threads for the messages of one round.
fn time_of(round: &Value, cpu: &mut KafkaCpu) -> u64 {
    let number = |name: &str| round[name].as_u64().unwrap() as usize;
    let partitions = |name: &str| (0..number(name)).map(|index| TopicPartition::new(TopicId(100), index as i32));
    let batch = batch(number("records"), number("bytes"));
    let produce = Request::from(ProduceRequest {
        acks: Acks::All,
        timeout: Duration::ZERO,
        partitions: partitions("partitions").map(|id| (id, batch.clone())).collect(),
        transaction: None,
    });
    let produced = cpu.read(&produce) + cpu.handle(0, &produce, 1);
    let reader = round["reader"].as_str().unwrap();
    if reader == "none" {
        return produced;
    }

    let requested = |partition| FetchPartition {
        partition,
        current_leader_epoch: None,
        fetch_offset: Offset(0),
        last_fetched_epoch: None,
        log_start_offset: Offset(0),
        max_bytes: 0,
    };
    let fetch = |metadata, named| {
        Request::from(FetchRequest {
            replica: (reader == "follower").then_some(FetchingReplica {
                id: NodeId(2),
                broker_epoch: None,
                directory: DirectoryId::FIRST,
            }),
            metadata,
            max_wait_ms: 0,
            min_bytes: 0,
            max_bytes: 0,
            isolation: IsolationLevel::ReadUncommitted,
            partitions: partitions(named).map(requested).collect(),
            forgotten: Box::default(),
            rack: None,
        })
    };
    let found = |partition| FetchPartitionResponse {
        records: vec![batch.clone()],
        ..FetchPartitionResponse::error(partition, ErrorCode::None)
    };
    let response = Response::from(FetchResponse::sessionless(
        partitions("partitions").map(found).collect(),
    ));
    cpu.handle(1, &fetch(FetchMetadata::INITIAL, "session"), 2);
    let fetched = cpu.handle(1, &fetch(FetchMetadata::INITIAL.next(1), "partitions"), 3);
    let responded = cpu.respond(1, &response, if reader == "consumer" { 3 } else { 4 });
    let appended = if reader == "follower" {
        cpu.append(1, &response)
    } else {
        0
    };
    produced + fetched + responded.iter().sum::<u64>() + appended
}

/// A batch of `records` records and about `bytes` bytes.
fn batch(records: usize, bytes: usize) -> RecordBatch {
    let (mut builder, value) = (BatchBuilder::new(), vec![0; (bytes - 61) / records - 7]);
    (0..records).for_each(|_| builder.push(Timestamp(0), None, Some(&value), &[]));
    builder.build()
}
