//! Detects backlogs that are still growing when the load ends. A longer trial would break any bound on the delays that
//! they cause.

use sim_scenario::scenario::measures::{Measure, Quantity};

use crate::observers::metrics::Series;
use crate::observers::metrics::exact::Exact;
use crate::observers::metrics::steps::from_seconds;

/// The shortest wait that counts as a backlog, in nanoseconds.
const NOTICEABLE: u64 = 500_000_000;

impl Series {
    /// Describes a growing backlog that delays a measure's records, if any. Always `None` if the measure has an
    /// explicit `until`.
    pub(super) fn growing_backlog(&self, exact: &Exact, measure: &Measure) -> Option<String> {
        let (waits_for_readers, waits_for_sends) = match measure.quantity {
            _ if measure.until.is_some() => return None,
            Quantity::Lag | Quantity::OffsetLag | Quantity::TimeLag => (true, false),
            Quantity::EndToEndLatency | Quantity::ProcessedLatency | Quantity::OnTime => (true, true),
            Quantity::PublishLatency => (false, true),
            _ => return None,
        };
        let subject = measure.of.as_deref();
        let is_named = |name: &str| subject.is_none_or(|subject| subject == name);
        let mut readers = Vec::new();
        for (name, reader) in exact.readers.iter().filter(|_| waits_for_readers) {
            let mut workers = self.conditions.worker_groups.iter();
            let is_of_workers = workers.any(|(workers, group)| group == name && is_named(workers));
            let is_of_topic =
                !exact.readers.keys().any(|name| is_named(name)) && reader.topics.iter().any(|topic| is_named(topic));
            if is_named(name) || is_of_workers || is_of_topic {
                readers.push(name.clone());
                readers.extend(self.earlier_stages(name, false).into_iter().filter(|_| waits_for_sends));
            }
        }
        if let Some(name) = readers.iter().find(|name| self.is_overloaded(name)) {
            return Some(format!(
                "{name} cannot keep up, so that grows for as long as the load lasts; add members, or lower the load"
            ));
        }
        let senders = if waits_for_readers {
            Vec::from_iter(readers.iter().flat_map(|name| exact.topics_of(name)).map(Some))
        } else {
            vec![subject]
        };
        let falls_behind = waits_for_sends && senders.into_iter().any(|name| self.sends_fall_behind(name));
        falls_behind.then(|| {
            "sends wait ever longer, so that grows for as long as the load lasts; lower the rate, or raise what limits it"
                .to_owned()
        })
    }

    /// Whether even the fastest send of a topic or program took longer in each quarter of the load than in the previous
    /// one.
    fn sends_fall_behind(&self, name: Option<&str>) -> bool {
        let times = self.times.of(Quantity::PublishLatency, name).unwrap_or_default();
        let Some((first, end)) = times.first().zip(self.healed_at) else {
            return false;
        };
        let length = (from_seconds(end).0.saturating_sub(first.at.0) / 4).max(1);
        let [second, third, last] = [1, 2, 3].map(|quarter| {
            let in_quarter = times.iter().filter(|time| (time.at.0 - first.at.0) / length == quarter);
            in_quarter.map(|time| time.nanos).min().unwrap_or(0)
        });
        last > NOTICEABLE && last > third + third / 5 && third > second + second / 5
    }
}
