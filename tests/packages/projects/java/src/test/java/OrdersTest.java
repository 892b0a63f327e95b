import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import trial.junit.TrialExtension;

class OrdersTest {
    @RegisterExtension
    final TrialExtension kafka = new TrialExtension("cluster.toml");

    @Test
    void ordersSurviveTheLeader() throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", kafka.bootstrapServers());
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            assertEquals(0, producer.send(new ProducerRecord<>("orders", "before")).get().offset());
            kafka.kill("leader of orders/0");
            assertEquals(1, producer.send(new ProducerRecord<>("orders", "after")).get().offset());
        }
    }
}
