//! Offsets that are committed in transactions.

use super::*;
use crate::broker::tests::members::Member;
use crate::protocol::{
    AddOffsetsToTxnRequest, Compacted, DeleteGroupsRequest, OffsetDeleteRequest, TxnOffsetCommitRequest,
};
use ErrorCode as E;
use TransactionResult::{Abort, Commit};

const GROUP: &str = "workers";

fn error_of(response: &Response) -> ErrorCode {
    response.errors().pop().unwrap_or(E::None)
}

impl Producer {
    fn group_coordinator(&mut self) -> u32 {
        let coordinator = self.cluster.find(self.coordinator, GROUP, None);
        let request = fetch_of("another", self.orders);
        self.until(|producer| {
            producer
                .cluster
                .request(coordinator, request.clone())
                .errors()
                .is_empty()
                .then_some(())
        });
        coordinator
    }

    fn group_request(&mut self, request: impl Into<Request>) -> Response {
        let coordinator = self.group_coordinator();
        self.cluster.request(coordinator, request)
    }

    fn offsets(&self, offset: i64) -> TxnOffsetCommitRequest {
        TxnOffsetCommitRequest {
            transactional_id: ID.into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            group: GROUP.into(),
            generation: GroupEpoch::NONE,
            member: None,
            instance: None,
            partitions: [(self.orders, OffsetAndMetadata::at(Offset(offset)))].into(),
            transaction_version: self.version,
        }
    }

    fn send_offset(&mut self, offset: i64) -> ErrorCode {
        error_of(&self.group_request(self.offsets(offset)))
    }

    fn position(&mut self, require_stable: bool) -> Result<Option<i64>, ErrorCode> {
        let request = OffsetFetchRequest {
            require_stable,
            ..fetch_of(GROUP, self.orders)
        };
        match self.group_request(request) {
            Response::OffsetFetch(body) if body.unstable == [self.orders] => Err(E::UnstableOffsetCommit),
            Response::OffsetFetch(body) => position_in(&body.partitions, body.error),
            other => panic!("{other:?}"),
        }
    }

    /// Asserts that the group coordinator that loaded last has the same state as an independent replay of its log.
    fn assert_loaded_its_log(&self) {
        let mut events = self.cluster.events.iter().rev();
        let loaded = events.find_map(|(node, event)| match event {
            Event::CoordinatorLoaded(loaded) => Some((node, loaded)),
            _ => None,
        });
        let (coordinator, loaded) = loaded.unwrap();
        let mut log = Compacted::default();
        for (node, event) in events.rev() {
            if let Event::Appended(trace::Appended { partition, batch, .. }) = event
                && (node, *partition) == (coordinator, loaded.partition)
            {
                log.apply(batch).unwrap();
            }
        }
        assert_ne!(log, Compacted::default());
        assert_eq!(loaded.digest, log.digest());
    }

    /// Runs the steps of a script.
    fn run(&mut self, script: &str) {
        for step in script.split(", ") {
            let (command, number) = step.split_once(' ').unwrap_or((step, "0"));
            let (group, number) = (GroupId::from(GROUP), number.parse().unwrap());
            let partitions = [self.orders].into();
            let errors = match command {
                "pending" => [self.send_offset(number)].into(),
                "plain" => self.group_request(commit_of(GROUP, self.orders, number)).errors(),
                "commit" => [self.end(Commit)].into(),
                "abort" => [self.end(Abort)].into(),
                "delete-group" => self.group_request(DeleteGroupsRequest { group }).errors(),
                "delete-offset" => self.group_request(OffsetDeleteRequest { group, partitions }).errors(),
                "wait" => {
                    self.cluster.pass(number as u32 * SECOND);
                    continue;
                }
                "reload" => {
                    let old = self.group_coordinator();
                    self.cluster.stop(old);
                    self.cluster.start(old);
                    self.cluster.pass(3 * SECOND);
                    self.find(old % 3 + 1, None);
                    self.assert_loaded_its_log();
                    continue;
                }
                other => panic!("no step {other}"),
            };
            assert!(
                errors.iter().all(|error| error.is_ok()),
                "{step} of {script}: {errors:?}"
            );
            self.cluster.pass(SECOND / 10);
        }
    }
}

#[test]
fn offsets_are_pending_until_their_marker() {
    let unstable = Err(E::UnstableOffsetCommit);
    for (script, stable, any) in [
        ("pending 5", unstable, None),
        ("plain 1, pending 5", unstable, Some(1)),
        ("plain 1, pending 5, commit", Ok(Some(5)), Some(5)),
        ("plain 1, pending 5, abort", Ok(Some(1)), Some(1)),
        ("pending 5, pending 6, commit", Ok(Some(6)), Some(6)),
        ("pending 5, plain 2", unstable, Some(2)),
        ("pending 5, plain 2, commit", Ok(Some(2)), Some(2)),
        ("plain 1, pending 5, delete-offset, commit", Ok(None), None),
        ("pending 5, delete-offset", Ok(None), None),
        ("pending 5, delete-group, commit", Ok(None), None),
        ("plain 1, pending 5, reload", unstable, Some(1)),
        ("plain 1, pending 5, reload, commit", Ok(Some(5)), Some(5)),
        ("pending 5, commit, pending 6, abort, reload", Ok(Some(5)), Some(5)),
        ("pending 5, plain 2, reload, commit", Ok(Some(2)), Some(2)),
        ("pending 5, plain 2, commit, reload", Ok(Some(2)), Some(2)),
    ] {
        let mut producer = Producer::new();
        producer.run(script);
        assert_eq!(
            (producer.position(true), producer.position(false)),
            (stable, Ok(any)),
            "{script}"
        );
    }
}

