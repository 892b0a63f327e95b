import static org.apache.kafka.common.acl.AclOperation.READ;
import static org.apache.kafka.common.acl.AclPermissionType.ALLOW;

import java.lang.reflect.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.quota.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.serialization.*;

/** Calls every method of Kafka's admin client, and fails if one is left out or has an unexpected result. */
@SuppressWarnings({"deprecation", "removal"})
public final class AdminCalls {
    /** These send no admin request. */
    private static final Set<String> LOCAL = Set.of(
            "create", "metrics", "clientInstanceId",
            "registerMetricForSubscription", "unregisterMetricFromSubscription");
    private static final TopicPartition AUDIT = new TopicPartition("audit", 0);
    private static final TopicPartition ORDERS = new TopicPartition("orders", 0);
    private static Admin admin;

    public static void main(String[] args) throws Exception {
        Set<String> uncalled = new TreeSet<>();
        Arrays.stream(Admin.class.getMethods()).forEach(method -> uncalled.add(method.getName()));
        uncalled.removeAll(LOCAL);
        int total = uncalled.size();
        Admin client = Admin.create(config(Map.of()));
        admin = (Admin) Proxy.newProxyInstance(
                Admin.class.getClassLoader(), new Class<?>[] {Admin.class}, (proxy, method, arguments) -> {
                    uncalled.remove(method.getName());
                    return method.invoke(client, arguments);
                });

        topics();
        configs();
        acls(Boolean.parseBoolean(args[0]));
        replicas();
        transactions();
        consumerGroup("classic");
        consumerGroup("consumer");
        shareGroup();
        cluster();
        absentFeatures();
        deletions();
        admin.close();
        equal(Set.of(), uncalled);
        System.out.println("called all " + total + " methods");
    }

    private static void topics() throws Exception {
        change(admin.createTopics(List.of(new NewTopic("audit", 2, (short) 2))).all());
        change(admin.createPartitions(
                Map.of("audit", NewPartitions.increaseTo(3), "orders", NewPartitions.increaseTo(3))).all());
        equal(Set.of("audit", "orders"), admin.listTopics().names().get());
        equal(3, partitions("audit").size());
    }

    private static void configs() throws Exception {
        set(ConfigResource.Type.TOPIC, "orders", "retention.ms", "3600000");
        set(ConfigResource.Type.BROKER, "", "message.max.bytes", "500000");
        set(ConfigResource.Type.BROKER, "2", "log.retention.ms", "7200000");
        set(ConfigResource.Type.GROUP, "queue", "share.auto.offset.reset", "earliest");
        var orders = new ConfigResource(ConfigResource.Type.TOPIC, "orders");
        equal(true, admin.listConfigResources().all().get().contains(orders));
        equal(0, admin.listClientMetricsResources().all().get().size());

        var entity = new ClientQuotaEntity(Map.of(ClientQuotaEntity.CLIENT_ID, "producer"));
        var limit = new ClientQuotaAlteration.Op("producer_byte_rate", 1e6);
        change(admin.alterClientQuotas(List.of(new ClientQuotaAlteration(entity, List.of(limit)))).all());
        equal(Set.of(entity), admin.describeClientQuotas(ClientQuotaFilter.all()).entities().get().keySet());
    }

    private static void acls(boolean hasAuthorizer) throws Exception {
        var acl = new AclBinding(
                new ResourcePattern(ResourceType.TOPIC, "audit", PatternType.LITERAL),
                new AccessControlEntry("User:ann", "*", READ, ALLOW));
        if (hasAuthorizer) {
            change(admin.createAcls(List.of(acl)).all());
            equal(List.of(acl), List.copyOf(admin.describeAcls(acl.toFilter()).values().get()));
            equal(List.of(acl), List.copyOf(admin.deleteAcls(List.of(acl.toFilter())).all().get()));
        } else {
            fails(SecurityDisabledException.class, admin.createAcls(List.of(acl)).all());
            fails(SecurityDisabledException.class, admin.describeAcls(acl.toFilter()).values());
            fails(SecurityDisabledException.class, admin.deleteAcls(List.of(acl.toFilter())).all());
        }
    }

