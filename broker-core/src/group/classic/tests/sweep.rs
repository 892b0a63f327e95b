//! Property test with members that join, leave and lose responses, and coordinators that fail. No partition ever has
//! two owners, and once the group settles every partition has one.

use proptest::prelude::*;

use super::*;
use crate::fixtures;

#[derive(Clone, Debug)]
enum Step {
    /// A process handles its response, or sends its next request.
    Run(usize),
    /// A process stops waiting for its response, and sends the request again.
    Retry(usize),
    Start(usize),
    Leave(usize),
    Crash(usize),
    Failover,
    LogFails,
    Pass(u64),
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let who = 0..5usize;
    let step = prop_oneof![
        20 => who.clone().prop_map(Step::Run),
        2 => who.clone().prop_map(Step::Retry),
        3 => who.clone().prop_map(Step::Start),
        1 => who.clone().prop_map(Step::Leave),
        1 => who.prop_map(Step::Crash),
        1 => Just(Step::Failover),
        1 => Just(Step::LogFails),
        6 => (1..4_000u64).prop_map(Step::Pass),
    ];
    prop::collection::vec(step, 1..200)
}

/// A process's progress in the protocol, with the id of its pending request.
#[derive(Clone, Copy, Default, PartialEq, Debug)]
enum Phase {
    #[default]
    Out,
    Joining(u64),
    Syncing(u64),
    In,
}

#[derive(Default)]
struct Process {
    id: Option<MemberId>,
    generation: i32,
    phase: Phase,
    owned: Vec<i32>,
    /// The process has received an assignment under its id, so the id is in the log.
    is_stored: bool,
}

struct Fleet {
    driver: Driver,
    processes: [Option<Process>; 5],
}

impl Fleet {
    fn join(&mut self, who: usize) {
        let Some(process) = &mut self.processes[who] else {
            return;
        };
        // Eager members give up everything first.
        process.owned.clear();
        let request = JoinGroupRequest {
            session_timeout: Duration::from_secs(1_800),
            rebalance_timeout: Duration::from_secs(1_000),
            member: process.id.clone(),
            instance: (who < 2).then(|| GroupInstanceId::from(["i0", "i1"][who])),
            ..self.driver.join_request("x")
        };
        process.phase = Phase::Joining(self.driver.bench.send(Request::from(request)));
    }

    fn run(&mut self, who: usize) {
        let Some(phase) = self.processes[who].as_ref().map(|process| process.phase) else {
            return;
        };
        match phase {
            Phase::Out => self.join(who),
            Phase::Joining(id) => {
                if let Some(response) = self.driver.bench.response(id) {
                    self.joined(who, join_response(Some(response)));
                }
            }
            Phase::Syncing(id) => {
                if let Some(Response::SyncGroup(response)) = self.driver.bench.response(id) {
                    self.synced(who, &response);
                }
            }
            Phase::In => self.heartbeat(who),
        }
    }

    fn joined(&mut self, who: usize, response: JoinGroupResponse) {
        let Some(process) = &mut self.processes[who] else {
            return;
        };
        match response.error {
            ErrorCode::None => {
                process.id.clone_from(&response.member);
                process.generation = response.generation.0;
                // Assign the partitions round-robin.
                let mut assignments: Vec<(MemberId, Vec<i32>)> = response
                    .members
                    .into_iter()
                    .map(|member| (member.member, Vec::new()))
                    .collect();
                for index in 0..4 {
                    if !assignments.is_empty() {
                        let taker = index % assignments.len();
                        assignments[taker].1.push(index as i32);
                    }
                }
                let request = fixtures::sync_group(
                    group(),
                    response.generation,
                    response.member.expect("success names the member"),
                    assignments
                        .into_iter()
                        .map(|(id, owned)| (id, assignment(&owned)))
                        .collect(),
                );
                process.phase = Phase::Syncing(self.driver.bench.send(Request::SyncGroup(request)));
            }
            ErrorCode::MemberIdRequired => {
                process.id = response.member;
                process.phase = Phase::Out;
            }
            error => self.thrown_out(who, error),
        }
    }

