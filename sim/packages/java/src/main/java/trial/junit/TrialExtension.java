package trial.junit;

import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * A cluster for {@code @RegisterExtension}: one for each test in an instance field, and one for the class in a static
 * field. That test or class fails if Trial's checks find a violation. Faults end with the test that injected them.
 */
public final class TrialExtension extends TrialCluster
        implements BeforeAllCallback, BeforeEachCallback, AfterEachCallback {
    private volatile boolean isShared;
    private volatile boolean hasTestFailed;

    /** Takes the arguments of {@code trial serve}: a scenario file, if any, and further flags. */
    public TrialExtension(String... arguments) {
        super(arguments);
    }

    @Override
    public void beforeAll(ExtensionContext context) {
        // It is called for nested classes too.
        if (!isShared) {
            start(context.getDisplayName());
            isShared = true;
            hasTestFailed = false;
            context.getStore(ExtensionContext.Namespace.GLOBAL).put(this, new EndOfClass());
        }
    }

    @Override
    public void beforeEach(ExtensionContext context) {
        if (!isShared) {
            start(context.getDisplayName());
        }
    }

    @Override
    public void afterEach(ExtensionContext context) {
        boolean hasFailed = context.getExecutionException().isPresent();
        if (isShared) {
            hasTestFailed |= hasFailed;
            heal();
        } else {
            close(hasFailed);
        }
    }

    /** The store closes after every other extension, so Spring shuts its clients down while the cluster is up. */
    private final class EndOfClass implements ExtensionContext.Store.CloseableResource, AutoCloseable {
        @Override
        public void close() {
            isShared = false;
            TrialExtension.this.close(hasTestFailed);
        }
    }
}
