import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Copies orders to invoices, and renews an order's lock until its invoice is written. That needs ShareFetch 2. */
public final class ShareBilling {
    private ShareBilling() {}

    public static void main(String[] args) throws InterruptedException, ExecutionException {
        String servers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
        Map<String, Object> producerConfig = Map.of("bootstrap.servers", servers);
        Map<String, Object> config = Map.of(
                "bootstrap.servers", servers,
                "group.id", "billing",
                "share.acknowledgement.mode", "explicit",
                "share.acquire.mode", "record_limit",
                "max.poll.records", 20);
        Map<String, Future<RecordMetadata>> sends = new HashMap<>();

        try (var producer = new KafkaProducer<>(producerConfig, new StringSerializer(), new StringSerializer());
                var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders"));
            while (true) {
                for (var order : consumer.poll(Duration.ofMillis(200))) {
                    var send = sends.computeIfAbsent(
                            order.value(), value -> producer.send(new ProducerRecord<>("invoices", order.key(), value)));
                    if (send.isDone()) {
                        sends.remove(order.value()).get();
                        consumer.acknowledge(order, AcknowledgeType.ACCEPT);
                    } else {
                        consumer.acknowledge(order, AcknowledgeType.RENEW);
                    }
                }
                // A renewed order returns at once.
                Thread.sleep(100);
            }
        }
    }
}
