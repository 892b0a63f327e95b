//! Rules about what producers and consumers observe.
//!
//! | file | checks |
//! |---|---|
//! | [`polls`] | uncommitted-read, poll-skip, nonmonotonic-poll, paused-poll, undetected-truncation, unexplained-reset |
//! | [`reads`] | uncommitted-read, end-offset-regression, log-start-regression, offsets-for-times-wrong |
//! | [`responses`] | unfounded-ack, answer-order, unanswered |
//! | [`retries`] | L5, L11 |
//! | [`failures`] | thrown-out, dead-worker, failed-sends |

pub(crate) mod failures;
pub(crate) mod polls;
pub(crate) mod reads;
pub(crate) mod responses;
pub(crate) mod retries;
