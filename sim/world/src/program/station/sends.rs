//! The sends of a producer's program, from the hand-over to the end.

use std::collections::VecDeque;
use std::task::Waker;

use broker_core::client::producer::{Producer, ProducerRecord, SendCompletion, SendId, SendRefused};
use broker_core::protocol::{Acks, ErrorCode};
use broker_core::types::TopicName;
use sim_events::history::{SendFailed, SendUnknown, SendsOk, Uid, What};

use super::Station;
use super::records::sent_record;
use super::transactions::code_of;
use crate::program::client::ClientMachine;
use crate::program::outcome::{RecordMetadata, SendError};
use crate::program::partition::TopicPartition;

const SOMEWHERE: &str = "a send that succeeded went somewhere";

/// The sends of a producer that have not ended, or whose ends nobody has taken yet.
#[derive(Default)]
pub(super) struct Sends {
    /// The promise under which they are made.
    pub(super) acks: Option<Acks>,
    /// The id of the first slot.
    first: u64,
    slots: VecDeque<Option<Send>>,
    /// How many have not ended.
    pub(super) open: usize,
    /// Those that wait for room in the buffer, for the end of all sends, or for that of a transactional call.
    pub(super) waiting: Vec<Waker>,
}

/// A record that a producer has taken.
#[must_use = "the record is not in the history yet"]
pub(crate) struct Taken(SendId);

struct Send {
    uid: Uid,
    /// While a program holds the future of this send.
    watch: Option<Box<Watch>>,
}

/// What a program wants to know of its send.
struct Watch {
    topic: TopicName,
    waker: Option<Waker>,
    end: Option<Result<RecordMetadata, SendError>>,
}

impl Station {
    pub(super) fn producer(&mut self, index: usize) -> &mut Producer {
        match &mut self.clients[index].machine {
            Some(ClientMachine::Producer(producer)) => producer,
            _ => unreachable!("a program runs only while its machine is there"),
        }
    }

    /// Offers a record to the producer of client `index`. One that it takes is to be handed to [`Station::sent`], which
    /// writes it into the history. One that it refuses for good is in the history as failed.
    pub(crate) fn offer(&mut self, index: usize, record: &ProducerRecord) -> Result<Taken, SendRefused> {
        let now = self.local_time(index);
        let taken = self.producer(index).send(now, record);
        match taken {
            // What lingers goes out now that others wait for its room.
            Ok(_) | Err(SendRefused::BufferFull) => self.touch(index),
            Err(refused) => self.refuse(index, record.clone(), refused),
        }
        taken.map(Taken)
    }

    /// The producer of client `index` has taken this record. The end of its send is kept if that is watched.
    #[inline]
    pub(crate) fn sent(&mut self, index: usize, taken: Taken, record: ProducerRecord, watched: bool) -> SendId {
        let Taken(id) = taken;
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

    /// The producer of client `index` does not take a record.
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
            // The transaction may have failed with the record.
            self.touch(index);
        }
        self.write(index, What::SendInvoked(sent));
        self.write(index, What::SendFailed(SendFailed { uid, partition, error }));
    }

    /// The producer of client `index` sends what lingers.
    pub(crate) fn flush(&mut self, index: usize) {
        let now = self.local_time(index);
        self.producer(index).flush(now);
        self.touch(index);
    }

    /// A producer took a record. `topic` is where it goes to, if its program wants to know the end.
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

    /// How send `id` ended, if it has; if not, `waker` is woken when it does.
    pub(crate) fn take_end(
        &mut self,
        index: usize,
        id: SendId,
        waker: &Waker,
    ) -> Option<Result<RecordMetadata, SendError>> {
        let end = self.end_of(index, id);
        if end.is_none() {
            let sends = &mut self.clients[index].sends;
            sends.watch(id).waker = Some(waker.clone());
        }
        end
    }

    /// How the watched send `id` ended, if it has. It is said once.
    pub(crate) fn end_of(&mut self, index: usize, id: SendId) -> Option<Result<RecordMetadata, SendError>> {
        let sends = &mut self.clients[index].sends;
        let end = sends.watch(id).end.take()?;
        sends.remove(id);
        Some(end)
    }

    /// Nobody waits for send `id` any more. After a panic the station may be gone already.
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

    /// Wakes `waker` at the next end of a send of client `index`.
    pub(crate) fn await_any_end(&mut self, index: usize, waker: &Waker) {
        self.clients[index].sends.waiting.push(waker.clone());
    }

    /// The sends of a batch have ended.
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
    /// The uids of those that have not ended.
    pub(super) fn open_uids(self) -> Vec<Uid> {
        let has_ended = |send: &Send| send.watch.as_ref().is_some_and(|watch| watch.end.is_some());
        let open = self.slots.into_iter().flatten().filter(|send| !has_ended(send));
        open.map(|send| send.uid).collect()
    }

    /// What the program wants to know that holds the future of send `id`.
    fn watch(&mut self, id: SendId) -> &mut Watch {
        let send = self.slots[(id.0 - self.first) as usize].as_mut();
        let watch = send.and_then(|send| send.watch.as_mut());
        watch.expect("the future holds the slot")
    }

    /// Send `id` has ended, and nobody waits for it any more.
    #[inline]
    fn remove(&mut self, id: SendId) {
        self.slots[(id.0 - self.first) as usize] = None;
        while let Some(None) = self.slots.front() {
            self.slots.pop_front();
            self.first += 1;
        }
    }
}
