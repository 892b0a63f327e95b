//! Property test: under any interleaving of commits and failovers, the committed offset behaves as a register.

use proptest::prelude::*;

use super::*;

#[derive(Clone, Debug)]
enum Action {
    Commit,
    Fetch,
    Kill(u32),
    Start(u32),
    Isolate(u32),
    Deafen(u32),
    Heal,
    Pass(u64),
}

fn action() -> impl Strategy<Value = Action> {
    prop_oneof![
        6 => Just(Action::Commit),
        4 => Just(Action::Fetch),
        2 => (1..=3u32).prop_map(Action::Kill),
        3 => (1..=3u32).prop_map(Action::Start),
        1 => (1..=3u32).prop_map(Action::Isolate),
        1 => (1..=3u32).prop_map(Action::Deafen),
        2 => Just(Action::Heal),
        3 => (1..12_000u64).prop_map(Action::Pass),
    ]
}

/// A sequential client, with the committed offsets that it may legally read.
struct Register {
    cluster: Cluster,
    partition: TopicPartition,
    next: i64,
    /// Nodes that only the client can reach, so one may have been deposed without knowing. As in Kafka, such a node may
    /// return stale offsets, but a commit that it acknowledges must not be lost.
    deaf: SortedSet<u32>,
    /// The last confirmed offset, plus later commits whose outcome is unknown.
    possible: SortedSet<Option<i64>>,
}

impl Register {
    /// The coordinator according to any running node.
    fn coordinator(&mut self) -> Option<u32> {
        let through = BROKERS.into_iter().find(|id| self.is_up(*id))?;
        let request = FindCoordinatorRequest::of_group(GroupId::from("workers"));
        let id = self.cluster.send(through, request);
        match self.cluster.wait(id, SECOND)? {
            Response::FindCoordinator(body) => body.coordinator.map(|(node, _)| node.0),
            other => panic!("{other:?}"),
        }
    }

    fn is_up(&self, id: u32) -> bool {
        self.cluster.nodes[&id].machine.is_some() && !self.cluster.cut.contains(&(CLIENT.0, id))
    }

    fn commit(&mut self) {
        let value = self.next;
        self.next += 1;
        let Some(to) = self.coordinator().filter(|to| self.is_up(*to)) else {
            return;
        };
        let id = self.cluster.send(to, commit_of("workers", self.partition, value));
        match self.cluster.wait(id, 10 * SECOND) {
            Some(Response::OffsetCommit(body)) if body.partitions[0].1.is_ok() => {
                self.possible = [Some(value)].into();
            }
            _ => {
                self.possible.insert(Some(value));
            }
        }
    }

    fn fetch(&mut self) -> Result<bool, TestCaseError> {
        let Some(from) = self
            .coordinator()
            .filter(|from| self.is_up(*from) && !self.deaf.contains(from))
        else {
            return Ok(false);
        };
        let id = self.cluster.send(from, fetch_of("workers", self.partition));
        let Some(Response::OffsetFetch(body)) = self.cluster.wait(id, 10 * SECOND) else {
            return Ok(false);
        };
        let Ok(found) = position_in(&body.partitions, body.error) else {
            return Ok(false);
        };
        prop_assert!(
            self.possible.contains(&found),
            "{found:?} is none of {:?}",
            self.possible
        );
        self.possible = [found].into();
        Ok(true)
    }

    fn deafen(&mut self, id: u32) {
        let others = BROKERS.into_iter().filter(|other| *other != id);
        self.cluster.cut.extend(others.map(|other| (other, id)));
        self.deaf.insert(id);
    }

    fn isolate(&mut self, id: u32) {
        self.cluster.isolate(id);
        self.deaf.insert(id);
    }

    /// Reconnects all nodes. As in Kafka, an isolated coordinator serves stale data until it learns of its successor,
    /// which takes time and needs a running majority.
    fn heal(&mut self) {
        self.cluster.cut.clear();
        self.cluster.pass(5 * SECOND);
        if BROKERS.into_iter().filter(|id| self.is_up(*id)).count() >= 2 {
            self.deaf.clear();
        }
    }

    fn revive(&mut self) {
        // Two rounds, because a broker that is running now may be about to give up registering and exit.
        for _ in 0..2 {
            for id in BROKERS {
                if self.cluster.nodes[&id].machine.is_none() {
                    self.cluster.start(id);
                }
            }
            self.heal();
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_position_is_a_register(seed in any::<u64>(), actions in proptest::collection::vec(action(), 1..40)) {
        let config = BrokerConfig {
            offsets_topic_num_partitions: 1,
            ..BrokerConfig::default()
        };
        let mut cluster = Cluster::with(config, Quirks::default(), seed);
        cluster.may_fail_to_register = true;
        let partition = cluster.create_topic("orders");
        cluster.find(1, "workers", None);
        let mut register = Register { cluster, partition, next: 0, deaf: SortedSet::new(), possible: [None].into() };
        for action in actions {
            let cluster = &mut register.cluster;
            match action {
                Action::Commit => register.commit(),
                Action::Fetch => drop(register.fetch()?),
                Action::Kill(id) => if cluster.nodes[&id].machine.is_some() { cluster.kill(id) },
                Action::Start(id) => if cluster.nodes[&id].machine.is_none() { cluster.start(id) },
                Action::Isolate(id) => register.isolate(id),
                Action::Deafen(id) => register.deafen(id),
                Action::Heal => register.heal(),
                Action::Pass(millis) => cluster.pass(Duration::from_millis(millis)),
            }
        }
        register.revive();
        let mut has_response = false;
        for _ in 0..60 {
            register.cluster.pass(SECOND);
            has_response = register.fetch()?;
            if has_response { break }
        }
        prop_assert!(has_response, "a whole cluster answers with positions");
    }
}
