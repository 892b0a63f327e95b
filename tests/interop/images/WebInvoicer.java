import org.springframework.boot.autoconfigure.EnableAutoConfiguration;

/** The example `Invoicer` as services are usually deployed: with Tomcat, the actuator and all auto-configuration. */
@EnableAutoConfiguration
public class WebInvoicer {
    public static void main(String[] args) {
        System.setProperty("spring.main.sources", WebInvoicer.class.getName());
        // Releases before 0.8 give two instances one host.
        System.setProperty("server.port", "0");
        System.setProperty("server.address", "127.0.0.1");
        Invoicer.main(args);
    }
}
