//! The kinds of failure.

use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// Not a trial: the result is computed from the cluster's described state.
    PresentState,
    NoFailure,
    BrokerCrash,
    BrokerFreeze,
    BrokerCut,
    DiskLoss,
    ZoneCrash,
    ZoneCut,
    ControllerCrash,
    ControllerDiskLoss,
    RollingRestart,
    LostResponses,
    ConsumerCrash,
    ConsumerHang,
    Redeploy,
    HotKey,
    DoubleLoad,
    SurvivorLoad,
    DiskFills,
    EphemeralStorage,
    PartialCut,
    TwoBrokers,
    ControllerAndBroker,
    DegradedRestart,
    LagAndCrash,
    LagAndDiskLoss,
    PowerLoss,
    SlowBroker,
}

/// Each kind, with its name on the command line and in JSON, and the verb phrase that describes it.
const KINDS: [(Kind, &str, &str); 28] = [
    (Kind::PresentState, "present-state", "is as described"),
    (Kind::NoFailure, "no-failure", "fails"),
    (Kind::BrokerCrash, "broker-crash", "crashes"),
    (Kind::BrokerFreeze, "broker-freeze", "freezes"),
    (Kind::BrokerCut, "broker-cut", "is cut off"),
    (Kind::DiskLoss, "disk-loss", "loses its disk"),
    (Kind::ZoneCrash, "zone-crash", "crashes"),
    (Kind::ZoneCut, "zone-cut", "is cut off"),
    (Kind::ControllerCrash, "controller-crash", "crashes"),
    (Kind::ControllerDiskLoss, "controller-disk-loss", "loses its disk"),
    (Kind::RollingRestart, "rolling-restart", "restart in turn"),
    (Kind::LostResponses, "lost-responses", "are lost"),
    (Kind::ConsumerCrash, "consumer-crash", "dies"),
    (Kind::ConsumerHang, "consumer-hang", "hangs"),
    (Kind::Redeploy, "redeploy", "are redeployed"),
    (Kind::HotKey, "hot-key", "gets hot"),
    (Kind::DoubleLoad, "double-load", "doubles"),
    (Kind::SurvivorLoad, "survivor-load", "is down at full load"),
    (Kind::DiskFills, "disk-fills", "grow to their limits"),
    (Kind::EphemeralStorage, "ephemeral-storage", "are replaced in turn"),
    (Kind::PartialCut, "partial-cut", "reaches only clients"),
    (Kind::TwoBrokers, "two-brokers", "crash"),
    (Kind::ControllerAndBroker, "controller-and-broker", "crash"),
    (Kind::DegradedRestart, "degraded-restart", "is down in a restart"),
    (Kind::LagAndCrash, "lag-and-crash", "crashes"),
    (Kind::LagAndDiskLoss, "lag-and-disk-loss", "loses its disk"),
    (Kind::PowerLoss, "power-loss", "lose power"),
    (Kind::SlowBroker, "slow-broker", "has a stalled disk"),
];

impl Kind {
    pub fn names() -> impl Iterator<Item = &'static str> {
        KINDS.iter().map(|(_, name, _)| *name)
    }

    pub fn name(self) -> &'static str {
        KINDS[self as usize].1
    }

    pub(crate) fn verb(self) -> &'static str {
        KINDS[self as usize].2
    }

    /// Whether the failure is incurable, or worse than clusters are usually built to survive. Such a failure never
    /// fails a drill.
    pub(crate) fn is_severe(self) -> bool {
        self >= Kind::PartialCut
    }

    /// Whether this is a single failure that no setting lets a cluster survive.
    pub(crate) fn is_incurable(self) -> bool {
        self == Kind::SlowBroker
    }

    /// Whether hardly any cluster survives the failure unharmed, whatever its settings.
    pub(crate) fn harms_every_cluster(self) -> bool {
        matches!(
            self,
            Kind::PartialCut | Kind::TwoBrokers | Kind::DegradedRestart | Kind::PowerLoss | Kind::SlowBroker
        )
    }

    /// Whether the failure hits only the active controller.
    pub(crate) fn hits_controller(self) -> bool {
        matches!(self, Kind::ControllerCrash | Kind::ControllerDiskLoss)
    }

    pub(crate) fn hits_consumers(self) -> bool {
        matches!(self, Kind::ConsumerCrash | Kind::ConsumerHang | Kind::Redeploy)
    }

    /// Whether this kind injects no fault, and only tests whether clients keep up.
    pub(crate) fn tests_capacity(self) -> bool {
        matches!(self, Kind::NoFailure | Kind::HotKey | Kind::DoubleLoad)
    }

    pub(crate) fn hits_servers(self) -> bool {
        !self.hits_consumers() && !self.tests_capacity() && self != Kind::LostResponses
    }

    /// Whether connections stay open, so that clients notice the failure only through request timeouts.
    pub(crate) fn is_silent(self) -> bool {
        matches!(
            self,
            Kind::BrokerFreeze | Kind::BrokerCut | Kind::ZoneCut | Kind::PartialCut
        )
    }

    pub(crate) fn has_lagging_followers(self) -> bool {
        matches!(self, Kind::LagAndCrash | Kind::LagAndDiskLoss)
    }
}

#[cfg(test)]
mod tests {
    use super::KINDS;

    #[test]
    fn flags_and_json_have_the_same_names() {
        for (kind, name, _) in KINDS {
            assert_eq!(kind.name(), name);
            assert_eq!(serde_json::to_value(kind).unwrap(), kind.name());
        }
    }
}
