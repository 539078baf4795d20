import java.util.ArrayList;
import java.util.List;
import java.util.logging.Handler;
import java.util.logging.Level;
import java.util.logging.LogRecord;
import java.util.logging.Logger;
import java.util.logging.SimpleFormatter;

/** Collects the client's warnings and errors. A test fails on any that it did not declare with {@link #expect}. */
public final class ClientLog extends Handler {
    /** Warnings that the client logs regardless of the broker. */
    private static final String[] IGNORED = {
        "isn't a known config", // also: "supplied but isn't a known config"
        "were supplied but are not used yet",
        "Error registering AppInfo mbean", // several clients with the same id in one JVM
        "is deprecated",
        "Using a SimpleAuthorizer",
        "could not be completed before the consumer closed", // the test closes the consumer during a rebalance
    };

    private static ClientLog installed;
    private final List<String> lines = new ArrayList<>();
    private final List<String> expected = new ArrayList<>();

    static ClientLog install() {
        installed = new ClientLog();
        Logger root = Logger.getLogger("");
        for (Handler handler : root.getHandlers()) {
            root.removeHandler(handler);
        }
        root.addHandler(installed);
        return installed;
    }

    /** Allows log lines that contain {@code part} for the current test. */
    static void expect(String part) {
        synchronized (installed) {
            installed.expected.add(part);
        }
    }

    synchronized void clear() {
        lines.clear();
        expected.clear();
    }

    synchronized Throwable firstUnexpected() {
        for (String line : lines) {
            boolean known = expected.stream().anyMatch(line::contains);
            for (String part : IGNORED) {
                known |= line.contains(part);
            }
            if (!known) {
                return new AssertionError("the client logged: " + line);
            }
        }
        return null;
    }

    @Override
    public synchronized void publish(LogRecord record) {
        if (record.getLevel().intValue() >= Level.WARNING.intValue()) {
            String cause = record.getThrown() == null ? "" : " | " + record.getThrown();
            lines.add(record.getLevel() + " " + record.getLoggerName() + ": " + new SimpleFormatter().formatMessage(record) + cause);
        }
    }

    @Override
    public void flush() {
    }

    @Override
    public void close() {
    }
}
