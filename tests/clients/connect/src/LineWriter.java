import java.io.BufferedWriter;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;

/** Appends numbered lines to a file on a background thread until stopped. */
final class LineWriter implements AutoCloseable {
    private static final int LINES_PER_BATCH = 20;
    private static final long PAUSE_MS = 20;

    private final Path file;
    private final Thread thread = new Thread(this::write, "lines");
    private volatile boolean stopping;
    private volatile Throwable failure;
    private long written;

    LineWriter(Path file) {
        this.file = file;
        thread.setDaemon(true);
        thread.start();
    }

    static String line(long number) {
        return "line " + number + " of a file";
    }

    private void write() {
        try (BufferedWriter out = Files.newBufferedWriter(file)) {
            while (!stopping) {
                for (int line = 0; line < LINES_PER_BATCH; line++) {
                    out.write(line(written) + "\n");
                    written++;
                }
                out.flush();
                Thread.sleep(PAUSE_MS);
            }
        } catch (IOException | InterruptedException thrown) {
            failure = thrown;
        }
    }

    /** Stops writing and returns the number of lines written. */
    long stop() throws InterruptedException {
        stopping = true;
        thread.join();
        if (failure != null) {
            throw new AssertionError("failed to write the input lines", failure);
        }
        return written;
    }

    /** Appends one more line. Call only after {@link #stop}. */
    void appendLine() throws IOException {
        Files.write(file, (line(written) + "\n").getBytes(), StandardOpenOption.APPEND);
        written++;
    }

    @Override
    public void close() {
        stopping = true;
    }
}
