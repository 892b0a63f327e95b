//! The measures and bounds of a scenario that a trial on real Kafka cannot judge.

use reports::requirements::{Kind, Requirement};
use sim_check::is_checked_on_kafka;
use sim_events::checks::Check;
use sim_scenario::scenario::measures::Quantity;
use sim_scenario::scenario::{Measure, Scenario};

use super::obstacles::share_groups;

pub const NEEDS_MODEL: &str = "needs the model's inside view";

/// The requirements that cannot be judged on real Kafka, each with the reason. All random choices in `case` must have
/// been made.
pub fn unjudged(case: &Scenario) -> Vec<Requirement> {
    let mut unjudged = Vec::new();
    for measure in &case.measures {
        if let Some(why) = measure_obstacle(case, measure) {
            let requirement = Requirement::open(Kind::Measure, measure.to_string());
            unjudged.push(requirement.unknown(format!("the measure {measure}, which {why}")));
        }
    }
    let forbidden = case
        .forbid
        .iter()
        .filter_map(|name| Some((Kind::Forbid, Check::from_name(name)?)));
    let at_most = case.at_most.keys().map(|check| (Kind::AtMost, *check));
    for (kind, check) in forbidden
        .chain(at_most)
        .filter(|(_, check)| !is_checked_on_kafka(*check))
    {
        let reason = format!("{} in `{kind}`, which {NEEDS_MODEL}", check.name());
        unjudged.push(Requirement::open(kind, check.title()).unknown(reason));
    }
    let checks = case.at_least.keys().map(|check| check.name());
    for name in checks.chain(case.counts_at_least.keys().map(|count| count.key())) {
        let reason = format!("{name} in `at_least`, which needs the model's timing");
        unjudged.push(Requirement::open(Kind::AtLeast, name).unknown(reason));
    }
    unjudged
}

/// Why a measure is unavailable on real Kafka, or means something different than on the model. `None` if it can be
/// judged.
pub fn measure_obstacle(case: &Scenario, measure: &Measure) -> Option<&'static str> {
    use Quantity as Q;
    const NEEDS_CLIENTS: &str = "needs more of the clients than their requests and responses";
    if measure
        .of
        .as_ref()
        .is_some_and(|name| share_groups(case).contains(name))
    {
        return Some(NEEDS_MODEL);
    }
    match measure.quantity {
        Q::Lag | Q::Acked | Q::Committed | Q::Consumed | Q::PublishLatency | Q::Gap | Q::Unowned | Q::Reassigning => {
            None
        }
        Q::TimeLag | Q::Recovery | Q::OffsetLag | Q::UnderReplicated | Q::Offline | Q::ProduceErrors => None,
        Q::Sent | Q::Failed | Q::Unknown | Q::EndToEndLatency => (!case.is_judged_from_wire()).then_some(NEEDS_CLIENTS),
        Q::Processed
        | Q::Retried
        | Q::DeadLettered
        | Q::ProcessedLatency
        | Q::Pause
        | Q::ProduceRetries
        | Q::Members
        | Q::MemberSeconds
        | Q::OnTime => Some(NEEDS_CLIENTS),
        Q::BytesIn | Q::BytesOut | Q::CrossZone => Some("needs the traffic between brokers"),
        Q::Rebalances | Q::Stored | Q::ThrottleTime | Q::LeftToCopy | Q::InFlight | Q::Redelivered => Some(NEEDS_MODEL),
    }
}
