//! The transactions of a load.

use broker_core::client::producer::TransactionError;
use broker_core::random::Random;
use sim_events::history::{Decision, SimTime};
use sim_scenario::scenario::{OnFenced, Transactions};

use super::WaitFor;
use crate::program::shared_state::{Call, CallId, RESTART_PAUSE, RETRY_PAUSE, SharedState};

/// Groups the records of one producer into transactions. Records of an aborted transaction are not sent again.
///
/// The load sends only while [`Transactor::advance`] returns `Ok`, and calls [`Transactor::before_send`] before each
/// record.
pub(super) struct Transactor {
    client: usize,
    spec: Transactions,
    state: State,
    /// Whether the latest transaction that ended was committed.
    has_committed: bool,
}

enum State {
    /// A call to make at the given time.
    Due(Call, SimTime),
    Calling(Call, CallId),
    Ready,
    Open {
        records: u32,
        ends: SimTime,
    },
    /// The producer has failed fatally, and its process ends at the given time.
    Failed(SimTime),
}

impl Transactor {
    pub(super) fn new(client: usize, spec: Transactions) -> Transactor {
        Transactor {
            client,
            spec,
            state: State::Due(Call::Init, SimTime::default()),
            has_committed: false,
        }
    }

    /// Advances the transactional call in progress, if any. `Ok` means that records may be sent.
    pub(super) fn advance(&mut self, shared: &mut SharedState) -> Result<(), WaitFor> {
        let now = shared.at.time;
        loop {
            self.state = match &self.state {
                State::Ready | State::Open { .. } => return Ok(()),
                State::Due(_, at) | State::Failed(at) if now < *at => return Err(WaitFor::until(*at)),
                State::Due(call, _) => match shared.call(self.client, call.clone()) {
                    Ok(id) => State::Calling(call.clone(), id),
                    Err(error) => after_error(call, error, now),
                },
                State::Calling(call, id) => match shared.call_result(self.client, *id).ok_or(WaitFor::event())? {
                    Ok(()) => {
                        self.has_committed = *call == Call::End(Decision::Commit);
                        State::Ready
                    }
                    Err(error) => after_error(call, error, now),
                },
                State::Failed(_) => {
                    shared.end_program_of(self.client, self.spec.on_fenced == OnFenced::Reinitialize);
                    return Err(WaitFor::END);
                }
            };
        }
    }

    /// Counts a record that is about to be sent, and begins a transaction if none is open.
    pub(super) fn before_send(&mut self, shared: &mut SharedState) {
        let now = shared.at.time;
        if matches!(self.state, State::Ready) {
            self.has_committed = false;
            let ends = now + self.spec.duration;
            self.state = match shared.begin_transaction(self.client) {
                Ok(()) => State::Open { records: 0, ends },
                Err(_) => State::Failed(now + RESTART_PAUSE),
            };
        }
        if let State::Open { records, ends } = &mut self.state {
            *records += 1;
            if self.spec.size.is_some_and(|size| *records >= size) {
                *ends = now;
            }
        }
    }

    /// When the open transaction is due to end.
    pub(super) fn ends(&self) -> Option<SimTime> {
        match self.state {
            State::Open { ends, .. } => Some(ends),
            _ => None,
        }
    }

    /// Ends the open transaction, if any: aborts it with probability `abort_rate`, and otherwise commits it.
    pub(super) fn end(&mut self, random: &mut Random) {
        if self.ends().is_some() {
            match random.chance(self.spec.abort_rate) {
                true => self.decide(Decision::Abort),
                false => self.decide(Decision::Commit),
            }
        }
    }

    /// Ends the open transaction, if any, with `decision`.
    pub(super) fn decide(&mut self, decision: Decision) {
        if self.ends().is_some() {
            self.state = State::Due(Call::End(decision), SimTime::default());
        }
    }

    pub(super) fn has_committed(&self) -> bool {
        self.has_committed
    }
}

fn after_error(call: &Call, error: TransactionError, now: SimTime) -> State {
    match (call, error) {
        (_, TransactionError::TimedOut) => State::Due(call.clone(), now + RETRY_PAUSE),
        (Call::End(Decision::Commit), TransactionError::Abortable(_)) => State::Due(Call::End(Decision::Abort), now),
        _ => State::Failed(now + RESTART_PAUSE),
    }
}
