//! Why a record was worked on again: what became of the position behind it, and of its owner.

use broker_core::types::{NodeId, TopicPartition};

use crate::history::At;
use crate::model::nodes::Nodes;
use crate::model::witness::{Line, Note, Noted, Notes, OfGroup};
use crate::verdict::Clause;

/// What happened to a record's partition between two ends of work on it.
pub(super) struct Again {
    /// Who had ended work on it.
    pub by: NodeId,
    /// The cause of it all.
    pub cause: Cause,
    /// Who works on it now took up the group's position, and nothing had happened to that.
    pub had_position: bool,
    /// Each owner gave the partition up gracefully, and no commit failed.
    pub was_handed_over: bool,
    ended: At,
    partition: TopicPartition,
}

/// Why the position behind a record was not there when somebody took the partition up again. The most
/// informative first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Cause {
    /// It was there, and expired.
    Expired,
    /// A program went back by itself.
    Sought,
    /// Its commit was refused.
    Refused,
    /// Its owner's process ended before.
    Died,
    /// Its owner lost the partition before.
    OwnerChanged,
    /// A position was reset.
    Moved,
}

impl Cause {
    /// The clause of the contract that allows it.
    pub fn clause(self) -> Clause {
        match self {
            Cause::Expired => Clause::OffsetExpired,
            Cause::Sought => Clause::Seek,
            Cause::Refused => Clause::CommitFailed,
            Cause::Died => Clause::ConsumerCrash,
            Cause::OwnerChanged => Clause::Rebalance,
            Cause::Moved => Clause::PositionReset,
        }
    }

    /// The same in the evidence.
    pub fn sentence(self) -> &'static str {
        match self {
            Cause::Expired => "the position behind it had expired",
            Cause::Sought => "the program had gone back",
            Cause::Refused => "the commit of the position behind it was not taken",
            Cause::Died => "its owner's process had ended before the position behind it was committed",
            Cause::OwnerChanged => "the partition changed its owner before the position behind it was committed",
            Cause::Moved => "its owner's position was reset to before it",
        }
    }
}

impl Again {
    /// A node begins to work on a record again, on which `by` had ended at `ended`.
    pub fn new(notes: &Notes, partition: TopicPartition, node: NodeId, (by, ended): (NodeId, At)) -> Again {
        let mut again = Again {
            by,
            cause: Cause::Moved,
            had_position: true,
            was_handed_over: true,
            ended,
            partition,
        };
        let (mut is_newly_owned, mut was_given_up) = (false, None);
        for (note, what) in of(notes, partition, ended) {
            is_newly_owned |= what == OfGroup::Owns && note.node == node;
            // Who had lost the partition before it ended work has nothing to give up, until it owns it again.
            if note.node == by && matches!(what, OfGroup::Owns | OfGroup::Released | OfGroup::Lost) {
                was_given_up.get_or_insert(what == OfGroup::Released);
            }
            let cause = match what {
                OfGroup::Expired => Cause::Expired,
                OfGroup::Sought => Cause::Sought,
                OfGroup::Refused if note.node == by => Cause::Refused,
                OfGroup::Died if note.node == by => Cause::Died,
                OfGroup::Owns | OfGroup::Released | OfGroup::Lost => Cause::OwnerChanged,
                _ => Cause::Moved,
            };
            again.cause = again.cause.min(cause);
            again.had_position &= !matches!(what, OfGroup::Expired | OfGroup::Sought | OfGroup::Reset);
            again.was_handed_over &= !matches!(
                what,
                OfGroup::Lost | OfGroup::Refused | OfGroup::Died | OfGroup::Removed | OfGroup::Loaded
            );
        }
        again.had_position &= is_newly_owned;
        again.was_handed_over &= was_given_up == Some(true) && again.had_position && again.cause == Cause::OwnerChanged;
        again
    }

    /// The first event of each kind that shows what became of the position and of the owner, and how the new one began.
    pub fn lines(&self, notes: &Notes, nodes: &Nodes, node: NodeId) -> Vec<Line> {
        let first = |wanted: &dyn Fn(&Note, OfGroup) -> bool| {
            let found = of(notes, self.partition, self.ended).find(|(note, what)| wanted(note, *what));
            found.map(|(note, _)| notes.line(note, nodes))
        };
        let newest = |wanted: &[OfGroup]| {
            let found =
                of(notes, self.partition, self.ended).filter(|(note, what)| note.node == node && wanted.contains(what));
            found.last().map(|(note, _)| notes.line(note, nodes))
        };
        let by = self.by;
        let lines = [
            first(&|_, what| what == OfGroup::Expired),
            first(&|note, what| what == OfGroup::Refused && note.node == by),
            first(&|note, what| what == OfGroup::Died && note.node == by),
            first(&|note, what| matches!(what, OfGroup::Released | OfGroup::Lost) && note.node == by),
            newest(&[OfGroup::Sought]),
            newest(&[OfGroup::Owns]),
            newest(&[OfGroup::Moved, OfGroup::Reset]),
        ];
        // The two ends of work and the last commit have their places beside these.
        lines.into_iter().flatten().take(5).collect()
    }
}

/// What happened to the partition from then on.
fn of(notes: &Notes, partition: TopicPartition, since: At) -> impl Iterator<Item = (&Note, OfGroup)> {
    let about = notes.since(since).filter(move |note| note.what.is_about(partition));
    about.filter_map(|note| match &note.what {
        Noted::OfGroup { what, .. } => Some((note, *what)),
        _ => None,
    })
}