#[test]
fn an_offset_does_not_expire_while_another_is_pending() {
    let config = BrokerConfig {
        offsets_retention_minutes: 1,
        offsets_retention_check_interval_ms: 1_000,
        ..config()
    };
    let mut producer = Producer::with(config, Quirks::NONE);
    producer.run("plain 1, wait 55, pending 5, wait 10");
    assert_eq!(producer.position(false), Ok(Some(1)));
    producer.run("abort, wait 2");
    assert_eq!(producer.position(false), Ok(None));
}

#[test]
fn the_quirk_serves_an_unstable_offset() {
    let quirks = Quirks {
        unstable_offset_ignored: true,
        ..Quirks::NONE
    };
    let mut producer = Producer::with(config(), quirks);
    producer.run("plain 1, pending 5");
    assert_eq!(producer.position(true), Ok(Some(1)));
}

#[test]
fn the_offsets_partition_must_be_in_the_transaction() {
    let mut producer = Producer::new();
    producer.version = TransactionVersion::V1;
    assert_eq!(producer.send_offset(5), E::TransactionAbortable);
    let add = AddOffsetsToTxnRequest {
        transactional_id: ID.into(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        group: GROUP.into(),
    };
    assert_eq!(producer.request(add).errors(), []);
    producer.run("pending 5, commit");
    assert_eq!(producer.position(true), Ok(Some(5)));

    let zombie = producer.offsets(9);
    producer.init();
    assert_eq!(producer.group_request(zombie).errors(), [E::InvalidProducerEpoch]);
}

#[test]
fn the_consumer_must_be_a_current_member_or_none() {
    let commit = |producer: &mut Producer, group: &str, member: Option<&str>, generation| {
        let request = TxnOffsetCommitRequest {
            group: group.into(),
            member: member.map(Into::into),
            generation: GroupEpoch(generation),
            ..producer.offsets(5)
        };
        error_of(&producer.group_request(request))
    };
    for is_classic in [true, false] {
        let mut producer = Producer::new();
        assert_eq!(commit(&mut producer, "", None, -1), E::InvalidGroupId);
        assert_eq!(
            commit(&mut producer, GROUP, Some("m"), 1),
            E::IllegalGeneration,
            "no such group"
        );
        let coordinator = producer.group_coordinator();
        let mut member = Member {
            id: "m".into(),
            epoch: GroupEpoch::ZERO,
        };
        match is_classic {
            true => member = producer.cluster.join_classic(coordinator),
            false => {
                member.epoch = producer
                    .cluster
                    .consumer_heartbeat(coordinator, &member, &[])
                    .member_epoch
            }
        }
        let (id, epoch) = (&*member.id.0, member.epoch.0);
        for (member, generation, expected) in [
            (Some(id), epoch, E::None),
            (Some(id), epoch - 1, E::IllegalGeneration),
            (Some(id), epoch + 1, E::IllegalGeneration),
            (Some("stranger"), epoch, E::UnknownMemberId),
            (None, epoch, E::UnknownMemberId),
            (None, -1, E::None),
        ] {
            let error = commit(&mut producer, GROUP, member, generation);
            assert_eq!(
                error, expected,
                "{member:?} in generation {generation}, classic: {is_classic}"
            );
        }
    }
}

#[test]
fn a_member_that_waits_for_its_assignment_may_commit_in_a_transaction() {
    let mut producer = Producer::new();
    let coordinator = producer.group_coordinator();
    let member = producer.cluster.join(coordinator, None).member;
    let generation = producer.cluster.join(coordinator, member.clone()).generation;
    let plain = OffsetCommitRequest {
        member: member.clone(),
        generation_id_or_member_epoch: generation,
        ..commit_of(GROUP, producer.orders, 5)
    };
    let transactional = TxnOffsetCommitRequest {
        member,
        generation,
        ..producer.offsets(5)
    };
    assert_eq!(producer.group_request(plain).errors(), [E::RebalanceInProgress]);
    assert_eq!(producer.group_request(transactional).errors(), []);
}

/// The first commit's verification request is lost. Only one more can wait behind it, so each later commit displaces
/// the one that was waiting.
#[test]
fn one_verification_per_id_waits_for_a_coordinator() {
    let mut producer = Producer::new();
    let leader = producer.group_coordinator();
    let link = (leader, producer.coordinator);
    producer.cluster.cut.insert(link);
    let requests = [(1, 0), (2, 0), (3, 0), (4, 1), (5, 0)].map(|(connection, epoch)| {
        let request = TxnOffsetCommitRequest {
            producer_epoch: ProducerEpoch(epoch),
            ..producer.offsets(5)
        };
        producer.cluster.send_over(connection, leader, request)
    });
    producer.cluster.pass(SECOND / 10);
    producer.cluster.cut.remove(&link);
    let mut wait = |index: usize, time| Some(error_of(&producer.cluster.wait(requests[index], time)?));
    let (lost, stale) = (Some(E::CoordinatorLoadInProgress), Some(E::InvalidProducerEpoch));
    assert_eq!(
        [0, 1, 2, 3, 4].map(|index| wait(index, SECOND)),
        [None, lost, stale, None, stale]
    );
    assert_eq!([0, 3].map(|index| wait(index, 30 * SECOND)), [lost, stale]);
}
