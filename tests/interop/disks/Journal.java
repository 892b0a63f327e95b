import static java.nio.file.StandardOpenOption.APPEND;
import static java.nio.file.StandardOpenOption.CREATE;
import static java.nio.file.StandardOpenOption.DSYNC;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Appends each order to a synced journal, and to a trace that is never synced. */
public final class Journal {
    private static final Path STATE = Path.of(System.getenv("TRIAL_STATE"));

    private Journal() {}

    public static void main(String[] args) throws InterruptedException {
        Map<String, Object> config = Map.of(
                "bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"),
                "group.id", "billing",
                "group.instance.id", "only",
                "auto.offset.reset", "earliest",
                "enable.auto.commit", false);
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders"));
            while (true) {
                var orders = consumer.poll(Duration.ofSeconds(1));
                for (var order : orders) {
                    while (!store(order.value())) {
                        Thread.sleep(200);
                    }
                }
                if (!orders.isEmpty()) {
                    consumer.commitSync();
                }
            }
        }
    }

    private static boolean store(String order) {
        try {
            // The first line break ends a line that a power loss has torn.
            Files.writeString(STATE.resolve("journal"), "\n" + order + "\n", CREATE, APPEND, DSYNC);
            Files.writeString(STATE.resolve("trace"), Instant.now() + "\n", CREATE, APPEND);
            return true;
        } catch (IOException error) {
            System.err.println(error);
            return false;
        }
    }
}