    /** Replaces a follower of a partition under load, and makes the new replica its leader. */
    private static void replicas() throws Exception {
        var before = partitions("orders").get(0);
        var unused = new TreeSet<>(Set.of(1, 2, 3));
        before.replicas().forEach(node -> unused.remove(node.id()));
        int added = unused.first();
        var target = new NewPartitionReassignment(List.of(added, before.leader().id()));
        change(admin.alterPartitionReassignments(Map.of(ORDERS, Optional.of(target))).all());
        while (!admin.listPartitionReassignments().reassignments().get().isEmpty()) {
            Thread.sleep(500);
        }
        change(admin.electLeaders(ElectionType.PREFERRED, Set.of(ORDERS)).all());
        equal(added, partitions("orders").get(0).leader().id());

        var replica = new TopicPartitionReplica("orders", 0, added);
        var described = admin.describeReplicaLogDirs(List.of(replica)).all().get();
        String folder = described.get(replica).getCurrentReplicaLogDir();
        equal(Set.of(folder), admin.describeLogDirs(List.of(added)).allDescriptions().get().get(added).keySet());
        change(admin.alterReplicaLogDirs(Map.of(replica, folder)).all());
    }

    private static void transactions() throws Exception {
        try (var producer = openTransaction("committed")) {
            equal(1, admin.listTransactions().all().get().size());
            equal(TransactionState.ONGOING, state("committed"));
            producer.commitTransaction();
        }
        openTransaction("fenced").close(Duration.ZERO);
        change(admin.fenceProducers(List.of("fenced")).all());
        equal(TransactionState.EMPTY, state("fenced"));

        openTransaction("abandoned").close(Duration.ZERO);
        var open = openProducers().get(0);
        change(admin.abortTransaction(
                new AbortTransactionSpec(AUDIT, open.producerId(), (short) open.producerEpoch(), 0)).all());
        equal(List.of(), openProducers());
        change(admin.forceTerminateTransaction("abandoned").result());
        equal(TransactionState.EMPTY, state("abandoned"));
    }

