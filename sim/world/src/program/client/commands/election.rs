//! The equivalent of `kafka-leader-election.sh`.

use broker_core::protocol::{ElectLeadersRequest, ErrorCode, Response};
use broker_core::types::{NodeId, Timestamp};
use sim_events::describe::error_name;

use super::tool::{Leaders, Outcome, Step, Tool};

pub(crate) struct Election {
    pub(crate) is_unclean: bool,
}

impl Tool for Election {
    fn begin(&mut self, broker: NodeId, leaders: Leaders) -> Step {
        let request = ElectLeadersRequest {
            is_unclean: self.is_unclean,
            partitions: Some(leaders.keys().copied().collect()),
        };
        Step::Write(broker, request.into())
    }

    fn on_response(&mut self, _: Timestamp, response: &Response) -> Step {
        let Response::ElectLeaders(body) = response else {
            return Step::Retry;
        };
        if !body.error.is_ok() {
            return Step::after_error(body.error);
        }
        let results = || body.partitions.iter().map(|(_, error)| *error);
        let failure = results().find(|error| !error.is_ok() && *error != ErrorCode::ElectionNotNeeded);
        let reason = failure.map(|error| match error {
            ErrorCode::PreferredLeaderNotAvailable => "a preferred replica is down or out of sync".to_owned(),
            ErrorCode::EligibleLeadersNotAvailable => "a partition has no live replica".to_owned(),
            _ => format!("a partition's election failed with {}", error_name(error)),
        });
        match (results().any(ErrorCode::is_ok), reason) {
            (true, None) => Step::End(Outcome::Done),
            (true, Some(reason)) => Step::End(Outcome::Partial(reason)),
            (false, Some(reason)) => Step::no_effect(reason),
            (false, None) if self.is_unclean => Step::no_effect("every partition has a leader"),
            (false, None) => Step::no_effect("every partition has its preferred leader"),
        }
    }
}