    fn synced(&mut self, who: usize, response: &SyncGroupResponse) {
        if response.error != ErrorCode::None {
            return self.thrown_out(who, response.error);
        }
        let Some(process) = &mut self.processes[who] else {
            return;
        };
        let partitions = Assignment::decode(&response.assignment)
            .expect("it was encoded")
            .partitions;
        process.owned = partitions
            .into_iter()
            .flat_map(|(_, indexes)| indexes)
            .map(|index| index.0)
            .collect();
        process.phase = Phase::In;
        process.is_stored = true;
    }

    fn heartbeat(&mut self, who: usize) {
        let Some(process) = &mut self.processes[who] else {
            return;
        };
        let request = fixtures::heartbeat(
            group(),
            GroupEpoch(process.generation),
            process.id.clone().expect("it has joined"),
            None,
        );
        let Some(Response::Heartbeat(response)) = self.driver.bench.call(Request::Heartbeat(request)) else {
            return;
        };
        if response.error != ErrorCode::None {
            self.thrown_out(who, response.error);
        }
    }

    fn thrown_out(&mut self, who: usize, error: ErrorCode) {
        let Some(process) = &mut self.processes[who] else {
            return;
        };
        process.phase = Phase::Out;
        process.owned.clear();
        match error {
            ErrorCode::UnknownMemberId => *process = Process::default(),
            // A failover has lost the new id of a static member, which is therefore fenced. Restart its process.
            ErrorCode::FencedInstanceId if !process.is_stored => *process = Process::default(),
            ErrorCode::RebalanceInProgress | ErrorCode::IllegalGeneration | ErrorCode::NotCoordinator => {}
            other => panic!("{other:?} to a member"),
        }
    }

    fn step(&mut self, step: &Step) {
        match *step {
            Step::Run(who) => self.run(who),
            Step::Retry(who) => {
                let waits = |process: &Process| matches!(process.phase, Phase::Joining(_) | Phase::Syncing(_));
                if self.processes[who].as_ref().is_some_and(waits) {
                    self.join(who);
                }
            }
            Step::Start(who) => {
                self.processes[who].get_or_insert_default();
            }
            Step::Leave(who) => {
                if let Some(Process { id: Some(id), .. }) = self.processes[who].take() {
                    let request = fixtures::leave_group(group(), Some(id), None);
                    self.driver.bench.call(Request::LeaveGroup(request));
                }
            }
            Step::Crash(who) => self.processes[who] = None,
            Step::Failover => self.driver.bench.failover(),
            Step::LogFails => self.driver.bench.log_fails = true,
            Step::Pass(time) => self.driver.bench.pass_ms(time),
        }
    }

    fn owned(&self) -> Vec<i32> {
        let mut owned: Vec<i32> = self
            .processes
            .iter()
            .flatten()
            .flat_map(|process| process.owned.clone())
            .collect();
        owned.sort_unstable();
        owned
    }

    /// Lets the group settle: live processes keep running, and dead ones are removed by the rebalance or session
    /// timeout.
    fn quiesce(&mut self) {
        self.driver.bench.log_fails = false;
        for round in 0..200 {
            for who in 0..5 {
                self.run(who);
                if round % 40 == 0 {
                    self.step(&Step::Retry(who));
                }
            }
            self.driver.bench.pass_ms(30_000);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { max_shrink_iters: 20_000, ..ProptestConfig::default() })]

    #[test]
    fn one_owner_at_a_time(steps in steps()) {
        let mut fleet = Fleet { driver: Driver::new(), processes: Default::default() };
        for (at, step) in steps.iter().enumerate() {
            fleet.step(step);
            prop_assert!(fleet.owned().is_sorted_by(|one, other| one < other), "after step {}", at);
        }
        fleet.quiesce();
        let expected = if fleet.processes.iter().any(Option::is_some) { 0..4 } else { 0..0 };
        prop_assert_eq!(fleet.owned(), expected.collect::<Vec<_>>());
        // Generations in the log never decrease.
        let generations = fleet.driver.bench.log.iter().filter_map(|record| match record {
            GroupRecord::ClassicGroup { value, .. } => value.as_ref().map(|value| value.generation),
            _ => None,
        });
        prop_assert!(generations.is_sorted());
    }
}
