//! Transactions under both protocols, and the errors that depend on a request's version.

use broker_core::types::{ProducerEpoch, ProducerId, Sequence};
use kafka::*;

use super::requests::batch;
use super::*;

impl Names {
    pub fn init_transactions(&self) -> InitProducerIdRequest {
        message!(InitProducerIdRequest {
            transactional_id: Some(name(&self.transactional_id)),
            transaction_timeout_ms: 60_000,
        })
    }

    pub fn add_partitions(&self, v: i16, partitions: &[i32]) -> AddPartitionsToTxnRequest {
        use add_partitions_to_txn_request::*;
        let topics = vec![message!(AddPartitionsToTxnTopic {
            name: name(&self.topic),
            partitions: partitions.to_vec(),
        })];
        message!(AddPartitionsToTxnRequest {
            v3_and_below_transactional_id[v 0..=3]: name(&self.transactional_id),
            v3_and_below_topics[v 0..=3]: topics.clone(),
            transactions[v 4..]: vec![message!(AddPartitionsToTxnTransaction {
                transactional_id: name(&self.transactional_id),
                topics: topics.clone(),
            })],
        })
    }

    pub fn add_offsets(&self) -> AddOffsetsToTxnRequest {
        message!(AddOffsetsToTxnRequest {
            transactional_id: name(&self.transactional_id),
            group_id: name(&self.idle),
        })
    }

    pub fn end(&self, committed: bool) -> EndTxnRequest {
        message!(EndTxnRequest {
            transactional_id: name(&self.transactional_id),
            committed: committed,
        })
    }

    pub fn commit_in_transaction(&self) -> TxnOffsetCommitRequest {
        use txn_offset_commit_request::*;
        message!(TxnOffsetCommitRequest {
            transactional_id: name(&self.transactional_id),
            group_id: name(&self.idle),
            topics: vec![message!(TxnOffsetCommitRequestTopic {
                name: name(&self.topic),
                partitions: vec![message!(TxnOffsetCommitRequestPartition { committed_offset: 2 })],
            })],
        })
    }

    pub fn write_markers(&self) -> WriteTxnMarkersRequest {
        use write_txn_markers_request::*;
        message!(WriteTxnMarkersRequest {
            markers: vec![message!(WritableTxnMarker {
                topics: vec![message!(WritableTxnMarkerTopic {
                    name: name(&self.topic),
                    partition_indexes: vec![1],
                })],
            })],
        })
    }

    /// A Produce request with the transaction's first batch for `partition`.
    pub fn produce_in_transaction(&self, v: i16, partition: i32) -> ProduceRequest {
        let batch = batch(&[b"t"]).with_producer(ProducerId(0), ProducerEpoch(0), Sequence(0));
        let mut request = self.produce(v, -1, batch.into_transactional().bytes().clone());
        request.topic_data[0].partition_data[0].index = partition;
        request.with_transactional_id(Some(name(&self.transactional_id)))
    }
}

/// The high watermark, the last stable offset and the first offsets of aborted transactions in partition 0.
fn read_committed(host: &mut Host, names: &Names) -> (i64, i64, Vec<i64>) {
    let read = host.call(12, &names.fetch(12)).responses.remove(0).partitions.remove(0);
    let aborted = read.aborted_transactions.unwrap().into_iter().map(|of| of.first_offset);
    (read.high_watermark, read.last_stable_offset, aborted.collect())
}

/// The error and the offset of partition 0 for the group without members.
fn committed_offset(host: &mut Host, names: &Names, require_stable: bool) -> (i16, i64) {
    let response = host.call(7, &names.fetch_offsets(7).with_require_stable(require_stable));
    let partition = &response.topics[0].partitions[0];
    (partition.error_code, partition.committed_offset)
}

#[test]
fn records_and_offsets_are_visible_only_after_a_commit() {
    for (is_v2, commits) in [(false, false), (false, true), (true, false), (true, true)] {
        let (mut host, names) = Host::populated();
        let (produce, end) = if is_v2 { (12, 5) } else { (11, 4) };
        if !is_v2 {
            host.call(3, &names.add_partitions(3, &[0]));
        }
        host.call(produce, &names.produce_in_transaction(produce, 0));
        host.call(end, &names.commit_in_transaction());
        assert_eq!(read_committed(&mut host, &names), (3, 2, vec![]));
        assert_eq!(committed_offset(&mut host, &names, false), (0, 1));
        let unstable = ErrorCode::UnstableOffsetCommit as i16;
        assert_eq!(committed_offset(&mut host, &names, true), (unstable, -1));

        let ended = host.call(end, &names.end(commits));
        assert_eq!(
            (ended.error_code, ended.producer_epoch),
            (0, if is_v2 { 1 } else { -1 })
        );
        let (aborted, offset) = if commits { (vec![], 2) } else { (vec![2], 1) };
        assert_eq!(read_committed(&mut host, &names), (4, 4, aborted));
        assert_eq!(committed_offset(&mut host, &names, true), (0, offset));
    }
}

