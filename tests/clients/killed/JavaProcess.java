import java.io.File;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.TimeUnit;

/** Runs a Java program as a child process, which is killed when this JVM exits. */
final class JavaProcess implements AutoCloseable {
    private final List<String> command = new ArrayList<>();
    private final File log;
    private Process process;

    /** @param arguments optional JVM options, then the main class and its arguments */
    JavaProcess(File log, String... arguments) {
        this.log = log;
        String java = System.getProperty("java.home") + "/bin/java";
        command.addAll(Arrays.asList(java, "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Djava.awt.headless=true"));
        command.addAll(Arrays.asList("-cp", System.getProperty("java.class.path")));
        command.addAll(Arrays.asList(arguments));
        Runtime.getRuntime().addShutdownHook(new Thread(this::close));
    }

    void start() throws IOException {
        ProcessBuilder builder = new ProcessBuilder(command).redirectErrorStream(true);
        process = builder.redirectOutput(ProcessBuilder.Redirect.appendTo(log)).start();
    }

    /** Sends SIGKILL and waits for the process to exit. */
    void kill() throws InterruptedException {
        checkAlive();
        process.destroyForcibly().waitFor();
    }

    /** Sends SIGTERM and returns the exit status. */
    int stop() throws InterruptedException, IOException {
        checkAlive();
        process.destroy();
        if (!process.waitFor(60, TimeUnit.SECONDS)) {
            throw new AssertionError("process did not exit, see " + log + "\n" + threadDump());
        }
        return process.exitValue();
    }

    private String threadDump() throws IOException {
        String jstack = System.getProperty("java.home") + "/bin/jstack";
        Process dump = new ProcessBuilder(jstack, String.valueOf(process.pid())).redirectErrorStream(true).start();
        return new String(dump.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
    }

    void checkAlive() {
        if (!process.isAlive()) {
            throw new AssertionError("process exited unexpectedly with status " + process.exitValue() + ", see " + log);
        }
    }

    @Override
    public void close() {
        if (process != null) {
            process.destroyForcibly();
        }
    }
}
