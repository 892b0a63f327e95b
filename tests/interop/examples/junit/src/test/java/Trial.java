import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;

import java.io.BufferedReader;
import java.io.IOException;
import java.util.stream.Collectors;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/** Runs a cluster for each test, and fails the test if Trial finds a violation. */
final class Trial implements BeforeEachCallback, AfterEachCallback {
    String bootstrapServers;
    private String control;
    private Process process;
    private BufferedReader output;

    @Override
    public void beforeEach(ExtensionContext context) throws IOException {
        process = new ProcessBuilder("trial", "serve", "cluster.toml", "--port", "0").redirectErrorStream(true).start();
        output = process.inputReader();
        control = read("control=");
        bootstrapServers = read("bootstrap.servers=");
    }

    void fault(String fault) throws IOException, InterruptedException {
        assertEquals(0, new ProcessBuilder("trial", "fault", "--control", control, fault).start().waitFor(), fault);
    }

    @Override
    public void afterEach(ExtensionContext context) throws InterruptedException {
        process.toHandle().destroy(); // Heals the cluster and runs the checks.
        String verdict = output.lines().collect(Collectors.joining("\n"));
        assertEquals(0, process.waitFor(), verdict);
    }

    private String read(String prefix) throws IOException {
        String line;
        do {
            line = output.readLine();
            assertNotNull(line, "trial did not start");
        } while (!line.startsWith(prefix));
        return line.substring(prefix.length());
    }
}
