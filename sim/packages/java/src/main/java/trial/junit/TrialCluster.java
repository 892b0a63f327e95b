package trial.junit;

import com.fasterxml.jackson.jr.ob.JSON;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.util.List;
import java.util.Map;
import java.util.NavigableSet;
import java.util.Optional;
import java.util.TreeSet;

/**
 * A cluster on free ports, which starts when it is first used. {@link TrialExtension} ties it to a test.
 *
 * <p>Inside {@code run --exec} it uses that trial's cluster instead, and the run gives the verdict.
 */
public class TrialCluster implements AutoCloseable {
    private static final boolean IS_IN_EXEC = System.getenv("TRIAL_PROGRAM") != null;

    private final List<String> arguments;
    private NavigableSet<Integer> faults = new TreeSet<>();
    private Server server;
    private boolean isStopped;

    /** Takes the arguments of {@code trial serve}: a scenario file, if any, and further flags. */
    public TrialCluster(String... arguments) {
        this.arguments = List.of(arguments);
    }

    /** The variables that {@code run --exec} gives a program, such as {@code KAFKA_BOOTSTRAP_SERVERS}. */
    public synchronized Map<String, String> environment() {
        if (IS_IN_EXEC) {
            return System.getenv();
        }
        if (server == null) {
            start("test");
        }
        return Map.copyOf(server.environment);
    }

    /** The value of a client's {@code bootstrap.servers}. */
    public String bootstrapServers() {
        return environment().get("KAFKA_BOOTSTRAP_SERVERS");
    }

    /** Injects any fault, as {@code trial fault} takes it: {@code "wipe broker 2 for 5s"}. */
    public Fault fault(String fault) {
        return fault(Map.of("fault", fault));
    }

    /** Injects any fault, from the keys of a {@code [[faults]]} entry. */
    public synchronized Fault fault(Map<String, ?> keys) {
        Map<String, Object> state = call("POST", "/faults", keys);
        int first = (Integer) state.get("injected");
        int end = (Integer) state.get("next_fault");
        for (int id = first; id < end; id++) {
            faults.add(id);
        }
        NavigableSet<Integer> ids = faults.subSet(first, true, end, false);
        return () -> heal(ids);
    }

    /** Kills a node, such as {@code "leader of orders/0"} or {@code "broker 2"}. */
    public Fault kill(String target) {
        return fault(Map.of("kill", target));
    }

    /** Freezes a node, as a long garbage collection does. */
    public Fault pause(String target) {
        return fault(Map.of("pause", target));
    }

    /** Cuts a node's power, which may lose what it has not flushed. */
    public Fault powerLoss(String target) {
        return fault(Map.of("power_loss", target));
    }

    /** Cuts a node off from the other brokers and controllers. */
    public Fault isolate(String target) {
        return fault(Map.of("partition", List.of(List.of(target))));
    }

    /** Applies the clients' requests of an API, such as {@code "Produce"}, and loses the responses. */
    public Fault dropResponses(String api) {
        return fault(Map.of("drop", Map.of("from", "all", "to", "client external", "api", api, "response", true)));
    }

    /** Ends the faults that were injected through this object. */
    public synchronized void heal() {
        heal(faults);
    }

    /** The {@code brokers}, {@code partitions} (with leader and ISR), {@code controller} and {@code faults}. */
    public Map<String, Object> state() {
        return call("GET", "/state", null);
    }

    /** Heals and stops the cluster, and runs the checks. Inside {@code run --exec} it only heals. */
    public synchronized Optional<Verdict> stop() {
        if (IS_IN_EXEC) {
            heal();
        }
        faults.clear();
        isStopped = true;
        try {
            return server == null ? Optional.empty() : Optional.of(server.stop());
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    /** Stops the cluster. Throws {@link AssertionError} if the verdict is bad, and removes its files otherwise. */
    @Override
    public void close() {
        close(false);
    }

    /** A failed test keeps its files, whatever the verdict. */
    synchronized void close(boolean hasTestFailed) {
        Verdict verdict = stop().orElse(null);
        if (verdict == null) {
            return;
        }
        if (!verdict.ok()) {
            // A trial that passed its checks fails a test if a requirement was not checked.
            boolean hasPassed = Boolean.TRUE.equals(verdict.result().get("as_expected"));
            Object word = hasPassed ? "inconclusive" : verdict.result().getOrDefault("verdict", "error");
            throw new AssertionError("Trial's verdict: " + word + "\n" + verdict.text());
        }
        if (hasTestFailed) {
            System.err.println(verdict.text());
            return;
        }
        try {
            server.removeFiles();
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    /** Starts a new cluster unless one is running. */
    synchronized void start(String name) {
        if (!IS_IN_EXEC && (server == null || isStopped)) {
            try {
                server = new Server(arguments, name);
            } catch (IOException error) {
                throw new UncheckedIOException("Trial did not start", error);
            }
            faults = new TreeSet<>();
        }
        isStopped = false;
    }

    private synchronized void heal(NavigableSet<Integer> ids) {
        while (!ids.isEmpty()) {
            call("DELETE", "/faults/" + ids.pollLast(), null);
        }
    }

    private synchronized Map<String, Object> call(String method, String path, Object body) {
        // By now its port may belong to another test's cluster.
        if (isStopped) {
            throw new IllegalStateException("the cluster has stopped");
        }
        try {
            var url = URI.create(environment().get("TRIAL_CONTROL") + path).toURL();
            var connection = (HttpURLConnection) url.openConnection(Proxy.NO_PROXY);
            connection.setRequestMethod(method);
            connection.setRequestProperty("Content-Type", "application/json");
            connection.setReadTimeout(60_000);
            if (body != null) {
                connection.setDoOutput(true);
                JSON.std.write(body, connection.getOutputStream());
            }
            if (connection.getResponseCode() != HttpURLConnection.HTTP_OK) {
                throw new IllegalArgumentException((String) JSON.std.mapFrom(connection.getErrorStream()).get("error"));
            }
            return JSON.std.mapFrom(connection.getInputStream());
        } catch (IOException error) {
            throw new UncheckedIOException("failed to reach Trial's control endpoint", error);
        }
    }
}
