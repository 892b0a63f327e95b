import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import trial.junit.Fault;
import trial.junit.TrialCluster;
import trial.junit.TrialExtension;

class FaultsTest {
    @RegisterExtension
    static final TrialExtension kafka = new TrialExtension("--seed", "7", "--no-strict");

    @RepeatedTest(2)
    void faultsEndWhenClosedOrWithTheirTest() {
        assertEquals("7", kafka.environment().get("TRIAL_SEED"));
        assertEquals(0, active());
        kafka.dropResponses("Produce");
        List<Function<String, Fault>> kinds = List.of(kafka::pause, kafka::isolate, kafka::kill, kafka::powerLoss);
        for (var kind : kinds) {
            Fault fault = kind.apply("broker 3");
            assertEquals(2, active());
            fault.close();
        }
    }

    @Test
    void mistakesAreExplained() {
        var refusal = assertThrows(IllegalArgumentException.class, () -> kafka.fault("kil broker 1"));
        assertTrue(refusal.getMessage().contains("did you mean"));
        var failure = assertThrows(IllegalStateException.class, new TrialCluster("missing.toml")::bootstrapServers);
        assertTrue(failure.getMessage().contains("missing.toml"));
    }

    private static long active() {
        var faults = (List<?>) kafka.state().get("faults");
        return faults.stream().filter(fault -> (Boolean) ((Map<?, ?>) fault).get("active")).count();
    }
}
