import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.concurrent.TimeUnit;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;
import trial.junit.TrialExtension;

@SpringBootTest(classes = Shop.class)
@DirtiesContext
class ShopTest {
    @RegisterExtension
    static final TrialExtension kafka = new TrialExtension("cluster.toml");

    @DynamicPropertySource
    static void connect(DynamicPropertyRegistry properties) {
        properties.add("spring.kafka.bootstrap-servers", kafka::bootstrapServers);
    }

    @Test
    void ordersArrive(@Autowired KafkaTemplate<String, String> template, @Autowired Shop shop) throws Exception {
        template.send("orders", "before");
        assertEquals("before", shop.orders.poll(2, TimeUnit.MINUTES));
        kafka.kill("leader of orders/0");
        template.send("orders", "after");
        assertEquals("after", shop.orders.poll(2, TimeUnit.MINUTES));
    }
}
