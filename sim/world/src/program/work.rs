//! Records a program's processing of one record in the history.

use core::ops::Range;

use sim_events::history::{ProcessEnded, ProcessOutcome, Processing, ShareEvent, ShareStep, What};

use super::hop;
use super::received::ConsumerRecord;
use super::shared_state::Shared;

/// One attempt to process a record. It begins with [`super::Env::process`], and ends with [`Work::done`] or
/// [`Work::end`].
#[must_use = "say how the work ended"]
pub struct Work {
    shared: Shared,
    client: usize,
    is_share: bool,
    pub(super) processing: Processing,
}

impl Work {
    /// Begins an attempt by the program that owns `endpoints`. It is attributed to the endpoint that read the record.
    pub(super) fn begin(shared: &Shared, endpoints: Range<usize>, record: &ConsumerRecord, attempt: u32) -> Work {
        let mut state = shared.lock();
        let has_read = |client: &usize| {
            state.clients[*client]
                .consuming
                .read
                .contains_key(&record.partition_id())
        };
        let share_consumer = record
            .share_consumer()
            .filter(|client| state.clients[*client].consuming.group.is_some());
        let is_share = share_consumer.is_some();
        let client = share_consumer
            .or_else(|| endpoints.clone().find(has_read))
            .unwrap_or(endpoints.start);
        let before = match record.delivery_count() {
            Some(count) => count.saturating_sub(1).into(),
            None => hop::read(record.headers()).map_or(0, |hop| hop.attempts),
        };
        let processing = Processing {
            group: state.clients[client].consuming.group.clone(),
            partition: record.partition_id(),
            offset: record.offset(),
            uid: record.uid(),
            attempt: before + attempt,
        };
        if is_share {
            state.write_share(client, ShareStep::ProcessBegun(processing.clone()));
        } else {
            state.write(client, What::ProcessBegun(processing.clone()));
        }
        drop(state);
        Work {
            shared: shared.clone(),
            client,
            is_share,
            processing,
        }
    }

    /// Reports that the record was processed successfully.
    pub fn done(self) {
        self.end(ProcessOutcome::Processed);
    }

    /// Ends the attempt with `outcome`, such as a retry or a dead letter.
    pub fn end(self, outcome: ProcessOutcome) {
        let processing = self.processing;
        let ended = ProcessEnded { processing, outcome };
        let what = match &ended.processing.group {
            Some(group) if self.is_share => What::Share(Box::new(ShareEvent {
                group: group.clone(),
                step: ShareStep::ProcessEnded(ended),
            })),
            _ => What::ProcessEnded(ended),
        };
        self.shared.lock().write(self.client, what);
    }

    /// The number of this attempt, from 1. The count continues across retry topics.
    #[must_use]
    pub fn attempt(&self) -> u32 {
        self.processing.attempt
    }
}
