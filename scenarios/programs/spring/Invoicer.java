import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.autoconfigure.kafka.KafkaAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.listener.BatchListenerFailedException;
import org.springframework.kafka.listener.DefaultErrorHandler;
import org.springframework.kafka.listener.MessageListenerContainer;
import org.springframework.util.backoff.FixedBackOff;

/** Writes an invoice for each order. Its producer gives up early, and the container retries the batch. */
@ImportAutoConfiguration(KafkaAutoConfiguration.class)
public class Invoicer {
    private final KafkaTemplate<String, String> template;
    private final String bug;

    Invoicer(KafkaTemplate<String, String> template, @Value("${bug:}") String bug) {
        this.template = template;
        this.bug = bug;
    }

    public static void main(String[] args) {
        SpringApplication application = new SpringApplication(Invoicer.class);
        application.setDefaultProperties(Map.of(
                "spring.kafka.bootstrap-servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"),
                "spring.kafka.consumer.auto-offset-reset", "earliest",
                "spring.kafka.consumer.properties.session.timeout.ms", 6000,
                "spring.kafka.consumer.heartbeat-interval", "1s",
                "spring.kafka.producer.properties.request.timeout.ms", 2000,
                "spring.kafka.producer.properties.delivery.timeout.ms", 3000,
                // By default, the container stops for good when a right is denied.
                "spring.kafka.listener.auth-exception-retry-interval", "2s",
                "spring.main.banner-mode", "off",
                "logging.level.org.apache.kafka", "error",
                "logging.level.org.springframework.kafka.support", "off"));
        application.run(args);
    }

    @Bean
    static DefaultErrorHandler errorHandler(@Value("${bug:}") String bug) {
        if (bug.equals("default-handler")) {
            return new DefaultErrorHandler();
        }
        var backOff = new FixedBackOff(1000, FixedBackOff.UNLIMITED_ATTEMPTS);
        if (bug.equals("memory-retry")) {
            return new DefaultErrorHandler(backOff);
        }
        // Only a BatchListenerFailedException makes the container seek back. After any other, such as a failed commit,
        // it retries the batch in memory, and commits it even if it has lost the partitions meanwhile.
        return new DefaultErrorHandler(backOff) {
            @Override
            public void handleBatch(Exception error, ConsumerRecords<?, ?> batch, Consumer<?, ?> consumer,
                    MessageListenerContainer container, Runnable listener) {
                var seekBack = new BatchListenerFailedException("batch failed", error, 0);
                super.handleBatch(seekBack, batch, consumer, container, listener);
            }
        };
    }

    @KafkaListener(topics = "orders", groupId = "billing", batch = "true")
    void bill(List<ConsumerRecord<String, String>> orders) {
        var sends = orders.stream().map(order -> template.send("invoices", order.key(), order.value())).toList();
        if (!bug.equals("fire-and-forget")) {
            sends.forEach(CompletableFuture::join);
        }
    }
}
