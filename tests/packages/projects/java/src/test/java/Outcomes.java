import java.util.List;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.Assertions;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.DynamicTest;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestFactory;
import org.junit.jupiter.api.extension.RegisterExtension;
import trial.junit.TrialExtension;

/** Only what fails keeps its files. */
class Outcomes {
    @RegisterExtension
    final TrialExtension kafka = new TrialExtension();

    @Test
    void isSkipped() {
        Assumptions.abort();
    }

    @TestFactory
    List<DynamicTest> failsDynamically() {
        return List.of(DynamicTest.dynamicTest("fails", Assertions::fail));
    }

    @Nested
    class FailsAfterAll {
        @RegisterExtension
        static final TrialExtension shared = new TrialExtension();

        @Test
        void passes() {}

        @AfterAll
        static void fail() {
            Assertions.fail();
        }
    }
}
