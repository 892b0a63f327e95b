//! Tracks a producer's sends from enqueueing to completion.

use std::collections::VecDeque;
use std::task::Waker;

use broker_core::client::producer::{Producer, ProducerRecord, SendCompletion, SendId, SendRefused};
use broker_core::protocol::{Acks, ErrorCode};
use broker_core::types::TopicName;
use sim_events::history::{SendFailed, SendUnknown, SendsOk, Uid, What};

use super::SharedState;
use super::records::sent_record;
use super::transactions::code_of;
use crate::program::client::ClientMachine;
use crate::program::outcome::{RecordMetadata, SendError};
use crate::program::partition::TopicPartition;

const SOMEWHERE: &str = "a send that succeeded went somewhere";

/// A producer's sends that are in progress, or whose results have not been taken yet.
#[derive(Default)]
pub(super) struct Sends {
    /// The producer's `acks` setting.
    pub(super) acks: Option<Acks>,
    /// The send id of the first slot.
    first: u64,
    slots: VecDeque<Option<Send>>,
    /// The number of sends in progress.
    pub(super) open: usize,
    /// The tasks that wait for buffer space, for a flush, or for a transactional call.
    pub(super) waiting: Vec<Waker>,
}

/// Proof that a producer has accepted a record.
#[must_use = "the record is not in the history yet"]
pub(crate) struct Accepted(SendId);

struct Send {
    uid: Uid,
    /// Present while a program holds this send's future.
    watch: Option<Box<Watch>>,
}

/// The waker and the result of a send that a program awaits.
struct Watch {
    topic: TopicName,
    waker: Option<Waker>,
    end: Option<Result<RecordMetadata, SendError>>,
}

impl SharedState {
    pub(super) fn producer(&mut self, index: usize) -> &mut Producer {
        match &mut self.clients[index].machine {
            Some(ClientMachine::Producer(producer)) => producer,
            _ => unreachable!("a program runs only while its machine is there"),
        }
    }

    /// Offers a record to the producer of client `index`. If it is accepted, the caller must pass it to
    /// [`SharedState::sent`], which writes it to the history. If it is refused permanently, it is recorded as failed.
    pub(crate) fn offer(&mut self, index: usize, record: &ProducerRecord) -> Result<Accepted, SendRefused> {
        let now = self.local_time(index);
        let accepted = self.producer(index).send(now, record);
        match accepted {
            // A full buffer also makes the producer send its lingering batches.
            Ok(_) | Err(SendRefused::BufferFull) => self.touch(index),
            Err(refused) => self.refuse(index, record.clone(), refused),
        }
        accepted.map(Accepted)
    }

    /// Records that the producer of client `index` accepted `record`. If `watched`, the result of the send is kept.
    #[inline]
    pub(crate) fn sent(&mut self, index: usize, accepted: Accepted, record: ProducerRecord, watched: bool) -> SendId {
        let Accepted(id) = accepted;
        let topic = watched.then(|| record.topic.clone());
        let mut sent = sent_record(record);
        sent.transaction = self.clients[index]
            .transacting
            .as_ref()
            .and_then(|transacting| transacting.open);
        self.add_send(index, id, sent.uid, topic);
        self.write(index, What::SendInvoked(sent));
        id
    }

    /// Records a send that the producer of client `index` refused.
    pub(crate) fn refuse(&mut self, index: usize, record: ProducerRecord, refused: SendRefused) {
        let sent = sent_record(record);
        let (uid, partition) = (sent.uid, None);
        let error = match refused {
            SendRefused::RecordTooLarge => ErrorCode::MessageTooLarge,
            SendRefused::BufferFull => ErrorCode::RequestTimedOut,
            SendRefused::Closed => self.producer(index).fatal_error().unwrap_or(ErrorCode::InvalidRequest),
            SendRefused::Transaction(error) => code_of(error),
        };
        if self.clients[index].transacting.is_some() {
            if refused == SendRefused::BufferFull {
                let now = self.local_time(index);
                self.producer(index).give_up_send(now);
            }
            // The refusal may also have failed the transaction.
            self.touch(index);
        }
        self.write(index, What::SendInvoked(sent));
        self.write(index, What::SendFailed(SendFailed { uid, partition, error }));
    }

    /// Makes the producer of client `index` send its lingering batches.
    pub(crate) fn flush(&mut self, index: usize) {
        let now = self.local_time(index);
        self.producer(index).flush(now);
        self.touch(index);
    }

