//! The events of one commit share their lookups, but each event is still checked.

use broker_core::trace::{Event, MemberRemoved, OffsetCommitted};
use broker_core::types::{GroupEpoch, NodeId, Offset};

use super::*;
use crate::script::Step;

/// The coordinator, and its events for a valid commit and for the removal of the committing member.
fn facts() -> (NodeId, OffsetCommitted, MemberRemoved) {
    let mut steps = steps(&script("remove w1 SessionTimeout"), AFTER);
    let Some(Step::Event(_, Event::MemberRemoved(removal))) = steps.pop() else {
        panic!("the script ends with the removal");
    };
    let Some(Step::Event(coordinator, Event::OffsetCommitted(commit))) = steps.pop() else {
        panic!("the commit precedes it");
    };
    (coordinator, commit, removal)
}

fn script(rest: &str) -> String {
    let commit = "w1 does a@0 b@1\nw1 asks 0 2\nw1 taken 0 2 1";
    format!("{BEGIN}{}\n{rest}", after_one(commit))
}

/// The checks that fail if the coordinator emits these events in the same step as the valid commit.
fn violated_by(events: Vec<Event>) -> Vec<Check> {
    let (coordinator, ..) = facts();
    let mut steps = steps(&script(""), AFTER);
    for event in events {
        steps.extend([Step::Simultaneous, Step::Event(coordinator, event)]);
    }
    let checks = watch(&steps, AFTER);
    let all = Check::ALL.iter().copied();
    all.filter(|check| checks.findings().violations(*check) > 0).collect()
}

#[test]
fn a_valid_commit_does_not_excuse_another_in_its_step() {
    let (_, valid, removal) = facts();
    let changed = |change: fn(&mut OffsetCommitted)| {
        let mut commit = valid.clone();
        change(&mut commit);
        vec![Event::OffsetCommitted(commit)]
    };
    assert_eq!(violated_by(changed(|_| {})), []);

    let from_stale_epoch = changed(|commit| commit.epoch = GroupEpoch(0));
    assert_eq!(violated_by(from_stale_epoch), [Check::StaleOwnerCommit]);
    let from_stranger = changed(|commit| commit.member = Some("stranger".into()));
    assert_eq!(violated_by(from_stranger), [Check::G3]);
    let unrequested = changed(|commit| commit.offset = Offset(1));
    assert_eq!(violated_by(unrequested), [Check::G3]);

    let removal = Event::MemberRemoved(removal);
    let after_removal = vec![removal.clone(), Event::OffsetCommitted(valid)];
    assert!(!violated_by(vec![removal]).contains(&Check::StaleOwnerCommit));
    assert!(violated_by(after_removal).contains(&Check::StaleOwnerCommit));
}
