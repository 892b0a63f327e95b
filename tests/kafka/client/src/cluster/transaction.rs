//! The transaction coordinator. It only hands out producer epochs, and the script decides which requests fail.

use broker_core::protocol::{CoordinatorType, EndTxnResponse, ErrorCode, InitProducerIdResponse, Request, Response};
use broker_core::types::{NodeId, ProducerEpoch, ProducerId, TransactionVersion};

use super::Line;

const LANE: &str = "transaction";

/// The response, if this is a transactional producer's request to a coordinator.
pub(super) fn process(request: &Request) -> Option<Response> {
    let (error, producer_id) = (ErrorCode::None, ProducerId(1));
    Some(match request {
        Request::InitProducerId(init) if init.transactional_id.is_some() => {
            let producer_epoch = ProducerEpoch(init.current.map_or(0, |(_, epoch)| epoch.0 + 1));
            InitProducerIdResponse {
                error,
                producer_id,
                producer_epoch,
            }
            .into()
        }
        Request::EndTxn(end) if end.transaction_version == TransactionVersion::V2 => {
            let producer_epoch = ProducerEpoch(end.producer_epoch.0 + 1);
            EndTxnResponse {
                error,
                producer_id,
                producer_epoch,
            }
            .into()
        }
        Request::AddPartitionsToTxn(_)
        | Request::AddOffsetsToTxn(_)
        | Request::TxnOffsetCommit(_)
        | Request::EndTxn(_) => request.error_response(error),
        _ => return None,
    })
}

/// The transcript line for a request about the transaction.
pub(super) fn describe(broker: NodeId, request: &Request) -> Option<Line> {
    let (text, epoch) = match request {
        Request::FindCoordinator(find) if find.key_type == CoordinatorType::Transaction => {
            return Some(Line::new(LANE, "FindCoordinator".to_owned()));
        }
        Request::InitProducerId(init) if init.transactional_id.is_some() => (
            "InitProducerId".to_owned(),
            init.current.map_or(ProducerEpoch(-1), |(_, epoch)| epoch),
        ),
        Request::AddPartitionsToTxn(add) => {
            let added = add.transactions.first()?;
            let partitions = sorted(added.partitions.iter().map(|id| id.partition.0));
            (format!("AddPartitionsToTxn {partitions:?}"), added.producer_epoch)
        }
        Request::AddOffsetsToTxn(add) => (format!("AddOffsetsToTxn {}", add.group), add.producer_epoch),
        Request::TxnOffsetCommit(commit) => {
            let offsets = sorted(commit.partitions.iter().map(|(id, at)| (id.partition.0, at.offset.0)));
            let (version, generation) = (commit.transaction_version, commit.generation);
            (
                format!("TxnOffsetCommit {version:?} {offsets:?} of generation {generation}"),
                commit.producer_epoch,
            )
        }
        Request::EndTxn(end) => (
            format!("EndTxn {:?} {:?}", end.transaction_version, end.result),
            end.producer_epoch,
        ),
        _ => return None,
    };
    Some(Line::new(LANE, format!("{text} (epoch {epoch}) at broker {broker}")))
}

fn sorted<T: Ord>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut items = Vec::from_iter(items);
    items.sort();
    items
}
