//! Property test with members that join, leave, revoke slowly, lose responses and crash, and coordinators that fail. No
//! partition ever has two owners, and once the group settles every partition has one.

use proptest::prelude::*;

use super::*;

#[derive(Clone, Debug)]
enum Step {
    Join(usize, usize),
    /// A heartbeat. The flag says whether its response is lost.
    Beat(usize, bool),
    /// The process completes its pending revocation.
    Release(usize),
    Leave(usize),
    /// The process dies; a static member comes back under another id.
    Crash(usize),
    Subscribe(usize, usize),
    Grow,
    Failover,
    LogFails,
    Pass(u64),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let (who, what) = (0..5usize, 0..3usize);
    let step = prop_oneof![
        3 => (who.clone(), what.clone()).prop_map(|(who, what)| Step::Join(who, what)),
        12 => (who.clone(), prop::bool::weighted(0.2)).prop_map(|(who, lost)| Step::Beat(who, lost)),
        6 => who.clone().prop_map(Step::Release),
        1 => who.clone().prop_map(Step::Leave),
        1 => who.clone().prop_map(Step::Crash),
        1 => (who, what).prop_map(|(who, what)| Step::Subscribe(who, what)),
        1 => Just(Step::Grow),
        1 => Just(Step::Failover),
        1 => Just(Step::LogFails),
        2 => (1..3_000u64).prop_map(Step::Pass),
    ];
    prop::collection::vec(step, 1..120)
}

const SUBSCRIPTIONS: [&str; 3] = ["t", "u", "t u"];

/// A member's process.
#[derive(Default)]
struct Process {
    id: String,
    epoch: i32,
    subscription: usize,
    /// The partitions that the process is consuming.
    owned: SortedSet<TopicPartition>,
    /// The partitions that the coordinator last assigned.
    assigned: SortedSet<TopicPartition>,
    /// The next heartbeat must report the owned partitions.
    reports: bool,
    /// The last response was lost, so the process sends a full request, as the Java client does.
    has_lost_response: bool,
}

struct Fleet {
    driver: Driver,
    processes: [Option<Process>; 5],
    lives: u32,
}

impl Fleet {
    fn new(quirks: Quirks) -> Fleet {
        Fleet {
            driver: Driver::with(BrokerConfig::default(), quirks),
            processes: Default::default(),
            lives: 0,
        }
    }

    /// The first two members are static.
    fn request(&self, who: usize, process: &Process) -> ConsumerGroupHeartbeatRequest {
        let mut request = self.driver.join_request("x", SUBSCRIPTIONS[process.subscription]);
        request.member = MemberId::from(&*process.id);
        request.instance = (who < 2).then(|| GroupInstanceId::from(["i0", "i1"][who]));
        request.member_epoch = GroupEpoch(process.epoch);
        request.rebalance_timeout = Some(Duration::from_secs(1_000_000));
        if process.epoch > 0 {
            request.rebalance_timeout.take_if(|_| !process.has_lost_response);
            request.owned = process.reports.then(|| process.owned.iter().copied().collect());
        }
        request
    }

    fn beat(&mut self, who: usize, lost: bool) {
        let Some(mut process) = self.processes[who].take() else {
            return;
        };
        let request = self.request(who, &process);
        let response = self.driver.bench.call(Request::from(request)).filter(|_| !lost);
        let Some(response) = response else {
            // The process cannot know whether its request arrived, so it repeats everything.
            (process.reports, process.has_lost_response) = (true, true);
            self.processes[who] = Some(process);
            return;
        };
        let response = heartbeat_response(Some(response));
        match response.error {
            ErrorCode::None => {
                process.epoch = response.member_epoch.0;
                (process.reports, process.has_lost_response) = (false, false);
                if let Some(assigned) = response.assignment {
                    process.assigned = assigned.into_iter().collect();
                    self.processes[who] = Some(process);
                    self.take_over(who);
                    return;
                }
            }
            ErrorCode::UnknownMemberId | ErrorCode::FencedMemberEpoch => {
                let Process { id, subscription, .. } = process;
                process = Process {
                    id,
                    subscription,
                    ..Process::default()
                };
            }
            ErrorCode::UnreleasedInstanceId => {}
            other => panic!("{other:?} to a heartbeat"),
        }
        self.processes[who] = Some(process);
    }

