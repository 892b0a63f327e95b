//! The table of the kinds of derived faults. `docs/services.md` describes each of them.

/// How often a kind of fault shows a bug in an application, relative to the others.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) enum Weight {
    /// Client libraries handle the fault without the application's help.
    Rare = 1,
    /// The fault reaches the application, but straightforward code handles it correctly.
    Occasional = 3,
    /// The fault exercises an error or recovery path that tests seldom cover.
    Frequent = 8,
    /// The fault breaks straightforward code. The first pass aims it at several steps that move data.
    Classic = 20,
    /// The user explicitly asked for the fault.
    Requested = 200,
}

/// How often a deployment meets a kind of fault.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Frequency {
    /// Happens with every release or upgrade. A hunt starts with these kinds.
    Routine,
    /// Happens in ordinary incidents.
    Common,
    /// Never happens in many deployments. These kinds come late in the first pass.
    Seldom,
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

/// Where a fault happens. Cluster faults never overlap each other, so that Kafka's guarantees still hold.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Area {
    Service,
    Dependency,
    Input,
    Cluster,
}

impl Area {
    pub fn name(self) -> &'static str {
        match self {
            Area::Service => "service",
            Area::Dependency => "dependency",
            Area::Input => "input",
            Area::Cluster => "cluster",
        }
    }
}

