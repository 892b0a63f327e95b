//! wrong-answer: a transaction coordinator's responses follow from the state in its log. It serves only the current
//! producer, and gives a retry the same result as the original request (KIP-98, KIP-360, KIP-890).

use broker_core::protocol::{
    EndTxnRequest, ErrorCode, InitProducerIdRequest, InitProducerIdResponse, Request, Response,
};
use broker_core::sorted::SortedMap;
use broker_core::trace::TransactionPhase as Phase;
use broker_core::types::{ProducerEpoch, ProducerId, TransactionResult, TransactionVersion, TransactionalId};
use sim_events::describe;
use sim_events::history::At;

use crate::model::groups::sessions::GroupExchange;
use crate::model::transactions::settled::Settled;
use crate::model::{Context, Evidence, Model};
use crate::rule::{EvidenceLevel, Rule};
use crate::verdict::Check;

type Producer = (ProducerId, ProducerEpoch);
/// The category of a finding, if there is one.
type Flaw = Option<&'static str>;

const RETRY_REFUSED: &str = "a transaction coordinator refused the retry of a request that had succeeded";

#[derive(Default)]
pub(crate) struct TransactionResponses {
    /// For each transactional id, the producer that last requested an epoch bump, and when the new epoch was written.
    bumps: SortedMap<TransactionalId, (Producer, At)>,
}

impl Rule for TransactionResponses {
    const EVIDENCE: EvidenceLevel = EvidenceLevel::Brokers;

    fn group_response_sent(
        &mut self,
        ctx: &mut Context<'_>,
        model: &Model,
        exchange: GroupExchange<'_>,
        response: &Response,
    ) {
        let (nodes, at, ids) = (ctx.nodes, ctx.at, &model.transactions.ids);
        // Only judge requests that left the state unchanged. X1 checks the others.
        let unchanged = |name: &TransactionalId| {
            let state = model.settled(nodes, ids.get(name)?)?;
            (state.coordinator.node == exchange.server && state.since < exchange.sent).then_some(state)
        };
        let mut report = |name: &TransactionalId, error: ErrorCode, flaw: Flaw| {
            let Some(category) = flaw else { return };
            ctx.bare_violation(Check::WrongResponse, category, || {
                let (server, api) = (nodes.named(exchange.server), exchange.request.api_key());
                let (id, error) = (describe::transactional_id(name), describe::error_name(error));
                Evidence::from(format!("{server} answered {api:?} for {id} with error code {error}"))
                    .and(ids.get(name).into_iter().flat_map(|id| id.lines(nodes, at)))
            });
        };
        match (exchange.request, response) {
            (Request::InitProducerId(request), Response::InitProducerId(response)) => {
                let Some(name) = &request.transactional_id else { return };
                let flaw = match response.error {
                    ErrorCode::None => self.granted(model, name, request, response),
                    error => unchanged(name).and_then(|state| self.wrong_init(&state, request.current, error)),
                };
                report(name, response.error, flaw);
            }
            (Request::EndTxn(request), Response::EndTxn(response)) => {
                let (name, error) = (&request.transactional_id, response.error);
                report(
                    name,
                    error,
                    unchanged(name).and_then(|state| wrong_end(&state, request, error)),
                );
            }
            (Request::AddOffsetsToTxn(request), Response::AddOffsetsToTxn(response)) => {
                let (name, producer) = (&request.transactional_id, (request.producer_id, request.producer_epoch));
                let flaw = unchanged(name).and_then(|state| wrong_addition(&state, producer, true, response.error));
                report(name, response.error, flaw);
            }
            (Request::AddPartitionsToTxn(request), Response::AddPartitionsToTxn(response)) => {
                for (requested, (name, results)) in request.transactions.iter().zip(&response.transactions) {
                    let Some(state) = unchanged(name) else { continue };
                    let producer = (requested.producer_id, requested.producer_epoch);
                    // The log stores topic names, so it cannot distinguish a recreated topic from its predecessor.
                    for (partition, error) in results
                        .iter()
                        .filter(|(partition, _)| !model.may_be_confused(*partition, state.write.at.time))
                    {
                        let is_listed = state.entry.partitions.contains(partition);
                        report(name, *error, wrong_addition(&state, producer, is_listed, *error));
                    }
                }
            }
            _ => {}
        }
    }
}