    /// Starts consuming the assigned partitions, once nothing is left to revoke.
    fn take_over(&mut self, who: usize) {
        let Some(process) = &mut self.processes[who] else {
            return;
        };
        if process.owned.is_subset(&process.assigned) {
            process.reports |= process.owned != process.assigned;
            process.owned.clone_from(&process.assigned);
        }
    }

    fn step(&mut self, step: &Step) {
        match *step {
            Step::Join(who, subscription) if self.processes[who].is_none() => {
                self.lives += 1;
                let id = alloc::format!("m{who}-{}", self.lives);
                self.processes[who] = Some(Process {
                    id,
                    subscription,
                    ..Process::default()
                });
                self.beat(who, false);
            }
            Step::Beat(who, lost) => self.beat(who, lost),
            Step::Release(who) => {
                if let Some(process) = &mut self.processes[who] {
                    process.reports |= !process.owned.is_subset(&process.assigned);
                    process.owned.retain(|owned| process.assigned.contains(owned));
                }
                self.take_over(who);
            }
            Step::Leave(who) => {
                if let Some(process) = self.processes[who].take().filter(|process| process.epoch > 0) {
                    let leave = if who < 2 {
                        GroupEpoch::LEAVE_STATIC
                    } else {
                        GroupEpoch::NONE
                    };
                    let request = ConsumerGroupHeartbeatRequest {
                        member_epoch: leave,
                        ..self.request(who, &process)
                    };
                    self.driver.bench.call(Request::from(request));
                }
            }
            Step::Crash(who) => self.processes[who] = None,
            Step::Subscribe(who, subscription) => {
                if let Some(process) = &mut self.processes[who] {
                    process.subscription = subscription;
                }
            }
            Step::Grow => {
                for (_, count) in self.driver.bench.topics.0.values_mut() {
                    *count += 1;
                }
            }
            Step::Failover => self.driver.bench.failover(),
            Step::LogFails => self.driver.bench.log_fails = true,
            Step::Pass(time) => {
                for who in 0..5 {
                    self.beat(who, false);
                }
                self.driver.bench.pass_ms(time);
            }
            Step::Join(..) => {}
        }
    }

    /// A partition with two owners.
    fn overlap(&self) -> Option<TopicPartition> {
        let mut seen = SortedSet::new();
        let mut owned = self.processes.iter().flatten().flat_map(|process| &process.owned);
        owned.find(|partition| !seen.insert(**partition)).copied()
    }

    /// Lets the group settle: live processes keep running, and dead ones are removed by the session timeout.
    fn quiesce(&mut self) {
        self.driver.bench.log_fails = false;
        for _ in 0..24 {
            for who in 0..5 {
                self.beat(who, false);
                self.step(&Step::Release(who));
            }
            self.driver.bench.pass_ms(5_000);
        }
    }

    fn check_coverage(&self) {
        let mut expected = SortedSet::new();
        for process in self.processes.iter().flatten() {
            for name in topics(SUBSCRIPTIONS[process.subscription]) {
                let (id, count) = self.driver.bench.topics.0[&name];
                expected.extend((0..count).map(|index| TopicPartition::new(id, index as i32)));
            }
        }
        let owned: SortedSet<_> = self
            .processes
            .iter()
            .flatten()
            .flat_map(|process| &process.owned)
            .copied()
            .collect();
        assert_eq!(owned, expected);
        for process in self.processes.iter().flatten() {
            let names = topics(SUBSCRIPTIONS[process.subscription]);
            let ids: Vec<TopicId> = names.iter().map(|name| self.driver.bench.topics.0[name].0).collect();
            assert!(process.owned.iter().all(|partition| ids.contains(&partition.topic)));
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { max_shrink_iters: 20_000, ..ProptestConfig::default() })]

    #[test]
    fn one_owner_at_a_time(steps in steps()) {
        let mut fleet = Fleet::new(Quirks::default());
        for (at, step) in steps.iter().enumerate() {
            fleet.step(step);
            prop_assert_eq!(fleet.overlap(), None, "after step {}", at);
        }
        fleet.quiesce();
        prop_assert_eq!(fleet.overlap(), None);
        fleet.check_coverage();
    }
}

/// Checks that the property test can detect a partition with two owners.
#[test]
fn the_sweep_finds_two_owners() {
    let mut fleet = Fleet::new(Quirks {
        two_owners_one_epoch: true,
        ..Quirks::default()
    });
    fleet.step(&Step::Join(3, 0));
    fleet.step(&Step::Join(4, 0));
    assert!(fleet.overlap().is_some());
}
