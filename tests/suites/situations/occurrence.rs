//! The condition that each situation's trial must meet, to prove that the situation occurred.

use std::collections::{BTreeMap, BTreeSet};

use broker_core::protocol::{Acks, ErrorCode, RecordBatch};
use broker_core::trace::{Branch, Event, ReplicaRole, ResetCause, StartCause};
use broker_core::types::{NodeId, TimestampType, TopicId, TopicPartition};
use sim::trial::{Outcome, Word};
use sim_events::history::{At, Effect, Entry, Environment, Observer, SendsOk, SentRecord, What};
use sim_scenario::scenario::Scenario;
use sim_world::world::{self, Setup};

/// Panics unless the situation occurred in the trial. A situation with findings needs no condition, because its
/// snapshot lists them.
pub fn assert_occurred(name: &str, scenario: &Scenario, outcome: &Outcome) {
    match condition(name) {
        Some(condition) => assert!(condition(&Recording::of(scenario, outcome)), "{name} did not occur"),
        None => assert_ne!(outcome.judgement.word, Word::Pass, "{name} needs a condition"),
    }
}

fn condition(name: &str) -> Option<fn(&Recording) -> bool> {
    Some(match name {
        "01-freeze-two-of-three" => |trial| trial.has_entry(|what| matches!(what, What::SendUnknown(_))),
        "03-min-isr-above-rf" => |trial| {
            trial.has_event(|event| {
                matches!(event, Event::ProduceAnswered(response)
                    if response.acks == Acks::All && response.error.is_ok() && response.isr_at_append == 1)
            })
        },
        "06-online-migration-848" => {
            |trial| trial.has_event(|event| matches!(event, Event::Branch(Branch::GroupUpgraded)))
        }
        "14-keyless-slow-broker" => |trial| {
            let acked = trial.acked_by_partition(15.0, 55.0);
            acked[&0] * 2 < acked[&1].min(acked[&2])
        },
        "20-retention-deletes-unread" => |trial| {
            trial.has_event(|event| matches!(event, Event::LogStartRaised(raised) if raised.cause == StartCause::Age))
                && trial.has_event(
                    |event| matches!(event, Event::PositionReset(reset) if reset.cause == ResetCause::OutOfRange),
                )
        },
        "21-transactions" => |trial| {
            trial.all_batches(RecordBatch::is_transactional)
                && trial.has_event(|event| matches!(event, Event::FetchServed(served) if served.stable.is_some()))
        },
        "22-compaction" => a_late_reader_got_the_last_values_only,
        "23-compression" => |trial| {
            let is_large = |record: &SentRecord| record.value.as_ref().is_some_and(|value| value.len() > 16_000);
            let acked: BTreeSet<_> = trial.acks().flat_map(|(_, ok)| &ok.uids).collect();
            trial.sent().count() > 100
                && trial
                    .sent()
                    .all(|record| is_large(record) && acked.contains(&record.uid))
        },
        "25-rack" => |trial| trial.has_event(|event| matches!(event, Event::RackRegistered(_))),
        "26-partitioners-differ" => |trial| {
            let keys: BTreeMap<_, _> = trial.sent().map(|record| (record.uid, &record.key)).collect();
            let mut first_partition = BTreeMap::new();
            trial.acks().any(|(_, ok)| {
                let mut keys = ok.uids.iter().filter_map(|uid| keys.get(uid));
                keys.any(|key| *first_partition.entry(*key).or_insert(ok.partition) != ok.partition)
            })
        },
        "27-producer-id-expires" => a_forgotten_producer_continued,
        "28-timestamps" => |trial| trial.all_batches(|batch| batch.timestamp_type() == TimestampType::LogAppendTime),
        "29-leader-rebalance" => the_preferred_leader_came_back,
        "30-headers" => |trial| {
            trial.all_batches(|batch| {
                batch
                    .records()
                    .all(|record| record.is_ok_and(|record| record.headers.len() == 2))
            })
        },
        "31-controlled-shutdown" | "graceful-acks1" => a_leader_moved_before_its_broker_ended,
        "32-clock" => |trial| {
            trial.has_entry(|what| matches!(what, What::Environment(Environment::FaultBegan(_, Effect::WrongClock))))
        },
        "33-disk-full" => |trial| {
            trial.has_entry(|what| {
                matches!(
                    what,
                    What::Environment(Environment::Halted | Environment::DiskFailed { .. })
                )
            })
        },
        "34-delete-topic" => |trial| {
            let topics: BTreeSet<TopicId> = trial.acks().map(|(_, ok)| ok.partition.topic).collect();
            topics.len() == 2 && trial.has_event(|event| matches!(event, Event::TopicDeleted(_)))
        },
        "43-idle-partition-delays-busy-one" => |trial| trial.acked_by_partition(0.0, 60.0).len() == 1,
        "45-consumers-group-id" => {
            |trial| trial.has_entry(|what| matches!(what, What::ConsumerOpened(config) if config.group_id.is_some()))
        }
        "54-one-busy-among-idle" => |trial| {
            let acked = trial.acked_by_partition(0.0, 60.0);
            acked.values().filter(|count| **count > 1_000).count() == 1
        },
        "burst" => |trial| {
            let by_the_end = trial.entries.iter().filter(|entry| entry.at.time.seconds() < 20.0);
            let processed = by_the_end.filter(|entry| matches!(entry.what, What::ProcessEnded(_)));
            trial.sent().count() > 2 * processed.count()
        },
        "idle-members" => {
            |trial| trial.has_event(|event| matches!(event, Event::GroupChanged(group) if group.members == 5))
        }
        "late-latest" => |trial| {
            trial.has_event(|event| {
                matches!(event, Event::PositionReset(reset) if reset.cause == ResetCause::NoPosition && reset.to.0 > 0)
            })
        },
        "min-isr" => |trial| {
            trial.has_event(|event| matches!(event, Event::ProduceAnswered(response) if response.error == ErrorCode::NotEnoughReplicas))
        },
        _ => return None,
    })
}

