import java.util.List;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.SaslAuthenticationException;
import org.apache.kafka.common.serialization.StringSerializer;

/** Logs in with Kafka's Java client. test_security.py describes the arguments and the output. */
final class Login {
    private static KafkaProducer<String, String> connect(String mechanism, String password) {
        String user = " required username=\"billing\" password=\"" + password + "\";";
        String module = switch (mechanism) {
            case "PLAIN" -> "plain.PlainLoginModule" + user;
            case "OAUTHBEARER" -> "oauthbearer.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub=billing;";
            default -> "scram.ScramLoginModule" + user;
        };
        Properties config = new Properties();
        config.put("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"));
        config.put("security.protocol", "SASL_SSL");
        config.put("sasl.mechanism", mechanism);
        config.put("sasl.jaas.config", "org.apache.kafka.common.security." + module);
        config.put("ssl.truststore.type", "PEM");
        config.put("ssl.truststore.location", System.getenv("TRIAL_CA"));
        config.put("ssl.keystore.type", "PEM");
        config.put("ssl.keystore.location", System.getenv("TRIAL_CREDENTIALS") + "/billing.pem");
        return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    }

    public static void main(String[] args) throws ExecutionException, InterruptedException {
        String password = System.getenv("KAFKA_PASSWORD");
        for (String mechanism : List.of("PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512", "OAUTHBEARER")) {
            try (var producer = connect(mechanism, password)) {
                for (int pause : List.of(0, Integer.parseInt(args[0]))) {
                    Thread.sleep(pause * 1000L);
                    long offset = producer.send(new ProducerRecord<>("orders", "order")).get().offset();
                    System.out.println(mechanism + " " + offset);
                }
            }
        }
        try (var producer = connect("PLAIN", "wrong " + password)) {
            producer.partitionsFor("orders");
        } catch (SaslAuthenticationException expected) {
            System.out.println("refused");
        }
    }
}