    /** The group is named after its protocol. Its member is static, and so stays in it after closing. */
    private static void consumerGroup(String group) throws Exception {
        var settings = config(Map.of(
                "group.id", group, "group.protocol", group, "group.instance.id", "one",
                "auto.offset.reset", "earliest"));
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("audit"));
            equal(false, consumer.poll(Duration.ofSeconds(30)).isEmpty());
            consumer.commitSync();
            equal(1, admin.describeConsumerGroups(List.of(group)).all().get().get(group).members().size());
            if (group.equals("classic")) {
                equal(1, admin.describeClassicGroups(List.of(group)).all().get().get(group).members().size());
            }
            fails(GroupNotEmptyException.class, admin.deleteConsumerGroups(List.of(group)).all());
        }
        equal(2, admin.listConsumerGroups().all().get().size());
        change(admin.removeMembersFromConsumerGroup(group, new RemoveMembersFromConsumerGroupOptions()).all());
        change(admin.alterConsumerGroupOffsets(group, Map.of(AUDIT, new OffsetAndMetadata(1))).all());
        equal(1L, admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get().get(AUDIT).offset());
        change(admin.deleteConsumerGroupOffsets(group, Set.of(AUDIT)).all());
        change(admin.deleteConsumerGroups(List.of(group)).all());
    }

    private static void shareGroup() throws Exception {
        var settings = config(Map.of("group.id", "queue"));
        try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("audit"));
            equal(false, consumer.poll(Duration.ofSeconds(30)).isEmpty());
            consumer.commitSync();
            equal(1, admin.describeShareGroups(List.of("queue")).all().get().get("queue").members().size());
        }
        equal(2, admin.listGroups().all().get().size());
        change(admin.alterShareGroupOffsets("queue", Map.of(AUDIT, 1L)).all());
        var offsets = admin.listShareGroupOffsets(Map.of("queue", new ListShareGroupOffsetsSpec())).all().get();
        equal(1L, offsets.get("queue").get(AUDIT).startOffset());
        change(admin.deleteShareGroupOffsets("queue", Set.of("audit")).all());
        change(admin.deleteShareGroups(List.of("queue")).all());
    }

    private static void cluster() throws Exception {
        equal(3, admin.describeCluster().nodes().get().size());
        equal(3, admin.describeMetadataQuorum().quorumInfo().get().voters().size());
        equal(true, admin.describeFeatures().featureMetadata().get().finalizedFeatures().containsKey("share.version"));
        equal(Map.of(), admin.describeUserScramCredentials().all().get());
        fails(BrokerIdNotRegisteredException.class, admin.unregisterBroker(9).all());
    }

    private static void absentFeatures() throws Exception {
        var refused = UnsupportedByAuthenticationException.class;
        fails(refused, admin.createDelegationToken().delegationToken());
        fails(refused, admin.describeDelegationToken().delegationTokens());
        fails(refused, admin.renewDelegationToken(new byte[1]).expiryTimestamp());
        fails(refused, admin.expireDelegationToken(new byte[1]).expiryTimestamp());

        var absent = UnsupportedVersionException.class;
        var deletion = new UserScramCredentialDeletion("ann", ScramMechanism.SCRAM_SHA_256);
        var upgrade = new FeatureUpdate((short) 1, FeatureUpdate.UpgradeType.UPGRADE);
        var endpoint = new RaftVoterEndpoint("CONTROLLER", "localhost", 9093);
        fails(absent, admin.alterUserScramCredentials(List.of(deletion)).all());
        fails(absent, admin.updateFeatures(Map.of("kraft.version", upgrade)).all());
        fails(absent, admin.addRaftVoter(9, Uuid.ONE_UUID, Set.of(endpoint)).all());
        fails(absent, admin.removeRaftVoter(9, Uuid.ONE_UUID).all());
        fails(absent, admin.unregisterController(9).all());
        fails(absent, admin.describeStreamsGroups(List.of("app")).all());

        // The other calls for streams groups send the requests of consumer groups.
        change(admin.alterStreamsGroupOffsets("app", Map.of(AUDIT, new OffsetAndMetadata(1))).all());
        var offsets = admin.listStreamsGroupOffsets(Map.of("app", new ListStreamsGroupOffsetsSpec())).all().get();
        equal(1L, offsets.get("app").get(AUDIT).offset());
        change(admin.deleteStreamsGroupOffsets("app", Set.of(AUDIT)).all());
        change(admin.deleteStreamsGroups(List.of("app")).all());
    }

    private static void deletions() throws Exception {
        change(admin.deleteRecords(Map.of(AUDIT, RecordsToDelete.beforeOffset(2))).all());
        equal(2L, admin.listOffsets(Map.of(AUDIT, OffsetSpec.earliest())).all().get().get(AUDIT).offset());
        change(admin.deleteTopics(List.of("audit")).all());
        equal(Set.of("orders"), admin.listTopics().names().get());
    }

    private static void set(ConfigResource.Type type, String name, String key, String value) throws Exception {
        var resource = new ConfigResource(type, name);
        var operation = new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET);
        change(admin.incrementalAlterConfigs(Map.of(resource, List.of(operation))).all());
        equal(value, admin.describeConfigs(List.of(resource)).all().get().get(resource).get(key).value());
    }

    private static List<TopicPartitionInfo> partitions(String topic) throws Exception {
        return admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions();
    }

    private static Producer<String, String> openTransaction(String id) throws Exception {
        var settings = config(Map.of("transactional.id", id));
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        producer.beginTransaction();
        producer.send(new ProducerRecord<>("audit", 0, id, id)).get();
        return producer;
    }

    private static List<ProducerState> openProducers() throws Exception {
        var producers = admin.describeProducers(List.of(AUDIT)).all().get().get(AUDIT).activeProducers();
        return producers.stream().filter(producer -> producer.currentTransactionStartOffset().isPresent()).toList();
    }

    private static TransactionState state(String id) throws Exception {
        return admin.describeTransactions(List.of(id)).description(id).get().state();
    }

    private static Map<String, Object> config(Map<String, Object> settings) {
        var config = new HashMap<>(settings);
        config.put("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"));
        return config;
    }

    /** Waits for the response, and then for a second of virtual time, in which every broker learns of the change. */
    private static void change(KafkaFuture<?> result) throws Exception {
        result.get();
        Thread.sleep(1000);
    }

    private static void fails(Class<?> expected, KafkaFuture<?> result) throws InterruptedException {
        try {
            throw new AssertionError("expected " + expected + ", got " + result.get());
        } catch (ExecutionException error) {
            equal(expected, error.getCause().getClass());
        }
    }

    private static void equal(Object expected, Object actual) {
        if (!expected.equals(actual)) {
            throw new AssertionError("expected " + expected + ", got " + actual);
        }
    }
}
