import java.util.Map;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.kafka.annotation.KafkaListener;

/** Stores each order in PostgreSQL through a connection pool, and retries until that succeeds. */
@EnableAutoConfiguration
public class Service {
    private final JdbcTemplate database;

    Service(JdbcTemplate database) {
        this.database = database;
    }

    public static void main(String[] args) {
        SpringApplication application = new SpringApplication(Service.class);
        application.setDefaultProperties(Map.of(
                "spring.datasource.url", "jdbc:postgresql://store:5432/postgres?user=postgres&socketTimeout=2",
                "spring.datasource.hikari.maximum-pool-size", 2,
                "spring.kafka.consumer.auto-offset-reset", "earliest",
                "logging.level.org.apache.kafka", "warn"));
        application.run(args);
    }

    @KafkaListener(topics = "orders", groupId = "service")
    void store(String order) throws InterruptedException {
        while (true) {
            try {
                database.update("INSERT INTO orders VALUES (?) ON CONFLICT DO NOTHING", order);
                return;
            } catch (DataAccessException error) {
                System.out.println(error.getMessage());
                Thread.sleep(300);
            }
        }
    }
}
