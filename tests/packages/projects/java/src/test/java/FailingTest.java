import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import trial.junit.TrialExtension;

/** The test must fail for one cluster, and the class for the other. */
class FailingTest {
    @RegisterExtension
    static final TrialExtension ofClass = new TrialExtension("fragile.toml");

    @RegisterExtension
    final TrialExtension ofTest = new TrialExtension("fragile.toml");

    @Test
    void loss() throws Exception {
        for (var kafka : List.of(ofClass, ofTest)) {
            Map<String, Object> config = Map.of("bootstrap.servers", kafka.bootstrapServers());
            try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
                producer.send(new ProducerRecord<>("orders", "lost")).get();
            }
            kafka.fault("wipe leader of orders/0");
        }
    }
}
