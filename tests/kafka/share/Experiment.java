import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.LongFunction;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The steps of an experiment, which has a topic and a share group of its name. */
final class Experiment {
    /** Seconds to wait for records that must come. */
    static final int PATIENCE = 60;
    /** Seconds without a record after which none is expected. */
    static final int QUIET = 4;

    private static final Admin ADMIN = Admin.create(config());

    private final String name;
    private final List<AutoCloseable> clients = new ArrayList<>();
    private final KafkaProducer<String, String> producer;
    private long mark;

    Experiment(String name) {
        this.name = name;
        producer = producer();
    }

    static void createTopic(String topic, List<Integer> replicas, String... settings) throws Exception {
        ADMIN.createTopics(List.of(new NewTopic(topic, Map.of(0, replicas)).configs(pairs(settings)))).all().get();
    }

    /** Creates the topic with one batch, for a group that starts at its first record. */
    void prepare(int records, String... groupSettings) throws Exception {
        createTopic(name, List.of(1));
        configure("share.auto.offset.reset=earliest");
        configure(groupSettings);
        send(records);
    }

    void configure(String... settings) throws Exception {
        var changes = new ArrayList<AlterConfigOp>();
        pairs(settings).forEach((key, value) ->
            changes.add(new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET)));
        ADMIN.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, name), changes)).all().get();
    }

    KafkaProducer<String, String> producer(String... settings) {
        var config = config(settings);
        config.put("linger.ms", 30_000);
        var created = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        clients.add(created);
        return created;
    }

    void send(int records) {
        send(producer, records);
    }

    /** Sends one batch. */
    void send(KafkaProducer<String, String> sender, int records) {
        for (int index = 0; index < records; index++) {
            sender.send(new ProducerRecord<>(name, "key", "value"));
        }
        sender.flush();
    }

    /** The stored start offset and the lag. */
    String offsets() throws Exception {
        var groups = ADMIN.listShareGroupOffsets(Map.of(name, new ListShareGroupOffsetsSpec())).all().get();
        var stored = groups.get(name).get(new TopicPartition(name, 0));
        return stored == null ? "none" : "start " + stored.startOffset() + ", lag " + stored.lag().orElse(-1L);
    }

    /** The key, the value and the headers of each record of a topic. */
    static List<String> read(String topic) {
        var config = config("auto.offset.reset=earliest");
        try (var reader = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            var partition = new TopicPartition(topic, 0);
            reader.assign(List.of(partition));
            long end = reader.endOffsets(List.of(partition)).get(partition);
            var records = new ArrayList<String>();
            while (reader.position(partition) < end) {
                for (var record : reader.poll(Duration.ofSeconds(1))) {
                    var text = new StringBuilder(record.key() + ":" + record.value());
                    for (var header : record.headers()) {
                        text.append(" " + header.key() + "=" + new String(header.value(), StandardCharsets.UTF_8));
                    }
                    records.add(text.toString());
                }
            }
            return records;
        }
    }

    void see(String what, Object value) {
        System.out.println("see\t" + name + ": " + what + "\t" + value);
    }

    void mark() {
        mark = System.nanoTime();
    }

    double seconds() {
        return Math.round((System.nanoTime() - mark) / 1e7) / 100.0;
    }

    void time(String what) {
        System.out.println("time\t" + name + ": " + what + "\t" + seconds());
    }

    void close() throws Exception {
        for (var client : clients) {
            client.close();
        }
    }

    Member member(String... settings) {
        var config = config("group.id=" + name, "share.acknowledgement.mode=explicit");
        config.putAll(pairs(settings));
        var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(name));
        clients.add(consumer);
        return new Member(consumer);
    }

    static final class Member {
        private final KafkaShareConsumer<String, String> consumer;
        private ConsumerRecords<String, String> held = ConsumerRecords.empty();

        private Member(KafkaShareConsumer<String, String> consumer) {
            this.consumer = consumer;
        }

        /** Polls once. A delivery is shown as OFFSETxCOUNT. */
        String poll(int seconds) {
            held = consumer.poll(Duration.ofSeconds(seconds));
            var shown = new ArrayList<String>();
            held.forEach(record -> shown.add(record.offset() + "x" + record.deliveryCount().orElseThrow()));
            if (shown.size() > 4) {
                return shown.size() + " from " + shown.get(0) + " to " + shown.get(shown.size() - 1);
            }
            return shown.isEmpty() ? "none" : String.join(" ", shown);
        }

        /** Acknowledges the records of the last poll by their offsets, and returns the result of the commit. */
        String commit(LongFunction<AcknowledgeType> type) {
            held.forEach(record -> consumer.acknowledge(record, type.apply(record.offset())));
            var errors = consumer.commitSync().values().stream().flatMap(error -> error.stream());
            return errors.map(error -> error.getClass().getSimpleName()).findFirst().orElse("ok");
        }

        /** Polls and commits until no record comes. */
        List<String> drain(LongFunction<AcknowledgeType> type) {
            var polls = new ArrayList<String>();
            for (String polled = poll(PATIENCE); !held.isEmpty(); polled = poll(QUIET)) {
                polls.add(polled + " " + commit(type));
            }
            return polls;
        }

        void close() {
            consumer.close();
        }
    }

    private static Map<String, Object> config(String... settings) {
        var config = new HashMap<String, Object>(pairs(settings));
        config.put("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"));
        config.put("metric.reporters", "");
        return config;
    }

    private static Map<String, String> pairs(String... settings) {
        var pairs = new HashMap<String, String>();
        for (String setting : settings) {
            String[] parts = setting.split("=", 2);
            pairs.put(parts[0], parts[1]);
        }
        return pairs;
    }
}