fn a_late_reader_got_the_last_values_only(trial: &Recording) -> bool {
    let polls = trial.entries.iter().filter_map(|entry| match &entry.what {
        What::Polled(records) => Some(records),
        _ => None,
    });
    let read: BTreeSet<_> = polls.flatten().filter_map(|record| record.uid).collect();
    // The recording may end before the consumer has read the newest records.
    let last: BTreeMap<_, _> = trial.sent().map(|record| (&record.key, record)).collect();
    let newest_read = read.last().copied();
    let mut due = last
        .values()
        .filter(|record| record.value.is_some() && Some(record.uid) <= newest_read);
    !read.is_empty() && read.len() * 2 < trial.sent().count() && due.all(|record| read.contains(&record.uid))
}

fn a_forgotten_producer_continued(trial: &Recording) -> bool {
    let forgotten = trial.events.iter().find_map(|(at, event)| match event {
        Event::BecameLeader(leader) if trial.is_of_orders(leader.partition) => {
            (leader.epoch_start_offset.0 > 0 && leader.log.producers.is_empty()).then_some(at.step)
        }
        _ => None,
    });
    let next = trial
        .batches()
        .find(|(at, _)| forgotten.is_some_and(|step| at.step > step));
    next.is_some_and(|(_, batch)| batch.base_sequence().0 > 0)
}

fn the_preferred_leader_came_back(trial: &Recording) -> bool {
    let mut moved = BTreeSet::new();
    trial.events.iter().any(|(_, event)| match event {
        Event::PartitionChanged(change) if trial.is_of_orders(change.partition) => {
            let is_preferred = change.leader == change.replicas.first().copied();
            if !is_preferred {
                moved.insert(change.partition);
            }
            // Ignore low epochs: a restarted broker replays old changes, and the first leader (epoch 0) would look like
            // a return to the preferred leader.
            is_preferred && change.leader_epoch.0 > 1 && moved.contains(&change.partition)
        }
        _ => false,
    })
}

