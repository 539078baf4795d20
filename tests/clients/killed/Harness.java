import java.io.IOException;
import java.util.concurrent.TimeUnit;

/** Helpers for crash tests: waiting for a condition, logging progress, and requesting a broker restart. */
final class Harness {
    private static final long TIMEOUT_MS = 120000;
    private static final long START_NS = System.nanoTime();

    interface Condition {
        boolean holds() throws Exception;
    }

    static void until(String description, Condition condition) throws Exception {
        long deadline = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(TIMEOUT_MS);
        while (!condition.holds()) {
            if (System.nanoTime() > deadline) {
                throw new AssertionError("timed out after " + TIMEOUT_MS + " ms waiting for: " + description);
            }
            Thread.sleep(5);
        }
    }

    static void log(String description) {
        System.out.printf("%5.1f s  %s%n", (System.nanoTime() - START_NS) / 1e9, description);
    }

    /** Has drive.sh kill the broker with SIGKILL and restart it. Returns when the broker is ready. */
    static void restartBroker() throws IOException {
        System.out.println("RESTART BROKER");
        if (System.in.read() != '\n') {
            throw new AssertionError("the driver script did not restart the broker");
        }
    }

    private Harness() {
    }
}
