//! The transactions of a load.

use broker_core::client::producer::TransactionError;
use broker_core::random::Random;
use sim_events::history::{Decision, SimTime};
use sim_scenario::scenario::{OnFenced, Transactions};

use super::Pause;
use crate::program::station::{Call, CallId, RESTART_PAUSE, RETRY_PAUSE, Station};

/// Groups the records of one producer into transactions. Records of an aborted transaction are not sent again.
///
/// The load sends only while [`Transactor::advance`] says so, and announces each record with [`Transactor::before_send`].
pub(super) struct Transactor {
    client: usize,
    spec: Transactions,
    state: State,
    /// Whether the latest transaction that ended was committed.
    has_committed: bool,
}

enum State {
    /// This call is to be made then.
    Due(Call, SimTime),
    Calling(Call, CallId),
    Ready,
    Open {
        records: u32,
        ends: SimTime,
    },
    /// The producer is of no more use, and the process ends then.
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

    /// Goes on with the call that is under way.
    pub(super) fn advance(&mut self, station: &mut Station) -> Result<(), Pause> {
        let now = station.at.time;
        loop {
            self.state = match &self.state {
                State::Ready | State::Open { .. } => return Ok(()),
                State::Due(_, at) | State::Failed(at) if now < *at => return Err(Pause::until(*at)),
                State::Due(call, _) => match station.call(self.client, call.clone()) {
                    Ok(id) => State::Calling(call.clone(), id),
                    Err(error) => after_error(call, error, now),
                },
                State::Calling(call, id) => match station.call_result(self.client, *id).ok_or(Pause::for_news())? {
                    Ok(()) => {
                        self.has_committed = *call == Call::End(Decision::Commit);
                        State::Ready
                    }
                    Err(error) => after_error(call, error, now),
                },
                State::Failed(_) => {
                    station.end_program_of(self.client, self.spec.on_fenced == OnFenced::Reinitialize);
                    return Err(Pause::END);
                }
            };
        }
    }

    /// A record is about to be sent, and begins a transaction if none is open.
    pub(super) fn before_send(&mut self, station: &mut Station) {
        let now = station.at.time;
        if matches!(self.state, State::Ready) {
            self.has_committed = false;
            let ends = now + self.spec.duration;
            self.state = match station.begin_transaction(self.client) {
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

    /// When the open transaction is to end.
    pub(super) fn ends(&self) -> Option<SimTime> {
        match self.state {
            State::Open { ends, .. } => Some(ends),
            _ => None,
        }
    }

    /// Ends the open transaction, if there is one, with a commit or by chance with an abort.
    pub(super) fn end(&mut self, random: &mut Random) {
        if self.ends().is_some() {
            match random.chance(self.spec.abort_rate) {
                true => self.decide(Decision::Abort),
                false => self.decide(Decision::Commit),
            }
        }
    }

    /// Ends the open transaction so, if there is one.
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
