import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.Extension;
import org.junit.jupiter.api.extension.InvocationInterceptor;
import trial.junit.Fault;
import trial.junit.TrialCluster;
import trial.junit.TrialExtension;
import trial.junit.Verdict;

/** Uses everything that 0.11.0 offers. It only has to compile: an error here means that a released API broke. */
final class Released {
    static List<TrialCluster> start(String[] arguments) {
        Extension extension = new TrialExtension("cluster.toml", "--quiet");
        AfterAllCallback afterAll = new TrialExtension();
        InvocationInterceptor interceptor = new TrialExtension();
        return List.of(new TrialCluster(), new TrialCluster(arguments) {}, new TrialExtension());
    }

    static List<Fault> inject(TrialCluster kafka, String text, Map<String, ?> keys) {
        return List.of(kafka.fault(text), kafka.fault(keys), kafka.kill(text), kafka.pause(text),
                kafka.powerLoss(text), kafka.isolate(text), kafka.dropResponses(text));
    }

    static Optional<Verdict> use(TrialCluster kafka) {
        Map<String, String> environment = kafka.environment();
        String servers = kafka.bootstrapServers();
        Map<String, Object> state = kafka.state();
        try (kafka; Fault fault = kafka::heal) {
            fault.heal();
            return kafka.stop();
        }
    }

    static Verdict copy(Verdict verdict) {
        boolean ok = verdict.ok();
        String text = verdict.text();
        Optional<Path> report = verdict.report();
        Map<String, Object> result = verdict.result();
        return new Verdict(ok, text, report, result);
    }
}
