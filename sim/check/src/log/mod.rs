//! Rules about one log: its format, durability, retention, compaction and producer state.

pub(crate) mod appends;
pub(crate) mod cleaner;
pub(crate) mod compaction;
pub(crate) mod numbering;
pub(crate) mod producers;
pub(crate) mod retention;
pub(crate) mod storage;
pub(crate) mod unread;
