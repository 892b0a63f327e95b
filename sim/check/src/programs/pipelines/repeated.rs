//! Which of several inputs with one id lacks its output. Only their count decides the verdict.

use super::Pipeline;
use crate::programs::{Fate, Matched};

impl Pipeline<'_> {
    /// Moves the inputs that most likely have no output to the end, where a finding takes them from.
    ///
    /// An output is credited to the last input that the service had received by then, and that has none yet.
    pub(super) fn put_unanswered_last(&self, matched: &mut Matched<Self>) {
        if matched.inputs.len() < 2 || matched.unanswered().next().is_none() {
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
        let mut is_answered = vec![false; received.len()];
        for (output, _) in matched
            .outputs
            .iter()
            .filter(|(_, fate)| matches!(fate, Fate::Stored | Fate::Open))
        {
            while let Some((_, index)) = arrivals.next_if(|(at, _)| *at <= output.at) {
                waiting.push(index);
            }
            if let Some(index) = waiting.pop() {
                is_answered[index] = true;
            }
        }
        let mut inputs = Vec::from_iter(core::mem::take(&mut matched.inputs).into_iter().enumerate());
        inputs.sort_by_key(|(index, _)| (!is_answered[*index], received[*index].is_none()));
        matched.inputs = inputs.into_iter().map(|(_, input)| input).collect();
    }
}
