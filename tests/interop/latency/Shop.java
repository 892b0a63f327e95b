import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Sends 30 orders a second for 45 seconds, and prints the time from each call of send to its callback. */
public final class Shop {
    private Shop() {}

    public static void main(String[] args) throws InterruptedException {
        Map<String, Object> config = Map.of("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"));
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            for (int order = 0; order < 30 * 45; order++) {
                long sent = System.nanoTime();
                producer.send(new ProducerRecord<>("orders", "key-" + order, "order " + order), (metadata, error) -> {
                    if (error == null) {
                        System.out.println("latency_ms " + (System.nanoTime() - sent) / 1e6);
                    }
                });
                Thread.sleep(33);
            }
        }
    }
}
