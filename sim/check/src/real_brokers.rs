//! What is checked when the brokers are real Kafka nodes.

use crate::verdict::Check::{self, *};

/// The rules that need only client traffic, metadata and logs, each with the checks that it can report on real brokers.
pub(crate) const RULES: &[(&str, &[Check])] = &[
    ("leader_completeness", &[R3]),
    ("send_outcomes", &[LostWrite, FalseAckOffset, FailedWriteVisible]),
    ("observed_offsets", &[InconsistentOffset]),
    ("content", &[Phantom, Corruption]),
    ("retried", &[Duplicate, NonmonotonicSend]),
    (
        "outputs",
        &[
            MissingOutput,
            DuplicateOutput,
            InventedOutput,
            OutputOrder,
            NeedlessRepeat,
            OverdueCommit,
            ScatteredKey,
            VanishedRow,
            WrongAggregate,
            AbortedRead,
        ],
    ),
    ("commits", &[UndeliveredCommit, StaleOwnerCommit]),
    ("owners", &[OverlappingOwners, G4]),
    ("skips", &[PollSkip]),
    ("resets", &[UnexplainedReset]),
    (
        "programs",
        &[
            StalledConsumer,
            SlowPoll,
            CrashLoop,
            CommandFailed,
            DataRace,
            LateFailure,
            StuckCommit,
        ],
    ),
    ("invariants", &[Own]),
    ("rebalance_storms", &[RebalanceStorm]),
    ("share_redeliveries", &[FinishedRedelivered]),
    ("share_outcomes", &[DeliveriesExhausted, MissingDeadLetter]),
];

/// The checks under which a cluster that fails to settle is reported. They belong to no rule.
const SETTLING: [Check; 3] = [L1, L2, L8];

/// Whether a trial on real Kafka can have a finding of this check.
pub fn is_checked_on_kafka(check: Check) -> bool {
    SETTLING.contains(&check) || RULES.iter().any(|(_, checks)| checks.contains(&check))
}

#[cfg(test)]
mod tests {
    use crate::{EvidenceLevel, RuleKind};

    #[test]
    fn each_rule_exists_and_runs_with_real_clients() {
        for (name, _) in super::RULES {
            let rule = crate::RULES.iter().find(|rule| rule.name == *name);
            assert!(
                rule.is_some_and(|rule| rule.evidence <= EvidenceLevel::Brokers && rule.kind == RuleKind::Guarantee),
                "{name}"
            );
        }
    }
}
