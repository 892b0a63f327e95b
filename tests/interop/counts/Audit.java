import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Sends numbered orders for 40 seconds, reads the topic back, and logs every record. Arguments are producer settings. */
public final class Audit {
    private static final Map<String, Object> CLUSTER =
            Map.of("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"));

    private Audit() {}

    public static void main(String[] args) throws InterruptedException {
        produce(args);
        // With acks=1, the last records are not committed yet.
        Thread.sleep(2000);
        consume();
    }

    private static void produce(String[] settings) throws InterruptedException {
        var config = new HashMap<>(CLUSTER);
        for (String setting : settings) {
            String[] parts = setting.split("=");
            config.put(parts[0], parts[1]);
        }
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            for (int number = 0; number < 1000; number++) {
                String order = Integer.toString(number);
                producer.send(
                        new ProducerRecord<>("orders", order, order),
                        (metadata, error) -> System.out.println((error == null ? "acked " : "failed ") + order));
                Thread.sleep(40);
            }
        }
    }

    private static void consume() {
        try (var consumer = new KafkaConsumer<>(CLUSTER, new StringDeserializer(), new StringDeserializer())) {
            var partitions = consumer.partitionsFor("orders").stream()
                    .map(info -> new TopicPartition(info.topic(), info.partition()))
                    .toList();
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            var ends = consumer.endOffsets(partitions);
            while (partitions.stream().anyMatch(partition -> consumer.position(partition) < ends.get(partition))) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    System.out.println("read " + record.partition() + " " + record.value());
                }
            }
        }
    }
}
