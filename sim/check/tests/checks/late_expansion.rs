//! An ISR expansion that the controller accepts after the leader has abandoned it.

use super::{Case, check_cases, plain};

/// The leader proposes to add broker 2, abandons the proposal when broker 2 is fenced, and commits `b` without it.
/// `before` runs just before the proposal is abandoned, and `after` at the end.
macro_rules! story {
    ($name:literal, $before:literal, $after:literal => $finds:literal) => {
        plain(
            $name,
            concat!(
                "unfence 2 \n send a b \n commit a \n ok a@0 \n isr 1,3 \n 1 adopts 1,3 \n",
                "1 learns 2 1 as 1 \n 1 proposes 1,2,3 \n",
                $before,
                "\n 1 withdraws \n commit b \n ok b@1 \n",
                $after
            ),
            $finds,
        )
    };
}

pub(super) const ALLOWED: &[Case<'_>] = &[
    story!("the replica joins without a committed record, and is elected", "fence 2",
        "unfence 2 \n isr 1,2,3 unasked \n elect 2 isr 2,3 \n 2 leads" => "(lost-write) (R3) (R7)"),
    story!("the leader commits before it learns of the expansion", "fence 2",
        "unfence 2 \n isr 1,2,3 unasked \n send c \n 1 appends c \n 3 copies \n 3 fetches \n 1 hw 3 \n ok c@2"
        => "(R3) (R6) (R7)"),
];

pub(super) const NEAR_MISSES: &[Case<'_>] = &[
    story!("the partition epoch has changed since the proposal", "fence 2",
        "unfence 2 \n isr 1,3 \n isr 1,2,3 unasked \n elect 2 isr 2,3 \n 2 leads" => "lost-write R3 R7"),
    story!("the replica was never fenced", "", "isr 1,2,3 unasked" => "(R3) R7"),
    story!("the replica has registered again", "fence 2", "unfence 2 epoch 2 \n isr 1,2,3 unasked" => "(R3) R7"),
    story!("the replica also lacks a record from before the proposal", "fence 2",
        "2 cuts 0 \n unfence 2 \n isr 1,2,3 unasked" => "R3 (R7)"),
];

#[test]
fn a_late_expansion_excuses_only_what_was_committed_without_the_replica() {
    check_cases(ALLOWED);
}

#[test]
fn any_other_expansion_of_an_incomplete_replica_is_a_violation() {
    check_cases(NEAR_MISSES);
}
