package trial.junit;

/** An injected fault. In a try-with-resources statement, it ends with the block. */
public interface Fault extends AutoCloseable {
    /** Ends the fault. A killed broker begins to restart. */
    void heal();

    @Override
    default void close() {
        heal();
    }
}