impl TransactionResponses {
    fn granted(
        &mut self,
        model: &Model,
        name: &TransactionalId,
        request: &InitProducerIdRequest,
        response: &InitProducerIdResponse,
    ) -> Flaw {
        let (id, epoch) = (response.producer_id, response.producer_epoch);
        let expected = (Phase::Empty, id, epoch, request.transaction_timeout.as_millis() as u64);
        let write = model.transactions.ids.get(name)?.writes.iter().rfind(|write| {
            write.entry().is_some_and(|entry| {
                (entry.phase, entry.producer_id, entry.producer_epoch, entry.timeout_ms) == expected
            })
        });
        let Some(write) = write else {
            return Some("a transaction coordinator did not store a new producer's epoch and timeout");
        };
        let current = request.current?;
        self.bumps.insert(name.clone(), (current, write.at));
        (current.0 == id && current.1.0.checked_add(1) != Some(epoch.0))
            .then_some("a producer got an epoch that does not follow its own")
    }

    fn wrong_init(&self, state: &Settled<'_>, current: Option<Producer>, error: ErrorCode) -> Flaw {
        let producer = current.unwrap_or((state.entry.producer_id, state.entry.producer_epoch));
        // The previous epoch is not in the log, so a new coordinator does not recognise the retry.
        let is_retry = self.bumps.get(&state.entry.transactional_id) == Some(&(producer, state.write.at))
            && state.write.coordinator_epoch == state.coordinator.epoch;
        match error {
            ErrorCode::ProducerFenced if is_retry => Some(RETRY_REFUSED),
            _ => wrong_refusal(state, producer, error),
        }
    }
}

fn is_current(state: &Settled<'_>, producer: Producer) -> bool {
    (state.entry.producer_id, state.entry.producer_epoch) == producer
}

fn wrong_refusal(state: &Settled<'_>, producer: Producer, error: ErrorCode) -> Flaw {
    match error {
        _ if state.write.decision().is_some() => None,
        ErrorCode::ConcurrentTransactions => Some("a transaction coordinator is busy with a transition that has ended"),
        ErrorCode::ProducerFenced | ErrorCode::InvalidProducerIdMapping if is_current(state, producer) => {
            Some("a transaction coordinator fenced the current producer")
        }
        _ => None,
    }
}

fn wrong_addition(state: &Settled<'_>, producer: Producer, is_listed: bool, error: ErrorCode) -> Flaw {
    let is_added = is_listed && is_current(state, producer) && state.entry.phase == Phase::Ongoing;
    match error {
        ErrorCode::None if !is_added => Some("a partition was confirmed that is not in the producer's transaction"),
        ErrorCode::TransactionAbortable if is_added => Some("a partition of an open transaction failed verification"),
        _ => wrong_refusal(state, producer, error),
    }
}

fn wrong_end(state: &Settled<'_>, request: &EndTxnRequest, error: ErrorCode) -> Flaw {
    use ErrorCode as E;
    let (entry, producer) = (state.entry, (request.producer_id, request.producer_epoch));
    let has_result = matches!(
        (entry.phase, request.result),
        (Phase::CompleteCommit, TransactionResult::Commit) | (Phase::CompleteAbort, TransactionResult::Abort)
    );
    let bump = i16::from(request.transaction_version == TransactionVersion::V2);
    let next = request.producer_epoch.0.checked_add(bump);
    let is_retry = has_result && (request.producer_id, next) == (entry.producer_id, Some(entry.producer_epoch.0));
    // The transaction that uses up the epochs completes with a new producer id.
    let may_have_rotated = has_result && next == Some(i16::MAX) && entry.producer_epoch.0 == 0;
    match error {
        E::None if !is_retry && !may_have_rotated => Some("EndTxn succeeded without that decision"),
        E::ProducerFenced | E::InvalidProducerIdMapping | E::InvalidTxnState if is_retry => Some(RETRY_REFUSED),
        E::InvalidTxnState if entry.phase == Phase::Ongoing => Some("EndTxn was refused for an open transaction"),
        _ => wrong_refusal(state, producer, error),
    }
}
