//! How far a hunt of real programs may exceed its `--for`. One of their trials can take longer than all of that.

use core::time::Duration;

const LEAST_SHRINKING: Duration = Duration::from_secs(15);
const MOST_SHRINKING: Duration = Duration::from_secs(120);

/// When the trials that still run are abandoned. Those that are nearly done get the chance to count.
pub fn with_grace(budget: Duration) -> Duration {
    budget.saturating_add(budget / 10)
}

/// The default of `--shrink-for`: what the search has left of the budget, or else a quarter of it.
pub fn for_shrinking(budget: Option<Duration>, spent: Duration) -> Duration {
    let share = budget.map_or(Duration::MAX, |budget| budget.saturating_sub(spent).max(budget / 4));
    share.clamp(LEAST_SHRINKING, MOST_SHRINKING)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shrinking_gets_the_rest_of_the_budget_or_a_quarter() {
        for (budget, spent, expected) in [
            (Some(60), 10, 50),
            (Some(120), 130, 30),
            (Some(5), 5, 15),
            (Some(3_600), 10, 120),
            (None, 500, 120),
        ] {
            let time = for_shrinking(budget.map(Duration::from_secs), Duration::from_secs(spent));
            assert_eq!(time.as_secs(), expected);
        }
    }
}
