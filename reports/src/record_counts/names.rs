//! The names of the counts in scenario files and in `trial explain`.

use super::Count;

impl Count {
    /// Every count, worst first.
    pub const ALL: &[Count] = &[
        Count::Lost,
        Count::Skipped,
        Count::Duplicated,
        Count::Reordered,
        Count::Failed,
        Count::NotSent,
        Count::Repeated,
        Count::OutOfOrder,
        Count::Remaining,
        Count::DeadLettered,
        Count::Aborted,
        Count::Acknowledged,
        Count::Processed,
    ];

    /// The count's name in scenario files: its column name with hyphens instead of spaces.
    pub fn key(self) -> &'static str {
        match self {
            Count::NotSent => "not-sent",
            Count::OutOfOrder => "out-of-order",
            other => other.name(),
        }
    }

    /// The count's name as spelled in scenario files, tables and JSON.
    pub fn spellings(self) -> [String; 3] {
        [
            self.key().to_owned(),
            self.name().to_owned(),
            self.key().replace('-', "_"),
        ]
    }

    /// Looks up a count by name. Words may be joined by hyphens, spaces or underscores.
    pub fn from_name(name: &str) -> Option<Count> {
        let key = name.replace([' ', '_'], "-");
        Count::ALL.iter().copied().find(|count| count.key() == key)
    }

    /// Whether this is a count of groups rather than of topics.
    pub fn is_of_groups(self) -> bool {
        super::Group::default().get(self).is_some()
    }

    /// The count's definition, as a phrase that follows "records that".
    pub fn meaning(self) -> &'static str {
        match self {
            Count::Lost => "were acknowledged, and are not in the log",
            Count::Skipped => "a group never processed, because it moved past them or they were deleted first",
            Count::Duplicated => "are in the log more than once",
            Count::Reordered => "follow a record of the same partition that their producer sent later",
            Count::Failed => "ended with an error, or with their producer's process",
            Count::NotSent => "the load offered, but their producer never sent",
            Count::Repeated => "a group processed more than once, or for which two calls of a service took effect",
            Count::OutOfOrder => "a group processed after a later record with the same key",
            Count::Remaining => "a group had not finished when the trial ended",
            Count::DeadLettered => "ended in a dead-letter topic",
            Count::Aborted => "were acknowledged, but their transaction was aborted",
            Count::Acknowledged => "were sent successfully",
            Count::Processed => "a group processed at least once",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Count;

    #[test]
    fn every_count_has_one_name_in_three_spellings() {
        // Serde's error lists the variants of the enum, so a new one cannot be missing from `ALL`.
        let error = serde_json::from_str::<Count>("\"\"").unwrap_err().to_string();
        let variants = Vec::from_iter(error.split('`').skip(3).step_by(2));
        assert_eq!(variants.len(), Count::ALL.len(), "{error}");
        for (&count, variant) in Count::ALL.iter().zip(variants) {
            assert_eq!(count.key(), count.name().replace(' ', "-"));
            assert_eq!(count.spellings()[2], variant);
            for spelling in count.spellings() {
                assert_eq!(Count::from_name(&spelling), Some(count));
            }
        }
    }
}