#[test]
fn only_newer_versions_of_produce_add_their_partition() {
    use ErrorCode as E;
    for (version, error) in [(10, E::InvalidTxnState), (11, E::TransactionAbortable), (12, E::None)] {
        let (mut host, names) = Host::populated();
        let response = host.call(version, &names.produce_in_transaction(version, 0));
        assert_eq!(response.responses[0].partition_responses[0].error_code, error as i16);
    }
}

#[test]
fn a_partition_that_does_not_exist_keeps_the_others_from_being_added() {
    let (mut host, names) = Host::populated();
    let response = host.call(3, &names.add_partitions(3, &[0, 9]));
    let results = &response.results_by_topic_v3_and_below[0].results_by_partition;
    assert_eq!(
        Vec::from_iter(results.iter().map(|of| of.partition_error_code)),
        [ErrorCode::OperationNotAttempted, ErrorCode::UnknownTopicOrPartition].map(|error| error as i16)
    );
}

#[test]
fn older_versions_get_the_errors_that_they_know() {
    use ErrorCode as E;
    let (host, names) = Host::populated();
    for (api, since, error, older) in [
        (ApiKey::InitProducerId, 4, E::ProducerFenced, E::InvalidProducerEpoch),
        (
            ApiKey::AddPartitionsToTxn,
            2,
            E::ProducerFenced,
            E::InvalidProducerEpoch,
        ),
        (ApiKey::AddOffsetsToTxn, 2, E::ProducerFenced, E::InvalidProducerEpoch),
        (ApiKey::EndTxn, 2, E::ProducerFenced, E::InvalidProducerEpoch),
        (ApiKey::Produce, 11, E::TransactionAbortable, E::InvalidTxnState),
        (ApiKey::TxnOffsetCommit, 4, E::TransactionAbortable, E::InvalidTxnState),
        (
            ApiKey::TxnOffsetCommit,
            2,
            E::CoordinatorLoadInProgress,
            E::CoordinatorNotAvailable,
        ),
    ] {
        for (version, expected) in [(since - 1, older), (since, error)] {
            let sample = names.sample(api, version);
            let outcome = host.canned(sample.frame.clone(), |request| request.error_response(error));
            let shown = versions::debug_text((api, version), &sample, outcome);
            assert_eq!(versions::errors(&shown), [expected as i16], "{api:?} {version}");
        }
    }
}

#[test]
fn transactions_are_listed_by_state_producer_and_pattern() {
    let (mut host, _) = Host::populated();
    for (states, producer, pattern, expected) in [
        (&["Ongoing", "Open"][..], 0, "pay.*", (0, 1, 1)),
        (&["Empty"], 0, "", (0, 0, 0)),
        (&[], 7, "", (0, 0, 0)),
        (&[], 0, "pay", (0, 0, 0)),
        (&[], 0, "(", (ErrorCode::InvalidRegularExpression as i16, 0, 0)),
    ] {
        let request = message!(ListTransactionsRequest {
            state_filters: states.iter().map(|state| name(state)).collect(),
            producer_id_filters: vec![kafka::ProducerId(producer)],
            transactional_id_pattern: Some(name(pattern)),
        });
        let listed = host.call(2, &request);
        let counts = (listed.transaction_states.len(), listed.unknown_state_filters.len());
        assert_eq!((listed.error_code, counts.0, counts.1), expected, "{request:?}");
    }
}

#[test]
fn api_versions_has_the_level_of_transaction_version() {
    let mut host = Host::new();
    for version in [3, 4] {
        let request = message!(ApiVersionsRequest {
            client_software_name: name("app"),
            client_software_version: name("1"),
        });
        let response = host.call(version, &request);
        let mut finalized = response.finalized_features.iter();
        let level = finalized.find(|of| of.name.as_str() == "transaction.version");
        assert_eq!(level.map(|of| of.max_version_level), Some(2));
        assert!(response.finalized_features_epoch >= 0);
        assert_eq!(
            response.supported_features.iter().any(|of| of.min_version == 0),
            version == 4
        );
    }
}
