//! Mishaps: losses and duplicates that Kafka allows. Each needs a particular setting together with a particular fault,
//! which random choices seldom combine.

use super::table::{Table, table};
use super::{Generator, pick};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mishap {
    RetryWithoutIdempotence,
    AcksOneLoss,
    UncleanElection,
    Retention,
    DeleteRecords,
    DeleteTopic,
}

impl Mishap {
    pub const ALL: [Mishap; 6] = [
        Mishap::RetryWithoutIdempotence,
        Mishap::AcksOneLoss,
        Mishap::UncleanElection,
        Mishap::Retention,
        Mishap::DeleteRecords,
        Mishap::DeleteTopic,
    ];
}

impl Generator {
    /// The config of a non-transactional producer that the file's mishap needs, if any.
    pub(super) fn exposed_producer(&mut self) -> Option<Table> {
        let acks = match self.file.mishap? {
            Mishap::RetryWithoutIdempotence => self.pick(&["1", "all"]),
            Mishap::AcksOneLoss => "1",
            _ => return None,
        };
        Some(
            table()
                .with("acks", acks)
                .with("enable.idempotence", false)
                .with("request.timeout.ms", self.pick(&[2_000, 5_000])),
        )
    }

    /// The topic config that the file's mishap needs, or `None` if the file has no mishap.
    pub(super) fn exposed_topic(&mut self) -> Option<Table> {
        Some(match self.file.mishap? {
            Mishap::UncleanElection => table().with("unclean.leader.election.enable", true),
            Mishap::Retention => table()
                .with("retention.ms", self.pick(&[5_000, 10_000]))
                .with("segment.ms", 3_000),
            _ => table(),
        })
    }

    /// Adds the faults that cause the mishap, in an input topic or in a topic that workers write to.
    pub(super) fn mishap(&mut self, mishap: Mishap, start: u64) {
        let instant = |after: u64| table().with("at", format!("{}s", start + after));
        let timed = |after, length: u64| instant(after).with("for", format!("{length}s"));
        let (topic, writer) = if self.file.outputs.is_empty() || self.chance(0.65) {
            ("orders".to_owned(), "shop")
        } else {
            pick(&mut self.random, &self.file.outputs)
        };
        let leader = format!("leader of {topic}/0");
        let (group, _) = pick(&mut self.random, &self.file.groups);
        let outage = timed(0, 30).with(self.pick(&["kill", "kill", "pause"]), format!("client {group}/1"));
        let faults = match mishap {
            Mishap::RetryWithoutIdempotence => {
                let responses = table()
                    .with("from", leader)
                    .with("to", format!("client {writer}/1"))
                    .with("api", "Produce")
                    .with("response", true);
                vec![timed(0, self.pick(&[5, 10])).with("drop", responses)]
            }
            Mishap::AcksOneLoss => vec![timed(0, 20).with("partition", [[leader]])],
            // The only follower leaves the ISR, and comes back after the leader is killed.
            Mishap::UncleanElection => vec![
                timed(0, 15).with("stop", format!("a follower of {topic}/0")),
                timed(14, 20).with("kill", leader),
            ],
            Mishap::Retention => vec![outage],
            Mishap::DeleteRecords => vec![outage, instant(10).with("delete_records", table().with("topic", topic))],
            Mishap::DeleteTopic => vec![timed(0, self.pick(&[2, 10, 20])).with("delete_topic", topic)],
        };
        self.tables.extend(faults.into_iter().map(|fault| ("faults", fault)));
    }
}