    /// Tracks an accepted record. `topic` is only given if the program awaits the result.
    fn add_send(&mut self, index: usize, id: SendId, uid: Uid, topic: Option<TopicName>) {
        let sends = &mut self.clients[index].sends;
        assert_eq!(
            id.0,
            sends.first + sends.slots.len() as u64,
            "a producer counts its sends from 0"
        );
        let (waker, end) = (None, None);
        let watch = topic.map(|topic| Box::new(Watch { topic, waker, end }));
        sends.slots.push_back(Some(Send { uid, watch }));
        sends.open += 1;
    }

    /// Takes the result of send `id`, if it has completed. If not, `waker` is woken when it does.
    pub(crate) fn poll_result(
        &mut self,
        index: usize,
        id: SendId,
        waker: &Waker,
    ) -> Option<Result<RecordMetadata, SendError>> {
        let end = self.take_result(index, id);
        if end.is_none() {
            let sends = &mut self.clients[index].sends;
            sends.watch(id).waker = Some(waker.clone());
        }
        end
    }

    /// Takes the result of the watched send `id`, if it has completed. A result is returned only once.
    pub(crate) fn take_result(&mut self, index: usize, id: SendId) -> Option<Result<RecordMetadata, SendError>> {
        let sends = &mut self.clients[index].sends;
        let end = sends.watch(id).end.take()?;
        sends.remove(id);
        Some(end)
    }

    /// Stops keeping the result of send `id`. After a panic, this may be called on the empty placeholder state.
    pub(crate) fn stop_watching(&mut self, index: usize, incarnation: u32, id: SendId) {
        let Some(client) = self.clients.get_mut(index) else {
            return;
        };
        if client.incarnation != incarnation || client.machine.is_none() {
            return;
        }
        let slot = (id.0 - client.sends.first) as usize;
        let Some(send) = client.sends.slots.get_mut(slot).and_then(Option::as_mut) else {
            return;
        };
        if send.watch.take().is_some_and(|watch| watch.end.is_some()) {
            client.sends.remove(id);
        }
    }

    /// Wakes `waker` when the next send of client `index` completes.
    pub(crate) fn await_completion(&mut self, index: usize, waker: &Waker) {
        self.clients[index].sends.waiting.push(waker.clone());
    }

    /// Completes the sends of one batch.
    pub(super) fn end_sends(&mut self, index: usize, completion: SendCompletion) {
        let SendCompletion { ids, partition, result } = completion;
        let sends = &mut self.clients[index].sends;
        let acks = sends.acks.expect("a producer has acks");
        sends.open -= ids.len();
        let mut uids = Vec::with_capacity(ids.len());
        let mut woken = Vec::new();
        for (nth, id) in ids.into_iter().enumerate() {
            let send = sends.slots[(id.0 - sends.first) as usize].as_mut();
            let send = send.expect("a send ends once");
            uids.push(send.uid);
            let Some(watch) = &mut send.watch else {
                sends.remove(id);
                continue;
            };
            watch.end = Some(match result {
                Ok(ok) => Ok(RecordMetadata {
                    partition: TopicPartition {
                        topic: watch.topic.clone(),
                        partition: partition.expect(SOMEWHERE).partition,
                    },
                    offset: ok.offset(nth),
                }),
                Err(failed) => Err(SendError::Failed(failed)),
            });
            woken.extend(watch.waker.take());
        }
        match result {
            Ok(ok) => {
                let ok = SendsOk {
                    uids,
                    partition: partition.expect(SOMEWHERE),
                    base_offset: ok.base_offset,
                    acks,
                };
                self.write(index, What::SendsOk(ok));
            }
            Err(failed) => {
                let error = failed.error;
                for uid in uids {
                    let end = match failed.maybe_appended {
                        true => What::SendUnknown(SendUnknown { uid, partition, error }),
                        false => What::SendFailed(SendFailed { uid, partition, error }),
                    };
                    self.write(index, end);
                }
            }
        }
        for waker in woken {
            self.wake(waker);
        }
    }
}

impl Sends {
    /// The uids of the sends in progress.
    pub(super) fn open_uids(self) -> Vec<Uid> {
        let has_ended = |send: &Send| send.watch.as_ref().is_some_and(|watch| watch.end.is_some());
        let open = self.slots.into_iter().flatten().filter(|send| !has_ended(send));
        open.map(|send| send.uid).collect()
    }

    /// The watch of send `id`, whose future a program must still hold.
    fn watch(&mut self, id: SendId) -> &mut Watch {
        let send = self.slots[(id.0 - self.first) as usize].as_mut();
        let watch = send.and_then(|send| send.watch.as_mut());
        watch.expect("the future holds the slot")
    }

    /// Frees the slot of a completed send that nobody awaits.
    #[inline]
    fn remove(&mut self, id: SendId) {
        self.slots[(id.0 - self.first) as usize] = None;
        while let Some(None) = self.slots.front() {
            self.slots.pop_front();
            self.first += 1;
        }
    }
}
