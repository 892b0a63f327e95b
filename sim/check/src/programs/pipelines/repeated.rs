//! Guesses which of several inputs with the same id lacks its output. This affects only the explanation, since the
//! verdict depends only on the counts.

use super::Pipeline;
use crate::programs::{Matched, OutputOutcome};

impl Pipeline<'_> {
    /// Moves the inputs that most likely have no output to the end, which is where findings look for them.
    ///
    /// Each output is credited to the most recently received input that has no output yet.
    pub(super) fn sort_missing_last(&self, matched: &mut Matched<Self>) {
        if matched.inputs.len() < 2 || matched.without_output().next().is_none() {
            return;
        }
        let inputs = matched.inputs.iter();
        let received = Vec::from_iter(inputs.map(|(input, _)| Some(self.deliveries(input.record?).next()?.at)));
        let mut arrivals = Vec::from_iter(
            received
                .iter()
                .enumerate()
                .filter_map(|(index, at)| Some(((*at)?, index))),
        );
        arrivals.sort();
        let mut arrivals = arrivals.into_iter().peekable();
        let mut waiting = Vec::new();
        let mut has_output = vec![false; received.len()];
        for (output, _) in matched
            .outputs
            .iter()
            .filter(|(_, outcome)| matches!(outcome, OutputOutcome::Stored | OutputOutcome::Open))
        {
            while let Some((_, index)) = arrivals.next_if(|(at, _)| *at <= output.at) {
                waiting.push(index);
            }
            if let Some(index) = waiting.pop() {
                has_output[index] = true;
            }
        }
        let mut inputs = Vec::from_iter(core::mem::take(&mut matched.inputs).into_iter().enumerate());
        inputs.sort_by_key(|(index, _)| (!has_output[*index], received[*index].is_none()));
        matched.inputs = inputs.into_iter().map(|(_, input)| input).collect();
    }
}
