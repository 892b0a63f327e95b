//! Legal histories that look wrong, each beside a near miss that is wrong.

use broker_core::client::consumer::Rebalance;
use broker_core::trace::{Event, TopicCreated};
use broker_core::types::{NodeId, Offset, TopicId, TopicPartition};
use sim_events::checks::Check;
use sim_events::history::What;

use super::BEGIN;
use super::groups::{AFTER, ONE};
use super::interpreter::{CONSUMER, ORDERS};
use super::script::{Contract, PLAIN, Step, found, judge, steps, watch};

fn finds(contract: Contract, script: &str) -> String {
    found(&judge(&format!("{BEGIN}{script}"), contract))
}

#[test]
fn a_program_may_seek_several_times_before_its_consumer_acts() {
    let seeks = |resets: &str| {
        finds(
            PLAIN,
            &format!(
                "
            store a@0 b@1 c@2
            poll a@0 b@1
            seek 1
            seek 0
            seek 0
            seek end
            reset 2 1
            reset 1 0
            reset 0 0
            {resets}"
            ),
        )
    };
    assert_eq!(seeks("1 lists 3 \n reset 0 3"), "");
    assert_eq!(seeks("1 lists 3 \n reset 0 0"), "unexplained-reset");
}

#[test]
fn a_member_that_a_deposed_coordinator_admitted_may_commit_after_its_reelection() {
    let admitted = |member: &str| {
        finds(
            AFTER,
            &format!(
                "{ONE}
            2 coordinates
            member {member} 2 - by 1
            1 coordinates
            w2 asks 0 0
            w2 taken 0 0 2"
            ),
        )
    };
    assert_eq!(admitted("w2"), "");
    assert_eq!(admitted("w3"), "G3");
}

#[test]
fn sends_may_time_out_until_a_restarted_broker_has_registered() {
    let sends = |after_restart: &str| {
        finds(
            PLAIN,
            &format!(
                "
            unfence 2
            send a b
            kill 2
            unknown a b
            start 2
            {after_restart}
            unknown c d e"
            ),
        )
    };
    assert_eq!(sends("send c d e \n unfence 2 epoch 2"), "");
    assert_eq!(sends("unfence 2 epoch 2 \n send c d e"), "failed-sends");
}

#[test]
fn callbacks_know_the_partitions_of_a_recreated_topic_by_name() {
    let violations = |lost: i32| {
        let recreated = TopicId(777);
        let created = TopicCreated {
            offset: Offset(1000),
            name: "orders".into(),
            topic: recreated,
            config: Box::default(),
        };
        let mut steps = steps(&format!("{BEGIN}delete"), PLAIN);
        steps.extend([
            Step::Event(NodeId(9), Event::TopicCreated(created)),
            Step::Line(
                CONSUMER,
                What::Notified(Rebalance::Assigned(vec![TopicPartition::new(ORDERS.topic, 2)])),
            ),
            Step::Line(
                CONSUMER,
                What::Notified(Rebalance::Lost(vec![TopicPartition::new(recreated, lost)])),
            ),
        ]);
        watch(&steps, PLAIN).findings().violations(Check::OverlappingOwners)
    };
    assert_eq!([2, 0].map(violations), [0, 1]);
}
