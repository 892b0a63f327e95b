//! The units in which findings are counted.

use reports::units::show_count;

/// What a check counts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Unit {
    /// Occurrences.
    Times,
    Records,
    Sends,
    Batches,
    Keys,
    Offsets,
    Commits,
    Requests,
    Partitions,
    Consumers,
    Groups,
    Transactions,
}

impl Unit {
    /// The plural noun, which is stable: `records`.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.nouns().1
    }

    /// A count with its unit: `2,208 records`, `1 commit`, `once`.
    #[must_use]
    pub fn show(self, count: u64) -> String {
        match (self, count) {
            (Unit::Times, 1) => "once".to_owned(),
            (_, 1) => format!("1 {}", self.nouns().0),
            _ => format!("{} {}", show_count(count), self.name()),
        }
    }

    fn nouns(self) -> (&'static str, &'static str) {
        match self {
            Unit::Times => ("time", "times"),
            Unit::Records => ("record", "records"),
            Unit::Sends => ("send", "sends"),
            Unit::Batches => ("batch", "batches"),
            Unit::Keys => ("key", "keys"),
            Unit::Offsets => ("offset", "offsets"),
            Unit::Commits => ("commit", "commits"),
            Unit::Requests => ("request", "requests"),
            Unit::Partitions => ("partition", "partitions"),
            Unit::Consumers => ("consumer", "consumers"),
            Unit::Groups => ("group", "groups"),
            Unit::Transactions => ("transaction", "transactions"),
        }
    }
}
