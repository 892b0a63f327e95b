//! The unusual records that `--odd-inputs` sends.

use core::time::Duration;

use sim_scenario::scenario::{Keys, OddRecords, ProducerGroup, Scenario};

use super::seconds;

/// How long odd records are sent for. `ODD_RECORDS` is their approximate number.
pub(super) const ODD_SPAN: Duration = seconds(10);
const ODD_RECORDS: f64 = 12.0;

/// A kind of unusual record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Odd {
    /// Records without a value
    Tombstones,
    /// Records without a key
    MissingKeys,
    /// Copies of a record
    Duplicates,
    /// Values that are cut in half, empty or not UTF-8
    Unparsable,
    /// Values of 990,000 bytes
    Large,
}

impl Odd {
    pub const ALL: [Odd; 5] = [
        Odd::Tombstones,
        Odd::MissingKeys,
        Odd::Duplicates,
        Odd::Unparsable,
        Odd::Large,
    ];

    pub(super) fn label(self) -> &'static str {
        match self {
            Odd::Tombstones => "tombstones",
            Odd::MissingKeys => "records without a key",
            Odd::Duplicates => "duplicate records",
            Odd::Unparsable => "unparsable values",
            Odd::Large => "very large values",
        }
    }

    pub(super) fn suits(self, group: &ProducerGroup, scenario: &Scenario) -> bool {
        let mut topics = scenario
            .topics
            .iter()
            .filter(|topic| group.topics.contains(&topic.name));
        group.has_templates()
            && group.highest_rate() > 0.0
            && match self {
                Odd::Tombstones => group.keys.distribution != Keys::None,
                Odd::MissingKeys => !topics.any(|topic| topic.config.cleanup_policy.compacts()),
                Odd::Duplicates | Odd::Unparsable | Odd::Large => true,
            }
    }

    pub(super) fn apply(self, scenario: &mut Scenario) {
        for index in 0..scenario.producers.len() {
            if !self.suits(&scenario.producers[index], scenario) {
                continue;
            }
            let group = &mut scenario.producers[index];
            let duration = ODD_SPAN.as_secs_f64();
            let share = ((ODD_RECORDS / (group.highest_rate() * duration) * 1e3).ceil() / 1e3).min(0.5);
            let odd = || OddRecords {
                missing_keys: 0.0,
                duplicates: 0.0,
                unparsable: 0.0,
                large: 0.0,
            };
            *match self {
                Odd::Tombstones => &mut group.tombstones,
                Odd::MissingKeys => &mut group.odd.get_or_insert_with(odd).missing_keys,
                Odd::Duplicates => &mut group.odd.get_or_insert_with(odd).duplicates,
                Odd::Unparsable => &mut group.odd.get_or_insert_with(odd).unparsable,
                Odd::Large => &mut group.odd.get_or_insert_with(odd).large,
            } = share;
        }
    }
}