macro_rules! kinds {
    ($($kind:ident $name:literal $area:ident $action:ident $weight:ident $frequency:ident;)*) => {
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
        pub(super) enum Kind {
            $($kind,)*
        }

        impl Kind {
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

            pub fn frequency(self) -> Frequency {
                match self {
                    $(Kind::$kind => Frequency::$frequency,)*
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

// The everyday kinds come first: findings are ranked in this order.
kinds! {
    RollingDeploy          "rolling-deploy"           Service     Stop         Occasional  Routine;
    InstanceCrashes        "instance-crashes"         Service     Kill         Occasional  Routine;
    LeaderCrashes          "leader-crashes"           Cluster     Kill         Occasional  Routine;
    CoordinatorCrashes     "coordinator-crashes"      Cluster     Kill         Occasional  Routine;
    ConnectionsReset       "connections-reset"        Service     Lose         Frequent    Routine;
    BrokerStops            "broker-stops"             Cluster     Stop         Occasional  Routine;
    RollingRestart         "rolling-restart"          Cluster     Stop         Occasional  Routine;

    StopAtStep             "stop-at-step"             Service     Stop         Occasional  Common;
    StopInBatch            "stop-in-batch"            Service     Stop         Frequent    Common;
    PartitionReturns       "partition-returns"        Service     Stop         Classic     Common;
    RebalanceInBatch       "rebalance-in-batch"       Service     Other        Frequent    Common;
    KillBeforeOutput       "kill-before-output"       Service     LoseAndKill  Classic     Common;
    KillBeforeCommit       "kill-before-commit"       Service     LoseAndKill  Classic     Common;
    KillBeforeCall         "kill-before-call"         Service     LoseAndKill  Frequent    Common;
    KillBeforeRequest      "kill-before-request"      Service     LoseAndKill  Rare        Common;
    KillAfterDelivery      "kill-after-delivery"      Service     Kill         Frequent    Common;
    KillAfterCommit        "kill-after-commit"        Service     Kill         Classic     Common;
    KillAfterCall          "kill-after-call"          Service     Kill         Classic     Common;
    KillAtStep             "kill-at-step"             Service     Kill         Occasional  Common;
    KillAtFirstRecord      "kill-at-first-record"     Service     Kill         Occasional  Common;
    StopAtFirstRecord      "stop-at-first-record"     Service     Stop         Frequent    Common;
    KillInBatch            "kill-in-batch"            Service     Kill         Classic     Common;
    KillInRewrite          "kill-in-rewrite"          Service     Kill         Classic     Common;
    ThreadsStall           "threads-stall"            Service     Delay        Classic     Common;

    CallRejected           "call-rejected"            Dependency  Other        Classic     Common;
    CallFails              "call-fails"               Dependency  Lose         Classic     Common;
    CallTimesOut           "call-times-out"           Dependency  Lose         Occasional  Common;
    CallLate               "call-late"                Dependency  Delay        Frequent    Common;
    ReplyLost              "reply-lost"               Dependency  Lose         Classic     Common;
    ReplyLate              "reply-late"               Dependency  Delay        Frequent    Common;
    DependencyDown         "dependency-down"          Dependency  Kill         Classic     Common;
    DependencyRestarts     "dependency-restarts"      Dependency  Kill         Occasional  Common;
    DependencyResets       "dependency-resets"        Dependency  Lose         Frequent    Common;
    DependencySlow         "dependency-slow"          Dependency  Delay        Frequent    Common;
    StartInOutage          "start-in-outage"          Dependency  Other        Occasional  Common;
    StartWithoutBrokers    "start-without-brokers"    Cluster     Other        Frequent    Common;

    BacklogFillsPoll       "backlog-fills-poll"       Input       Stop         Classic     Common;
    BacklogFillsBuffer     "backlog-fills-buffer"     Input       Stop         Frequent    Common;
    OffsetGaps             "offset-gaps"              Input       Other        Frequent    Common;
    OddRecords             "odd-records"              Input       Other        Requested   Common;
    FlakyNetwork           "flaky-network"            Service     Lose         Frequent    Common;
    SlowNetwork            "slow-network"             Service     Delay        Occasional  Common;
    BrokerFrozen           "broker-frozen"            Cluster     Pause        Occasional  Common;
    MessageLost            "message-lost"             Service     Lose         Classic     Common;
    MessageLate            "message-late"             Service     Delay        Occasional  Common;
    OutputTimesOut         "output-times-out"         Service     Lose         Classic     Common;
    AckLost                "ack-lost"                 Service     Lose         Frequent    Common;
    CommitTimesOut         "commit-times-out"         Service     Lose         Frequent    Common;
    MessageTimesOut        "message-times-out"        Service     Lose         Rare        Common;
    IdleConnections        "idle-connections"         Service     Lose         Rare        Common;
    BelowMinIsr            "below-min-isr"            Cluster     Stop         Occasional  Common;
    BrokerStaysDown        "broker-stays-down"        Cluster     Kill         Frequent    Common;

    StopWhileBlocked       "stop-while-blocked"       Service     Stop         Frequent    Common;
    KillWhenOvertaken      "kill-when-overtaken"      Service     LoseAndKill  Classic     Common;
    RebalanceWhileBlocked  "rebalance-while-blocked"  Service     Other        Frequent    Common;
    RebalanceWhilePaused   "rebalance-while-paused"   Service     Other        Frequent    Common;
    FailoverWhilePaused    "failover-while-paused"    Cluster     Other        Frequent    Common;
    RebalanceInRestore     "rebalance-in-restore"     Service     Other        Frequent    Common;
    KillInRestore          "kill-in-restore"          Service     Kill         Occasional  Common;
    ResetInRebalance       "reset-in-rebalance"       Service     Lose         Frequent    Common;
    FailoverInRebalance    "failover-in-rebalance"    Cluster     Other        Frequent    Common;
    KillInRebalance        "kill-in-rebalance"        Service     Kill         Occasional  Common;
    RebalanceInFailover    "rebalance-in-failover"    Cluster     Other        Frequent    Common;
    FailoverInReplication  "failover-in-replication"  Cluster     Other        Frequent    Common;
    CommitAfterTakeover    "commit-after-takeover"    Service     Pause        Frequent    Common;
    BacklogInOutage        "backlog-in-outage"        Dependency  Other        Frequent    Common;

    Zombie                 "zombie"                   Service     Pause        Frequent    Common;
    ZombieAfterRead        "zombie-after-read"        Service     Pause        Classic     Common;
    PowerLoss              "power-loss"               Service     Kill         Classic     Common;
    OutputFails            "output-fails"             Service     Lose         Frequent    Common;
    ClusterUnreachable     "cluster-unreachable"      Service     Lose         Frequent    Common;
    ClusterRestarts        "cluster-restarts"         Cluster     Kill         Frequent    Common;
    LongOutage             "long-outage"              Dependency  Other        Frequent    Common;
    NewPartition           "new-partition"            Cluster     Other        Frequent    Common;

    DependencyFrozen       "dependency-frozen"        Dependency  Pause        Occasional  Seldom;
    DependencyUnreachable  "dependency-unreachable"   Dependency  Lose         Occasional  Seldom;
    ServiceStaysDown       "service-stays-down"       Input       Stop         Occasional  Seldom;
    CrashInWrite           "crash-in-write"           Service     Kill         Occasional  Seldom;
    DiskFull               "disk-full"                Service     Lose         Frequent    Seldom;
    DiskError              "disk-error"               Service     Lose         Occasional  Seldom;
    DiskStuck              "disk-stuck"               Service     Pause        Occasional  Seldom;
    DiskSlow               "disk-slow"                Service     Delay        Rare        Seldom;
    BrokerReplaced         "broker-replaced"          Cluster     Other        Rare        Seldom;
    QuotaExceeded          "quota-exceeded"           Cluster     Delay        Rare        Seldom;
    ZoneFails              "zone-fails"               Cluster     Kill         Occasional  Seldom;
    RightRevoked           "right-revoked"            Cluster     Other        Frequent    Seldom;
    RetentionOvertakes     "retention-overtakes"      Cluster     Other        Frequent    Seldom;
    TopicRecreated         "topic-recreated"          Cluster     Other        Occasional  Seldom;
    MoveCancelled          "move-cancelled"           Cluster     Other        Rare        Seldom;
}

impl Kind {
    /// Whether the first pass aims this kind at every program, since each has its own start-up and shutdown code.
    pub fn is_for_each_program(self) -> bool {
        matches!(
            self,
            Kind::RollingDeploy | Kind::InstanceCrashes | Kind::StartWithoutBrokers
        )
    }

    /// Whether this kind needs the usual load throughout, because it affects each record or builds up a backlog.
    pub fn needs_steady_load(self) -> bool {
        matches!(
            self,
            Kind::ThreadsStall
                | Kind::FlakyNetwork
                | Kind::SlowNetwork
                | Kind::DependencySlow
                | Kind::DiskSlow
                | Kind::QuotaExceeded
                | Kind::OffsetGaps
                | Kind::OddRecords
                | Kind::RetentionOvertakes
                | Kind::ServiceStaysDown
                | Kind::FailoverInReplication
        )
    }

    /// Whether this kind injects a second fault during the recovery from the first.
    pub fn is_combination(self) -> bool {
        matches!(
            self,
            Kind::RebalanceWhilePaused
                | Kind::FailoverWhilePaused
                | Kind::RebalanceInRestore
                | Kind::KillInRestore
                | Kind::ResetInRebalance
                | Kind::FailoverInRebalance
                | Kind::KillInRebalance
                | Kind::RebalanceInFailover
                | Kind::FailoverInReplication
                | Kind::CommitAfterTakeover
        )
    }
}
