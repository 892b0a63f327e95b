//! The sticky assignment when members subscribe to different topics.
//!
//! Members keep the partitions that they own and still subscribe to. Each remaining partition goes to its least loaded
//! subscriber. Then partitions move, one at a time, to members that have at least two fewer than their owner, until no
//! such move is possible. If the moves did not improve the balance, they are undone.

use alloc::vec::Vec;

use super::{Assignments, AssignorMember, Claims, NamedPartition, partitions};
use crate::sorted::{SortedMap, SortedSet, sort_by_key};
use crate::types::{MemberId, TopicName};

pub(super) fn assign(members: &[AssignorMember], topics: &SortedMap<&TopicName, u32>, claims: &Claims) -> Assignments {
    Balance::new(members, topics, claims).run()
}

/// A partition and its tentative owner. Members and topics are given as indexes.
struct Slot {
    name: NamedPartition,
    topic: usize,
    owner: Option<usize>,
    /// The partition's owner in an earlier generation, if that member is still a subscriber.
    earlier: Option<usize>,
}

struct Balance {
    /// Sorted by id, so that breaking ties by index is the same as by id.
    members: Vec<MemberId>,
    /// The topics of each member.
    topics_of: Vec<Vec<usize>>,
    /// The subscribers of each topic, in member order.
    subscribers: Vec<Vec<usize>>,
    /// The partitions, starting with those that have the fewest possible owners.
    slots: Vec<Slot>,
    /// How many partitions each member has.
    counts: Vec<usize>,
    /// The maximum number of partitions that each member could have.
    max_counts: Vec<usize>,
    /// For each member, whether its assignment can change at all.
    takes_part: Vec<bool>,
    movements: Movements,
}

impl Balance {
    fn new(members: &[AssignorMember], topics: &SortedMap<&TopicName, u32>, claims: &Claims) -> Balance {
        let mut sorted: Vec<_> = members.iter().collect();
        sort_by_key(&mut sorted, |member| &member.id);
        let subscribers_of = |topic: &TopicName| {
            let all = sorted.iter().enumerate();
            all.filter(|(_, member)| member.topics.contains(topic))
                .map(|(at, _)| at)
                .collect::<Vec<usize>>()
        };
        let mut ordered: Vec<_> = topics
            .iter()
            .map(|(&topic, &count)| (subscribers_of(topic), topic, count))
            .collect();
        sort_by_key(&mut ordered, |(subscribers, topic, _)| (subscribers.len(), *topic));

        let index_of = |id: &MemberId| sorted.binary_search_by_key(&id, |member| &member.id).ok();
        let mut owner_of = SortedMap::new();
        for (member, owned) in &claims.owned {
            owner_of.extend(owned.iter().map(|partition| (partition, index_of(member))));
        }
        let mut balance = Balance {
            members: sorted.iter().map(|member| member.id.clone()).collect(),
            topics_of: sorted.iter().map(|_| Vec::new()).collect(),
            subscribers: Vec::new(),
            slots: Vec::new(),
            counts: sorted.iter().map(|_| 0).collect(),
            max_counts: sorted.iter().map(|_| 0).collect(),
            takes_part: sorted.iter().map(|_| true).collect(),
            movements: Movements::default(),
        };
        for (at, (subscribers, topic, count)) in ordered.into_iter().enumerate() {
            for &member in &subscribers {
                balance.topics_of[member].push(at);
                balance.max_counts[member] += count as usize;
            }
            for name in partitions(topic, count) {
                let earlier = claims.earlier.get(&name).and_then(|(_, member)| index_of(member));
                balance.slots.push(Slot {
                    owner: owner_of.get(&name).copied().flatten(),
                    earlier: earlier.filter(|member| subscribers.contains(member)),
                    topic: at,
                    name,
                });
            }
            balance.subscribers.push(subscribers);
        }
        balance
    }

    fn run(mut self) -> Assignments {
        // An owner that does not subscribe any more loses the partition.
        let mut revoked = false;
        for slot in &mut self.slots {
            if slot
                .owner
                .is_some_and(|owner| !self.subscribers[slot.topic].contains(&owner))
            {
                slot.owner = None;
                revoked = true;
            }
            if let Some(owner) = slot.owner {
                self.counts[owner] += 1;
            }
        }
        let from_nothing = self.counts.iter().all(|&count| count == 0);
        let mut unassigned = Vec::new();
        for at in 0..self.slots.len() {
            if self.slots[at].owner.is_none() {
                unassigned.push(at);
                let min = self.min_loaded(self.slots[at].topic);
                self.slots[at].owner = Some(min);
                self.counts[min] += 1;
            }
        }
        self.takes_part = (0..self.members.len()).map(|member| self.can_change(member)).collect();

        let movable = |balance: &Balance, at: usize| balance.subscribers[balance.slots[at].topic].len() >= 2;
        let new: Vec<usize> = unassigned.into_iter().filter(|&at| movable(&self, at)).collect();
        let all: Vec<usize> = (0..self.slots.len()).filter(|&at| movable(&self, at)).collect();
        let before: Vec<Option<usize>> = self.slots.iter().map(|slot| slot.owner).collect();
        let score_before = self.score();
        if !revoked {
            // New partitions belong to nobody yet, so moving them costs nothing.
            self.reassign(&new);
        }
        let moved = self.reassign(&all);
        if moved && !from_nothing && self.score() >= score_before {
            for (slot, owner) in self.slots.iter_mut().zip(before) {
                slot.owner = owner;
            }
        }

        let mut assignments: Assignments = self.members.iter().map(|member| (member.clone(), Vec::new())).collect();
        for slot in self.slots {
            let owner = slot.owner.expect("a subscribed topic has a subscriber");
            assignments
                .get_mut(&self.members[owner])
                .expect("every member has an entry")
                .push(slot.name);
        }
        assignments
    }

