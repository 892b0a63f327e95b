//! Metrics of consumer groups: their work and rebalances, and their lag and partition owners from the model.
//!
//! An offset commit lowers a group's lag once the commit is replicated. Only the triggers of faults count a commit
//! earlier, as soon as it is appended. Once a group has committed everything that it has processed, its lag equals the
//! count `remaining`.

use broker_core::sorted::{IndexedMap, SortedMap, SortedSet};
use broker_core::trace::{self, Event};
use broker_core::types::{GroupEpoch, GroupId, MemberId};
use reports::record::{GroupSeries, GroupTotals, OwnerBand};
use sim_check::view::{GroupHistory, OwnershipPeriod, Reader, View};
use sim_events::history::{ProcessEnded, ProcessOutcome, SimTime};
use sim_scenario::scenario::measures::Quantity;

use super::deliveries::{Distinct, Useful, subtract};
use super::names::Names;
use super::readers::{Position, Readers};
use super::steps::Steps;

/// The maximum number of rebalances plotted per group.
const MAX_REBALANCES: usize = 2_000;

/// The metrics of every consumer group that emitted an event.
#[derive(Default)]
pub(super) struct Groups(IndexedMap<GroupId, Gathered>);

#[derive(Default)]
struct Gathered {
    processed: Steps,
    retried: Steps,
    given_up: Steps,
    /// The distinct records processed. `None` if the members do not report their work.
    useful: Option<Useful>,
    totals: GroupTotals,
    epoch: Option<GroupEpoch>,
    rebalances: Vec<SimTime>,
    rebalance_count: Steps,
    /// The members, each with whether it has any partitions assigned.
    members: SortedMap<MemberId, bool>,
}

impl Groups {
    pub fn event(&mut self, time: SimTime, event: &Event) {
        match event {
            Event::GroupChanged(trace::GroupChanged { group, epoch, .. }) => {
                let group = self.0.entry(group.clone()).or_default();
                if group.epoch.replace(*epoch) != Some(*epoch) {
                    group.totals.rebalances += 1;
                    group.rebalance_count.count(time, 1);
                    if group.rebalances.len() < MAX_REBALANCES {
                        group.rebalances.push(time);
                    }
                }
            }
            Event::MemberChanged(event) => {
                let group = self.0.entry(event.group.clone()).or_default();
                group.members.insert(event.member.clone(), !event.assigned.is_empty());
            }
            Event::MemberRemoved(trace::MemberRemoved { group, member, .. }) => {
                self.0.entry(group.clone()).or_default().members.remove(member);
            }
            _ => {}
        }
    }

    /// Counts the end of an attempt to process a record.
    pub fn ended(&mut self, model: View<'_>, time: SimTime, ended: &ProcessEnded) {
        let Some(id) = &ended.processing.group else { return };
        let group = self.0.entry(id.clone()).or_default();
        count_useful(group.useful.get_or_insert_default(), model, time, id, ended);
        let (counts, total) = match ended.outcome {
            ProcessOutcome::WillRetry => return,
            ProcessOutcome::Processed => (&mut group.processed, &mut group.totals.processed),
            ProcessOutcome::Retried(_) => (&mut group.retried, &mut group.totals.retried),
            ProcessOutcome::DeadLettered(_) => (&mut group.given_up, &mut group.totals.dead_lettered),
            ProcessOutcome::Skipped => (&mut group.given_up, &mut group.totals.skipped),
        };
        counts.count(time, 1);
        *total += 1;
    }

    /// Returns the series of all groups. For programs that do not report their work, the records that they `received`
    /// are used instead.
    pub fn finish<'a>(
        mut self,
        model: View<'_>,
        mut histories: SortedMap<GroupId, GroupHistory>,
        readers: &mut Readers<'_>,
        received: impl Fn(usize) -> Option<&'a Distinct>,
    ) -> Vec<GroupSeries> {
        for id in histories.keys() {
            self.0.entry(id.clone()).or_default();
        }
        let mut all = Vec::new();
        for (id, group) in self.0 {
            let name = id.to_string();
            let history = histories.remove(&id).unwrap_or_default();
            let positions = Vec::from_iter(history.positions.iter().map(Position::new));
            if let Some(mut useful) = group.useful {
                subtract(&mut useful.totals, history.undone.iter().copied());
                let finished = Steps::sum(useful.totals.values().chain([&group.retried, &group.given_up]));
                readers.add_work(
                    &name,
                    &positions,
                    useful.kept(model),
                    Some(finished),
                    history.reads_committed,
                );
            } else {
                let programs = programs(&history, readers.names);
                let received = Vec::from_iter(programs.into_iter().filter_map(&received));
                readers.add_deliveries(model, &name, &positions, &received, history.reads_committed);
            }
            let reader = if history.reads_committed {
                Reader::Group
            } else {
                Reader::ReadUncommitted
            };
            all.push(GroupSeries {
                group: name.clone(),
                lag: readers.add_lag(&name, &positions, reader),
                owners: owner_bands(history.tenures, readers.names),
                totals: group.totals,
                processed: readers.buckets.rates(&group.processed),
                retried: readers.buckets.rates(&group.retried),
                dead_lettered: readers.buckets.rates(&group.given_up),
                rebalances: group.rebalances.iter().map(|time| time.seconds()).collect(),
                owners_from: 0.0,
                idle: group.members.values().filter(|owns| !**owns).count() as u64,
            });
            readers.exact.add(Quantity::Processed, &name, group.processed);
            readers.exact.add(Quantity::Retried, &name, group.retried);
            readers.exact.add(Quantity::DeadLettered, &name, group.given_up);
            readers.exact.add(Quantity::Rebalances, &name, group.rebalance_count);
        }
        all
    }
}

/// Counts a record that a consumer group or a share group has just processed for the first time.
pub(super) fn count_useful(useful: &mut Useful, model: View<'_>, now: SimTime, group: &GroupId, ended: &ProcessEnded) {
    let record = &ended.processing;
    if ended.outcome == ProcessOutcome::Processed && !record.uid.is_some_and(|uid| model.has_processed(group, uid)) {
        match record.uid.and_then(|uid| model.original(group, uid)) {
            Some((original, location)) => useful.add(model, now, Some(original), location),
            None => useful.add(model, now, record.uid, (record.partition, record.offset)),
        }
    }
}

/// The indexes of the programs that were members of a group.
pub(super) fn programs(group: &GroupHistory, names: &Names) -> SortedSet<usize> {
    let members = group.members.iter();
    members.filter_map(|node| names.clients.get(node)).copied().collect()
}

fn owner_bands(mut tenures: Vec<OwnershipPeriod>, names: &Names) -> Vec<OwnerBand> {
    tenures.sort_by_cached_key(|tenure| (tenure.from, names.partition(tenure.partition), tenure.node));
    let bands = tenures.iter().map(|tenure| OwnerBand {
        partition: names.partition(tenure.partition).to_string(),
        owner: names.instance(tenure.node),
        from: tenure.from.seconds(),
        to: tenure.to.seconds(),
    });
    bands.collect()
}