fn a_leader_moved_before_its_broker_ended(trial: &Recording) -> bool {
    let mut entries = trial.entries.iter();
    let ended = entries.find(|entry| matches!(entry.what, What::Environment(Environment::Ended)));
    trial.events.iter().any(|(at, event)| {
        matches!(event, Event::PartitionChanged(change)
            if trial.is_of_orders(change.partition) && change.leader_epoch.0 > 0 && change.leader.is_some())
            && ended.is_some_and(|ended| at.step < ended.at.step)
    })
}

/// Every event and history entry of a trial, up to the end of its last send.
#[derive(Default)]
struct Recording {
    events: Vec<(At, Event)>,
    entries: Vec<Entry>,
    orders: BTreeSet<TopicId>,
    /// The second at which the load ends and faults are healed. After that, probes write to every partition.
    duration: f64,
}

impl Observer for Recording {
    fn event(&mut self, at: At, _node: NodeId, event: &Event) {
        if let Event::TopicCreated(created) = event
            && &*created.name.0 == "orders"
        {
            self.orders.insert(created.topic);
        }
        self.events.push((at, event.clone()));
    }

    fn entry(&mut self, entry: &Entry) {
        self.entries.push(entry.clone());
    }
}

impl Recording {
    fn of(scenario: &Scenario, outcome: &Outcome) -> Recording {
        let setup = Setup {
            scenario: &scenario.case(outcome.seed),
            plan: &outcome.plan,
            seed: outcome.seed,
            trace: false,
            gauge: None,
        };
        let recording = Recording {
            duration: scenario.duration.as_secs_f64(),
            ..Recording::default()
        };
        world::run(setup, &[], recording).1
    }

    fn is_of_orders(&self, partition: TopicPartition) -> bool {
        self.orders.contains(&partition.topic)
    }

    fn has_event(&self, is_it: impl Fn(&Event) -> bool) -> bool {
        self.events.iter().any(|(_, event)| is_it(event))
    }

    fn has_entry(&self, is_it: impl Fn(&What) -> bool) -> bool {
        self.entries.iter().any(|entry| is_it(&entry.what))
    }

    fn sent(&self) -> impl Iterator<Item = &SentRecord> {
        self.entries.iter().filter_map(|entry| match &entry.what {
            What::SendInvoked(record) if !record.is_probe => Some(record),
            _ => None,
        })
    }

    fn acks(&self) -> impl Iterator<Item = (At, &SendsOk)> {
        self.entries.iter().filter_map(|entry| match &entry.what {
            What::SendsOk(ok) => Some((entry.at, ok)),
            _ => None,
        })
    }

    /// The number of records acknowledged between the seconds `from` and `until`, by partition index.
    fn acked_by_partition(&self, from: f64, until: f64) -> BTreeMap<i32, usize> {
        let mut counts = BTreeMap::new();
        for (_, ok) in self.acks().filter(|(at, _)| (from..until).contains(&at.time.seconds())) {
            *counts.entry(ok.partition.partition.0).or_default() += ok.uids.len();
        }
        counts
    }

    /// The batches that leaders appended to `orders` before the faults were healed.
    fn batches(&self) -> impl Iterator<Item = (At, &RecordBatch)> {
        let before_heal = self
            .events
            .iter()
            .take_while(|(at, _)| at.time.seconds() < self.duration);
        before_heal.filter_map(|(at, event)| match event {
            Event::Appended(append) if append.role == ReplicaRole::Leader && self.is_of_orders(append.partition) => {
                Some((*at, &append.batch))
            }
            _ => None,
        })
    }

    fn all_batches(&self, holds: impl Fn(&RecordBatch) -> bool) -> bool {
        self.batches().next().is_some() && self.batches().all(|(_, batch)| holds(batch))
    }
}