    /// The subscriber with the fewest partitions. Ties go to the lowest id.
    fn min_loaded(&self, topic: usize) -> usize {
        let taking_part = self.subscribers[topic]
            .iter()
            .filter(|&&member| self.takes_part[member]);
        *taking_part
            .min_by_key(|&&member| (self.counts[member], member))
            .expect("a subscribed topic has a subscriber")
    }

    /// Whether this member could get another partition, or has one that another member could take.
    fn can_change(&self, member: usize) -> bool {
        let is_owned = |slot: &&Slot| slot.owner == Some(member);
        self.counts[member] < self.max_counts[member]
            || self
                .slots
                .iter()
                .filter(is_owned)
                .any(|slot| self.subscribers[slot.topic].len() >= 2)
    }

    /// The sum of the differences in partition count over all pairs of members. 0 is perfectly balanced.
    fn score(&self) -> usize {
        let counts: Vec<usize> = self.taking_part().map(|member| self.counts[member]).collect();
        let pairs = counts
            .iter()
            .enumerate()
            .flat_map(|(at, one)| counts[at + 1..].iter().map(move |other| (one, other)));
        pairs.map(|(one, other)| one.abs_diff(*other)).sum()
    }

    fn taking_part(&self) -> impl Iterator<Item = usize> {
        (0..self.members.len()).filter(|&member| self.takes_part[member])
    }

    /// Whether no member could take a partition from a member that has more.
    fn is_balanced(&self) -> bool {
        let counts = || self.taking_part().map(|member| self.counts[member]);
        if counts().max() <= counts().min().map(|min| min + 1) {
            return true;
        }
        let mut largest_owner = alloc::vec![0; self.subscribers.len()];
        for slot in &self.slots {
            let held = slot.owner.map_or(0, |owner| self.counts[owner]);
            largest_owner[slot.topic] = held.max(largest_owner[slot.topic]);
        }
        self.taking_part().all(|member| {
            let count = self.counts[member];
            count == self.max_counts[member]
                || self.topics_of[member]
                    .iter()
                    .all(|&topic| largest_owner[topic] <= count)
        })
    }

    /// Moves `partitions` to less loaded members for as long as possible, and returns whether any moved. This
    /// terminates because each move reduces the sum of the squared counts.
    fn reassign(&mut self, partitions: &[usize]) -> bool {
        let mut moved = false;
        loop {
            let mut again = false;
            for &at in partitions {
                if self.is_balanced() {
                    break;
                }
                let slot = &self.slots[at];
                let owner = slot.owner.expect("everything is assigned by now");
                let smaller = |member: usize| self.counts[owner] > self.counts[member] + 1;
                let earlier = slot.earlier.filter(|&member| smaller(member));
                let min = self.min_loaded(slot.topic);
                if let Some(taker) = earlier.or(Some(min).filter(|&member| smaller(member))) {
                    self.give(at, owner, taker);
                    again = true;
                }
            }
            moved |= again;
            if !again {
                return moved;
            }
        }
    }

    fn give(&mut self, at: usize, owner: usize, taker: usize) {
        let at = self
            .movements
            .instead_of(at, self.slots[at].topic, owner, taker, &self.slots);
        self.movements.add(at, self.slots[at].topic, owner, taker);
        self.slots[at].owner = Some(taker);
        self.counts[owner] -= 1;
        self.counts[taker] += 1;
    }
}

/// The moves so far, kept so that two members do not swap partitions of one topic. Instead of moving a second partition
/// the opposite way, the first move is undone.
#[derive(Default)]
struct Movements {
    of: SortedMap<usize, (usize, usize)>,
    /// The moved partitions, keyed by topic, original owner and new owner.
    along: SortedMap<(usize, usize, usize), SortedSet<usize>>,
}

impl Movements {
    /// The partition to move from `owner` to `taker` in place of `at`.
    fn instead_of(&self, at: usize, topic: usize, owner: usize, taker: usize, slots: &[Slot]) -> usize {
        let giver = self.of.get(&at).map_or(owner, |&(giver, _)| giver);
        let moved = self.along.get(&(topic, taker, giver));
        let moved = moved.and_then(|moved| moved.iter().find(|&&other| slots[other].owner == Some(owner)));
        moved.copied().unwrap_or(at)
    }

    fn add(&mut self, at: usize, topic: usize, owner: usize, taker: usize) {
        let mut giver = owner;
        if let Some((first, last)) = self.of.remove(&at) {
            if let Some(moved) = self.along.get_mut(&(topic, first, last)) {
                moved.remove(&at);
            }
            giver = first;
        }
        if giver != taker {
            self.of.insert(at, (giver, taker));
            self.along.entry((topic, giver, taker)).or_default().insert(at);
        }
    }
}
