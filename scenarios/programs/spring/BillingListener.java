import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;

/** Writes an invoice for each order with a Spring Boot listener. The container commits when the listener returns. */
@EnableAutoConfiguration
public class BillingListener {
    private static final ObjectMapper JSON = new ObjectMapper();
    private final KafkaTemplate<String, String> template;

    BillingListener(KafkaTemplate<String, String> template) {
        this.template = template;
    }

    public static void main(String[] args) {
        SpringApplication application = new SpringApplication(BillingListener.class);
        application.setDefaultProperties(Map.of(
                "spring.kafka.bootstrap-servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"),
                "spring.kafka.consumer.auto-offset-reset", "earliest",
                "spring.kafka.consumer.properties.session.timeout.ms", 6000,
                "spring.kafka.consumer.heartbeat-interval", "1s",
                "spring.main.banner-mode", "off",
                "logging.level.org.apache.kafka", "warn"));
        application.run(args);
    }

    @KafkaListener(topics = "orders", groupId = "billing", batch = "true")
    void bill(List<ConsumerRecord<String, String>> orders) throws IOException {
        List<CompletableFuture<?>> sends = new ArrayList<>();
        for (ConsumerRecord<String, String> order : orders) {
            JsonNode fields = JSON.readTree(order.value());
            String invoice = JSON.writeValueAsString(Map.of("order", fields.get("order"), "due", fields.get("amount")));
            sends.add(template.send("invoices", order.key(), invoice));
        }
        sends.forEach(CompletableFuture::join);
    }
}
