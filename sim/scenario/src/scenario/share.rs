//! `share` of workers: how they behave as members of a share group.

use core::time::Duration;

use crate::toml_file::reader::Value;
use crate::toml_file::section::{section, value};
use crate::toml_file::writer::text;

section! {
    /// How a worker treats the records that it has acquired.
    pub struct ShareMember is SHARE {
        name: "workers.share",
        meaning: "how members of a share group acknowledge records",
        rules: &[],
    }

    on_failure: OnFailure => value(OnFailure::read, |action| Some(text(action.name()))),
        key("on_failure", Word(&["release", "reject", "accept"]), Value("\"release\""),
            "what a worker does with a record that fails: `release` it for another delivery, `reject` it for good, or \
             `accept` it anyway");
    renew: Option<Duration>,
        key("renew", PositiveDuration, Words("never"), "how often a busy worker renews the locks of its records");
}

/// How a worker acknowledges a record that it has failed to process.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum OnFailure {
    /// The record is redelivered, up to the group's delivery limit.
    #[default]
    Release,
    /// The record is archived, and sent to the group's dead-letter topic if it has one.
    Reject,
    /// The record counts as done.
    Accept,
}

impl OnFailure {
    fn name(self) -> &'static str {
        match self {
            OnFailure::Release => "release",
            OnFailure::Reject => "reject",
            OnFailure::Accept => "accept",
        }
    }

    fn read(value: &Value<'_>) -> Option<OnFailure> {
        let word = value.word()?;
        let all = [OnFailure::Release, OnFailure::Reject, OnFailure::Accept];
        all.into_iter().find(|action| action.name() == word)
    }
}
