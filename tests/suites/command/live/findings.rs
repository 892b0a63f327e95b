//! Tests of the findings about a misbehaving consumer.

use broker_core::protocol::consumer_protocol::{Assignment, Subscription};
use broker_core::types::{GroupEpoch, PartitionIndex};
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{HeartbeatRequest, JoinGroupRequest, SyncGroupRequest};

use super::client::{Client, batch, text};
use super::{CLUSTER, Server, eventually};
use crate::Test;
use crate::test_dir::TestDir;

pub const TESTS: &[(&str, Test)] = tests![
    a_member_may_commit_what_it_received_and_no_more,
    a_member_must_not_commit_for_another,
    a_leader_must_not_assign_a_partition_twice,
    a_jump_ahead_is_only_suspected,
];

const GROUP: &str = "billing";
const REBALANCE_IN_PROGRESS: i16 = 27;

/// A stable group of two members in generation 2, on a topic with three records.
struct Pair {
    server: Server,
    members: [(Client, String); 2],
}

fn join(member: &str) -> JoinGroupRequest {
    let subscription = Subscription {
        topics: vec!["orders".into()],
        user_data: None,
        owned: Vec::new(),
        generation: GroupEpoch::NONE,
    };
    let protocol = JoinGroupRequestProtocol::default()
        .with_name(text("range"))
        .with_metadata(subscription.encode());
    let request = JoinGroupRequest::default()
        .with_group_id(text(GROUP))
        .with_member_id(text(member));
    let request = request
        .with_session_timeout_ms(60_000)
        .with_rebalance_timeout_ms(60_000);
    request
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol])
}

fn sync(client: &mut Client, member: &str, generation: i32, owners: &[&str]) {
    let partitions = vec![("orders".into(), vec![PartitionIndex(0)])];
    let assignment = SyncGroupRequestAssignment::default().with_assignment(Assignment { partitions }.encode());
    let assignments = owners
        .iter()
        .map(|owner| assignment.clone().with_member_id(text(owner)));
    let request = SyncGroupRequest::default()
        .with_group_id(text(GROUP))
        .with_member_id(text(member));
    let request = request
        .with_generation_id(generation)
        .with_assignments(assignments.collect());
    assert_eq!(client.call(3, &request).error_code, 0);
}

impl Pair {
    /// Forms the group, and assigns the partition to the members whose indexes are in `owners`.
    fn new(dir: &TestDir, owners: &[usize]) -> Pair {
        let server = Server::start(dir, Some(CLUSTER));
        let mut leader = Client::connect(&server.brokers[server.leader("orders")]);
        for value in ["a", "b", "c"] {
            leader.produce("orders", -1, &batch(&[value])).unwrap();
        }
        let (mut first, mut second) = (leader.coordinator(GROUP), leader.coordinator(GROUP));
        let one = first.call(3, &join("")).member_id.to_string();
        sync(&mut first, &one, 1, &[]);
        second.send(3, &join(""));
        let heartbeat = HeartbeatRequest::default()
            .with_group_id(text(GROUP))
            .with_member_id(text(&one))
            .with_generation_id(1);
        eventually("the group rebalances", || {
            (first.call(3, &heartbeat).error_code == REBALANCE_IN_PROGRESS).then_some(())
        });
        assert_eq!(first.call(3, &join(&one)).generation_id, 2);
        let ids = [
            one,
            second.receive::<JoinGroupRequest>(3).unwrap().member_id.to_string(),
        ];
        sync(
            &mut first,
            &ids[0],
            2,
            &owners.iter().map(|owner| ids[*owner].as_str()).collect::<Vec<_>>(),
        );
        sync(&mut second, &ids[1], 2, &[]);
        assert_eq!(leader.fetch("orders", 0).len(), 3);
        let [one, two] = ids;
        Pair {
            server,
            members: [(first, one), (second, two)],
        }
    }

    fn commit(mut self, member: usize, offset: i64) -> Pair {
        let (client, id) = &mut self.members[member];
        assert_eq!(
            client.commit(GROUP, Some((id, 2)), "orders", offset),
            0,
            "Kafka accepts it"
        );
        self
    }

    #[track_caller]
    fn violates(self, check: &str) {
        let line = &self.server.stop().ended(1).json()[0];
        assert!(line["signature"].as_str().unwrap().starts_with(check), "{line}");
        assert!(
            line["evidence"].as_str().unwrap().contains(&format!("--allow {check}")),
            "{line}"
        );
    }
}

fn a_member_may_commit_what_it_received_and_no_more(dir: &TestDir) {
    Pair::new(dir, &[0]).commit(0, 3).server.stop().ended(0);
    Pair::new(dir, &[0]).commit(0, 4).violates("undelivered-commit");
    let output = dir
        .real("replay out/cluster/0 --allow undelivered-commit --json")
        .ended(0);
    assert_eq!(output.prints("now judged differently").json()[0]["verdict"], "allowed");
}

fn a_member_must_not_commit_for_another(dir: &TestDir) {
    Pair::new(dir, &[0]).commit(1, 2).violates("stale-owner-commit");
}

fn a_leader_must_not_assign_a_partition_twice(dir: &TestDir) {
    Pair::new(dir, &[0, 1]).violates("overlapping-owners");
}

fn a_jump_ahead_is_only_suspected(dir: &TestDir) {
    let server = Server::start(dir, Some(CLUSTER));
    let mut leader = Client::connect(&server.brokers[server.leader("orders")]);
    assert!(leader.fetch("orders", 0).is_empty());
    leader.produce("orders", -1, &batch(&["a", "b", "c"])).unwrap();
    assert_eq!(leader.fetch("orders", 2), ["c"]);
    let output = server.stop().ended(0);
    output.prints_err("poll-skip");
    output.prints_err("2 records");
    output.prints_err("suspected");
}
