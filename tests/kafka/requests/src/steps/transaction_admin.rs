//! DescribeTransactions, ListTransactions and DescribeProducers.

use std::time::Duration;

use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::{self as kafka, ApiKey};

use super::transactions::UNKNOWN_PRODUCER_ID;
use crate::cluster::{BROKERS, text};
use crate::dice::Dice;
use crate::run::{Run, TRANSACTIONS, To};

fn coordinator_mostly(dice: &Dice) -> To {
    dice.mostly(To::TransactionCoordinator, 15, &[To::NotTransactionCoordinator])
}

pub(super) fn describe(run: &mut Run<'_>, dice: &Dice) {
    let ids = dice.few(|| run.name(dice.mostly(dice.pick(&TRANSACTIONS), 10, &[""])));
    let request = kafka::DescribeTransactionsRequest::default().with_transactional_ids(ids);
    run.call(coordinator_mostly(dice), 0, &request);
}

pub(super) fn list(run: &mut Run<'_>, dice: &Dice) {
    let version = run.version(dice, ApiKey::ListTransactions);
    let mut request = kafka::ListTransactionsRequest::default();
    if dice.percent(40) {
        let states = [
            "Empty",
            "Ongoing",
            "PrepareAbort",
            "CompleteCommit",
            "CompleteAbort",
            "Dead",
            "ongoing",
        ];
        request.state_filters = dice.few(|| text(dice.pick(&states)));
    }
    if dice.percent(30) {
        let ids = run
            .transactional
            .each_ref()
            .map(|of| of.session.id.unwrap_or(UNKNOWN_PRODUCER_ID));
        request.producer_id_filters = dice.few(|| dice.pick(&ids).into());
    }
    if version >= 1 {
        request.duration_filter = dice.pick(&[-1, -2, 0, 3_600_000]);
    }
    if version >= 2 && dice.percent(70) {
        request.transactional_id_pattern = Some(text(dice.pick(&["", ".*Aa", ".*-(Aa|BB)", "txn.*", "("])));
    }
    // Make sure that every transaction has run for longer than 0 ms, for the duration filter.
    std::thread::sleep(Duration::from_millis(2));
    run.call(coordinator_mostly(dice), version, &request);
    run.ignore_others("transaction_states", "transactional_id");
}

pub(super) fn describe_producers(run: &mut Run<'_>, dice: &Dice) {
    let (leader, partitions) = run.partitions(dice);
    let topics = partitions.into_iter().map(|(name, indexes)| {
        let topic = TopicRequest::default().with_name(run.name(name));
        topic.with_partition_indexes(indexes)
    });
    let request = kafka::DescribeProducersRequest::default().with_topics(topics.collect());
    run.call(To::Broker(dice.mostly(leader, 20, &BROKERS)), 0, &request);
}
