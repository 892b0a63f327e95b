//! The table of the kinds of derived faults. `docs/services.md` describes each of them.

/// How often a kind of fault shows a bug in an application, relative to the others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Weight {
    /// Client libraries handle it without the application's help.
    Rare = 1,
    /// It reaches the application, but the obvious code is correct.
    Occasional = 3,
    /// It runs an error path or a recovery that tests seldom do.
    Frequent = 8,
    /// It breaks the obvious code. The first pass aims it at several steps that move data.
    Classic = 20,
    /// The user has asked for it.
    Requested = 200,
}

/// What a fault does to its target: a column of the printed table.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Action {
    Kill,
    Stop,
    Pause,
    Lose,
    Delay,
    LoseAndKill,
    Other,
}

/// Where a fault happens. Faults of the cluster never overlap, so that it keeps its promises.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Area {
    Service,
    Dependency,
    Input,
    Cluster,
}

macro_rules! kinds {
    ($($kind:ident $name:literal $area:ident $action:ident $weight:ident;)*) => {
        /// A kind of derived fault.
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        pub(super) enum Kind {
            $($kind,)*
        }

        impl Kind {
            #[cfg(test)]
            pub const ALL: &[Kind] = &[$(Kind::$kind,)*];

            /// Users see this name, so it must not change.
            pub fn name(self) -> &'static str {
                match self {
                    $(Kind::$kind => $name,)*
                }
            }

            pub fn area(self) -> Area {
                match self {
                    $(Kind::$kind => Area::$area,)*
                }
            }

            pub fn action(self) -> Action {
                match self {
                    $(Kind::$kind => Action::$action,)*
                }
            }

            pub fn weight(self) -> Weight {
                match self {
                    $(Kind::$kind => Weight::$weight,)*
                }
            }
        }
    };
}

kinds! {
    KillBeforeOutput       "kill-before-output"       Service     LoseAndKill  Classic;
    KillBeforeCommit       "kill-before-commit"       Service     LoseAndKill  Classic;
    KillBeforeCall         "kill-before-call"         Service     LoseAndKill  Frequent;
    KillBeforeRequest      "kill-before-request"      Service     LoseAndKill  Rare;
    KillAfterDelivery      "kill-after-delivery"      Service     Kill         Frequent;
    KillAfterCommit        "kill-after-commit"        Service     Kill         Classic;
    KillAfterCall          "kill-after-call"          Service     Kill         Classic;
    KillAtStep             "kill-at-step"             Service     Kill         Occasional;
    KillAtFirstRecord      "kill-at-first-record"     Service     Kill         Occasional;
    KillInBatch            "kill-in-batch"            Service     Kill         Classic;
    StopAtStep             "stop-at-step"             Service     Stop         Occasional;
    StopInBatch            "stop-in-batch"            Service     Stop         Frequent;
    StopWhileBlocked       "stop-while-blocked"       Service     Stop         Frequent;
    Zombie                 "zombie"                   Service     Pause        Frequent;
    ZombieAfterRead        "zombie-after-read"        Service     Pause        Classic;
    KillWhenOvertaken      "kill-when-overtaken"      Service     LoseAndKill  Classic;
    ThreadsStall           "threads-stall"            Service     Delay        Classic;
    PartitionReturns       "partition-returns"        Service     Stop         Classic;
    InstanceCrashes        "instance-crashes"         Service     Kill         Occasional;
    RollingDeploy          "rolling-deploy"           Service     Stop         Occasional;
    RebalanceInBatch       "rebalance-in-batch"       Service     Other        Frequent;
    RebalanceWhileBlocked  "rebalance-while-blocked"  Service     Other        Frequent;

    OutputTimesOut         "output-times-out"         Service     Lose         Classic;
    OutputFails            "output-fails"             Service     Lose         Frequent;
    AckLost                "ack-lost"                 Service     Lose         Frequent;
    CommitTimesOut         "commit-times-out"         Service     Lose         Frequent;
    MessageLost            "message-lost"             Service     Lose         Occasional;
    MessageTimesOut        "message-times-out"        Service     Lose         Rare;
    MessageLate            "message-late"             Service     Delay        Occasional;
    ClusterUnreachable     "cluster-unreachable"      Service     Lose         Frequent;
    IdleConnections        "idle-connections"         Service     Lose         Rare;

    PowerLoss              "power-loss"               Service     Kill         Classic;
    KillInRewrite          "kill-in-rewrite"          Service     Kill         Classic;
    CrashInWrite           "crash-in-write"           Service     Kill         Occasional;
    DiskFull               "disk-full"                Service     Lose         Frequent;
    DiskError              "disk-error"               Service     Lose         Occasional;
    DiskStuck              "disk-stuck"               Service     Pause        Occasional;
    DiskSlow               "disk-slow"                Service     Delay        Rare;

    CallFails              "call-fails"               Dependency  Lose         Classic;
    CallTimesOut           "call-times-out"           Dependency  Lose         Occasional;
    CallLate               "call-late"                Dependency  Delay        Frequent;
    ReplyLost              "reply-lost"               Dependency  Lose         Classic;
    ReplyLate              "reply-late"               Dependency  Delay        Frequent;
    DependencyDown         "dependency-down"          Dependency  Kill         Classic;
    DependencyRestarts     "dependency-restarts"      Dependency  Kill         Occasional;
    DependencyResets       "dependency-resets"        Dependency  Lose         Frequent;
    DependencyFrozen       "dependency-frozen"        Dependency  Pause        Occasional;
    DependencySlow         "dependency-slow"          Dependency  Delay        Frequent;
    DependencyUnreachable  "dependency-unreachable"   Dependency  Lose         Occasional;
    LongOutage             "long-outage"              Dependency  Other        Frequent;
    StartInOutage          "start-in-outage"          Dependency  Other        Occasional;
    BacklogInOutage        "backlog-in-outage"        Dependency  Other        Frequent;

    BacklogFillsPoll       "backlog-fills-poll"       Input       Stop         Classic;
    BacklogFillsBuffer     "backlog-fills-buffer"     Input       Stop         Frequent;
    ServiceStaysDown       "service-stays-down"       Input       Stop         Occasional;
    OddRecords             "odd-records"              Input       Other        Requested;

    LeaderCrashes          "leader-crashes"           Cluster     Kill         Occasional;
    CoordinatorCrashes     "coordinator-crashes"      Cluster     Kill         Occasional;
    BrokerStops            "broker-stops"             Cluster     Stop         Occasional;
    BrokerFrozen           "broker-frozen"            Cluster     Pause        Rare;
    BrokerStaysDown        "broker-stays-down"        Cluster     Kill         Occasional;
    RollingRestart         "rolling-restart"          Cluster     Stop         Occasional;
    BelowMinIsr            "below-min-isr"            Cluster     Stop         Occasional;
    NewPartition           "new-partition"            Cluster     Other        Frequent;
    RetentionOvertakes     "retention-overtakes"      Cluster     Other        Frequent;
    TopicRecreated         "topic-recreated"          Cluster     Other        Occasional;
    RightRevoked           "right-revoked"            Cluster     Other        Frequent;
    BrokerReplaced         "broker-replaced"          Cluster     Other        Rare;
    MoveCancelled          "move-cancelled"           Cluster     Other        Rare;
    QuotaExceeded          "quota-exceeded"           Cluster     Delay        Rare;
    ZoneFails              "zone-fails"               Cluster     Kill         Occasional;
}
