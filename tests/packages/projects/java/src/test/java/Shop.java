import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.springframework.boot.autoconfigure.ImportAutoConfiguration;
import org.springframework.boot.autoconfigure.kafka.KafkaAutoConfiguration;
import org.springframework.kafka.annotation.KafkaListener;

@ImportAutoConfiguration(KafkaAutoConfiguration.class)
class Shop {
    final BlockingQueue<String> orders = new LinkedBlockingQueue<>();

    @KafkaListener(topics = "orders", groupId = "shop", properties = "auto.offset.reset=earliest")
    void receive(String order) {
        orders.add(order);
    }
}
