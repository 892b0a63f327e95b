//! The clause that allows a late ISR expansion.

use sim_events::checks::{Check, Clause};

use super::{History, Kind, Pair};
use crate::late_expansion::ALLOWED;
use crate::script::PLAIN;

pub(super) fn pairs() -> Vec<Pair> {
    let overwritten = format!("{}; 3 follows; 3 cuts 1; send c; commit c; ok c@1", ALLOWED[0].script);
    let cases = [
        (overwritten.as_str(), Check::InconsistentOffset),
        (ALLOWED[0].script, Check::R3),
        (ALLOWED[1].script, Check::R6),
        (ALLOWED[0].script, Check::R7),
    ];
    // The controller must refuse a proposal that is based on an earlier partition epoch.
    let pair = |(script, check)| {
        History::new(Kind::Script(PLAIN), script)
            .allows(Clause::LateIsrExpansion, check)
            .unless("isr 1,2,3 unasked", "isr 1,3; isr 1,2,3 unasked")
    };
    cases.map(pair).into()
}
