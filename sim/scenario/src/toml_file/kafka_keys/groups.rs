//! The settings that Trial does not model, grouped by reason.

use super::definitions::matches;

/// The consequence of ignoring a non-default value of a setting.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Effect {
    /// No consequence that a trial can show. Using the setting gives a note.
    None,
    /// Results are less precise. Using the setting gives a warning.
    Minor,
    /// A scenario could pass although it would fail on Kafka. Using the setting is an error.
    Major,
}

/// Settings that are not modelled for the same reason.
pub struct Group {
    pub effect: Effect,
    /// Why the settings are not modelled, as shown to users.
    pub reason: &'static str,
    /// Names and patterns, separated by spaces.
    names: &'static str,
}

/// The first group that matches `name`.
pub fn of(name: &str) -> Option<&'static Group> {
    let has = |group: &&Group| group.names.split(' ').any(|pattern| matches(pattern, name));
    GROUPS.iter().find(has)
}

const fn group(effect: Effect, reason: &'static str, names: &'static str) -> Group {
    Group { effect, reason, names }
}

/// The reason given for security settings, whose values may be secret.
pub const SECURITY: &str = "only `[security]` sets up TLS and SASL, and only `[authorizer]` turns on ACLs";

const GROUPS: &[Group] = &[
    group(
        Effect::Major,
        "Trial has no two-phase commit (KIP-939)",
        "transaction.two.phase.commit.enable",
    ),
    group(
        Effect::Major,
        "a scenario sets client quotas in `[[quotas]]`",
        "*_byte_rate quota.*.default",
    ),
    group(
        Effect::Major,
        "a scenario sets replication throttles with the fault `throttle_replication`, or the `throttle` of `reassign`",
        "*.throttled.rate *.throttled.replicas",
    ),
    group(
        Effect::Major,
        "Trial limits only the byte rates of clients and of replication",
        "*_rate request_percentage *.io.max.bytes.per.second client.quota.callback.class max.connection*",
    ),
    group(
        Effect::Major,
        "Trial has no tiered storage",
        "remote.storage.enable remote.log.storage.system.enable",
    ),
    group(
        Effect::Major,
        "a scenario sets `message.timestamp.before.max.ms` and `message.timestamp.after.max.ms`",
        "*message.timestamp.difference.max.ms",
    ),
    group(
        Effect::Major,
        "a trial cannot run plugins",
        "*.policy.class.name group.consumer.assignors",
    ),
    group(
        Effect::Major,
        "a trial always has Kafka's default",
        "delete.topic.enable internal.* topic.blacklist queuing.strategy enable.gapless.guarantee offset.store.method \
         cordoned.log.dirs controller.quorum.auto.join.enable eligible.leader.replicas.enable \
         group.coordinator.new.enable",
    ),
    group(
        Effect::None,
        SECURITY,
        "ssl.* sasl.* security.* https.* enable.ssl.* enable.sasl.* listener.name.* listener.security.protocol.map \
         delegation.token.* authorizer.class.name principal.builder.class super.users allow.everyone.if.no.acl.found \
         connections.max.reauth.ms connection.failed.authentication.delay.ms basic.auth.* schema.registry.basic.* \
         password.encoder.*",
    ),
    group(
        Effect::None,
        "a trial assigns roles, ids, addresses and directories itself",
        "*bootstrap.servers metadata.broker.list *listeners inter.broker.listener.name controller.listener.names \
         controller.quorum.voters process.roles node.id broker.id client.dns.lookup broker.address.* *log.dir log.dirs \
         metadata.recovery.* metadata.cluster.check.enable bootstrap.resolve.timeout.ms",
    ),
    group(
        Effect::None,
        "a trial generates its records, and runs no serializers or interceptors",
        "*serializer interceptor.classes plugin.library.paths schema.registry.* specific.avro.reader \
         auto.register.schemas",
    ),
    group(
        Effect::None,
        "a trial has its own metrics and logs",
        "metric* kafka.metrics.* enable.metrics.push telemetry.max.bytes controller.performance.* debug log_level \
         log.queue log.thread.name log.connection.close statistics.interval.ms enabled_events auto.include.jmx.reporter",
    ),
    group(
        Effect::None,
        "only streams groups use it, and a scenario has none",
        "group.streams.*",
    ),
    group(
        Effect::None,
        "a trial's share groups depend on `cluster.version` alone, and use Kafka's own classes",
        "group.share.enable group.share.assignors group.share.persister.class.name group.share.dlq.manager.class.name",
    ),
    group(
        Effect::None,
        "only tiered storage uses it, and a scenario has none",
        "remote.* local.retention.* log.local.retention.* log.remote.* follower.fetch.last.tiered.offset.enable",
    ),
    group(Effect::None, "only consumers use it", "client.rack"),
    group(
        Effect::None,
        "only quotas that Trial does not have use it",
        "*quota.window.num *quota.window.size.seconds",
    ),
    group(
        Effect::Minor,
        "Trial has no ZooKeeper, so `broker.session.timeout.ms` decides when a crashed broker is replaced",
        "zookeeper.session.timeout.ms",
    ),
    group(
        Effect::None,
        "Trial has neither ZooKeeper nor the record formats before Kafka 0.11",
        "zookeeper.* broker.id.generation.enable reserved.broker.max.id control.plane.listener.name \
         inter.broker.protocol.version *message.format.version *message.downconversion.enable \
         leader.imbalance.per.broker.percentage controlled.shutdown.*",
    ),
    group(
        Effect::None,
        "it tunes threads, memory or sockets in ways that a trial does not simulate",
        "background.threads num.recovery.threads.per.data.dir num.replica.alter.log.dirs.threads \
         group.coordinator.threads *.purge.interval.requests *preallocate *.buffer.size *.buffer.load.factor \
         socket.listen.backlog.size socket.keepalive.enable socket.nagle.disable message.copy.max.bytes \
         group.coordinator.background.threads *.cached.buffer.max.bytes share.coordinator.threads \
         share.coordinator.state.topic.compression.codec group.share.assignor.offload.enable",
    ),
    group(
        Effect::None,
        "it changes nothing for a scenario's programs",
        "exclude.internal.topics max.in.flight* api.version.* broker.version.fallback builtin.features enable.random.seed \
         enable.partition.eof delivery.report.only.error produce.offset.report consume.callback.max.messages \
         auto.commit.enable offset.store.* group.protocol.type message.max.bytes socket.blocking.max.ms \
         reconnect.backoff.jitter.ms topic.metadata.refresh.fast.cnt topic.metadata.refresh.sparse",
    ),
    group(
        Effect::Minor,
        "Trial's clients fetch ahead, back off and choose partitions as they do by default",
        "queue.buffering.backpressure.threshold queued.min.messages queued.max.messages.kbytes fetch.queue.backoff.ms fetch.error.backoff.ms \
         receive.message.max.bytes sticky.partitioning.linger.ms coordinator.query.interval.ms socket.max.fails \
         topic.metadata.*",
    ),
    group(
        Effect::Minor,
        "a trial has Kafka's default",
        "compression.*level metadata.* queued.max.* socket.request.max.bytes max.request.partition.size.limit \
         server.max.startup.time.ms unstable.* log.cleaner.threads log.dir.failure.timeout.ms *.checkpoint.interval.ms \
         log.roll.jitter.* offsets.topic.compression.codec group.coordinator.rebalance.protocols \
         allow.auto.create.topics check.crcs controller.quorum.fetch.* *.assignor.offload.enable config.providers \
         buffer.memory.allocation.strategy partitioner.rack.aware errors.deadletterqueue.* offsets.commit.required.acks",
    ),
];
