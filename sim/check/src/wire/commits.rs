//! How a consumer ends a commit, beside what became of its attempts: wrong-answer and setting-not-kept.

use broker_core::config::{ConsumerConfig, millis};
use broker_core::protocol::ErrorCode;

use crate::history::SimTime;
use crate::model::Scene;
use crate::verdict::Check;

/// The commits of one consumer, which go out one after the other.
#[derive(Default)]
pub(crate) struct Commits {
    /// How many have not ended.
    open: u32,
    /// Since when there have been any.
    pub(super) since: SimTime,
    /// When the last one ended.
    pub(super) ended: SimTime,
    /// An attempt of the oldest may have been stored.
    is_in_doubt: bool,
    /// When the consumer last gave up partitions, or lost them: commits of before are not tried again.
    released: SimTime,
}

impl Commits {
    pub fn invoked(&mut self, now: SimTime) {
        if self.open == 0 {
            self.since = now;
        }
        self.open += 1;
    }

    pub fn released(&mut self, now: SimTime) {
        self.released = now;
    }

    /// The attempt that was sent at that time has ended without saying whether it is stored.
    pub(super) fn left_in_doubt(&mut self, sent: SimTime) {
        self.is_in_doubt |= self.open > 0 && sent > self.ended;
    }

    /// A commit ends so. Which one it is, is known only of a single one.
    pub fn end(&mut self, scene: &mut Scene<'_>, config: &ConsumerConfig, error: ErrorCode) {
        let (is_single, is_in_doubt, name) = (self.open == 1, core::mem::take(&mut self.is_in_doubt), scene.name());
        (self.open, self.ended) = (self.open.saturating_sub(1), scene.at.time);
        if is_single && is_in_doubt && !error.is_ok() && !error.is_retriable() {
            scene.finds(
                Check::WrongAnswer,
                "a commit that may be stored was reported as refused",
                || format!("a commit of {name} ended with {error:?} after an attempt without a definite answer"),
            );
        }
        // The member has only reached its next epoch (KIP-848). An auto-commit is not retried.
        if error == ErrorCode::StaleMemberEpoch
            && !config.enable_auto_commit
            && self.released < self.since
            && scene.is_early(scene.node, self.since, millis(config.default_api_timeout_ms))
        {
            scene.setting_not_kept("default.api.timeout.ms", || {
                format!("{name} gave a commit up ({error:?}), and still owns its partitions")
            });
        }
    }
}
