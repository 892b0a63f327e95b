//! The transactions of applications: what each sent, and what its producer was told.

use broker_core::types::{NodeId, Offset, ProducerEpoch, ProducerId, TopicPartition, TransactionalId};
use sim_events::describe;
use sim_events::history::{At, Decision, TransactionNumber};

use super::Status;
use crate::model::witness::Line;
use crate::model::{Model, Nodes};

/// A transaction from its application's point of view.
pub(crate) struct Transaction {
    pub number: TransactionNumber,
    pub id: TransactionalId,
    pub node: NodeId,
    pub producer: (ProducerId, ProducerEpoch),
    pub begun: At,
    /// The indexes of the transaction's sends.
    pub sends: Vec<usize>,
    pub offsets: Vec<SentOffset>,
    /// When the application first asked to commit. `abort_invoked` is the equivalent for an abort.
    pub commit_invoked: Option<At>,
    pub abort_invoked: Option<At>,
    /// When a commit or abort call succeeded, and which.
    pub ended: Option<(At, Decision)>,
}

/// An offset that an application added to a transaction.
pub(crate) struct SentOffset {
    pub at: At,
    /// The group's index in the model.
    pub group: usize,
    pub partition: TopicPartition,
    pub offset: Offset,
}

/// A record or an offset of a transaction.
pub(crate) struct Part<'a> {
    pub content: Content<'a>,
    /// The part's partition index, offset and transaction status, if it is in a committed log.
    pub stored: Option<(usize, Offset, Status)>,
}

pub(crate) enum Content<'a> {
    /// A record, by the index of its send.
    Record(usize),
    Offset(&'a SentOffset),
}

impl Part<'_> {
    pub fn status(&self) -> Option<Status> {
        self.stored.map(|(.., status)| status)
    }

    /// Describes the part, as in `uid 7 at offset 3 of orders/0` or `the commit of offset 5 of orders/0`.
    pub fn describe(&self, model: &Model) -> String {
        match (&self.content, self.stored) {
            (Content::Record(send), stored) => {
                let record = model.sends.record(model.sends.sends.at(*send));
                let at =
                    stored.map(|(log, offset, _)| format!(" at offset {offset} of {}", model.partitions[log].label));
                record + &at.unwrap_or_default()
            }
            (Content::Offset(sent), _) => {
                format!(
                    "the commit of offset {} of {}",
                    sent.offset,
                    model.label(sent.partition)
                )
            }
        }
    }
}

impl Transaction {
    pub fn invoked(&self, decision: Decision) -> Option<At> {
        match decision {
            Decision::Commit => self.commit_invoked,
            Decision::Abort => self.abort_invoked,
        }
    }

    /// The transaction's records and offsets. Requires the sends to have been located in the logs.
    pub fn parts<'a>(&'a self, model: &'a Model) -> impl Iterator<Item = Part<'a>> {
        let stored = |(log, offset): (usize, Offset)| {
            Some((log, offset, model.partitions[log].committed_log.at(offset)?.status))
        };
        let records = self.sends.iter().map(move |send| Part {
            content: Content::Record(*send),
            stored: model.sends.sends.at(*send).location().and_then(stored),
        });
        let offsets = self.offsets.iter().map(move |sent| {
            // Stop at this transaction's end: under version 1, the next may send the same offset with the same epoch.
            let writes = model.transactions.offset_writes_since(sent.at).iter();
            let mut writes = writes.take_while(|write| self.ended.is_none_or(|(ended, _)| write.at <= ended));
            let write = writes.find(|write| write.is_of(self, sent) && write.is_committed(model));
            Part {
                content: Content::Offset(sent),
                stored: write.and_then(|write| stored((write.log, write.stored_at))),
            }
        });
        records.chain(offsets)
    }

    /// Whether any record or offset of the transaction has been committed.
    pub fn has_effect(&self, model: &Model) -> bool {
        self.parts(model).any(|part| part.status() == Some(Status::COMMITTED))
    }

    /// Whether the commit call succeeded, or took effect without a response.
    pub fn is_committed(&self, model: &Model) -> bool {
        matches!(self.ended, Some((_, Decision::Commit))) || self.has_effect(model)
    }

    /// The display name, such as `transaction 7 of checkout/1`.
    pub fn name(&self, nodes: &Nodes) -> String {
        format!("transaction {} of {}", self.number.0, nodes.named(self.node))
    }

    /// The application's begin, commit and abort calls, as witness lines.
    pub fn lines(&self, nodes: &Nodes) -> impl Iterator<Item = Line> + use<> {
        let (node, number) = (nodes.named(self.node), self.number.0);
        let producer = describe::producer(self.producer.0, self.producer.1);
        let steps = [
            Some((self.begun, format!("began transaction {number} ({producer})"))),
            (self.commit_invoked).map(|at| (at, format!("asked to commit transaction {number}"))),
            (self.abort_invoked).map(|at| (at, format!("asked to abort transaction {number}"))),
            self.ended.map(|(at, decision)| {
                let decision = describe::decision(decision);
                (at, format!("completed the {decision} of transaction {number}"))
            }),
        ];
        let line = |(at, did): (At, String)| Line::new(at, format!("{node} {did}"));
        steps.map(|step| step.map(line)).into_iter().flatten()
    }
}
