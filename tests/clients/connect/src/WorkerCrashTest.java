import java.io.File;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.ThreadLocalRandom;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Kills a distributed Connect worker during transactions and checks that each line is in the topic exactly once and in
 * order. The worker copies a growing file to the topic, and the topic to another file.
 * Usage: {@code WorkerCrashTest HOST:PORT SCRATCH}
 */
public final class WorkerCrashTest {
    private static final long LINES_BETWEEN_FAILURES = 500;
    /** A transaction can end between the check and the kill, but is unlikely to do so this many times in a row. */
    private static final int MAX_KILL_ATTEMPTS = 10;

    private final String topic;
    private final Path source;
    private final Path sink;
    private final ConnectRestClient rest;
    private final JavaProcess worker;
    private final CommittedReader<String> committed;
    private final List<String> violations = new ArrayList<>();
    private long next;

    private WorkerCrashTest(String broker, Path scratch) throws Exception {
        String name = String.format("connect-%08x", ThreadLocalRandom.current().nextInt());
        int port = freePort();
        topic = name + "-lines";
        source = scratch.resolve("source.txt");
        sink = scratch.resolve("sink.txt");
        rest = new ConnectRestClient(port);
        Path properties = scratch.resolve("worker.properties");
        Files.write(properties, settings(broker, name, port));
        File log = scratch.resolve("worker.log").toFile();
        worker = new JavaProcess(log, "org.apache.kafka.connect.cli.ConnectDistributed", properties.toString());
        worker.start();
        Topics.create(broker, 1, topic);
        committed = new CommittedReader<>(broker, topic, new StringDeserializer(), this::onRecord);
    }

    public static void main(String[] args) throws Exception {
        Path scratch = new File(args[1]).toPath();
        WorkerCrashTest test = new WorkerCrashTest(args[0], scratch);
        try (LineWriter lines = new LineWriter(test.source)) {
            test.injectFailures();
            test.verifyOutput(lines, lines.stop());
        } catch (Throwable thrown) {
            thrown.printStackTrace(System.out);
            System.exit(1);
        }
        System.exit(0);
    }

    private void injectFailures() throws Exception {
        Harness.until("the source connector is accepted", () -> rest.put("source", sourceConfig()));
        Harness.until("the sink connector is accepted", () -> rest.put("sink", sinkConfig()));
        awaitProgress("started");
        killInTransaction("killed in a transaction");
        awaitProgress("restarted");
        Harness.until("a transaction is open", committed::hasOpenTransaction);
        Harness.restartBroker();
        committed.mark();
        awaitProgress("broker killed and restarted");
        killInTransaction("killed in a transaction");
        awaitProgress("restarted");
    }

    private void awaitProgress(String description) throws Exception {
        Harness.until("earlier transactions are complete", () -> {
            worker.checkAlive();
            return committed.poll() >= 0 && committed.isPastMark();
        });
        long target = committed.poll() + LINES_BETWEEN_FAILURES;
        Harness.until(description, () -> {
            worker.checkAlive();
            return committed.poll() >= target;
        });
        check();
        Harness.log(description + ", " + committed.poll() + " lines");
    }

    /** Kills the worker so that a transaction is left open, then restarts it. */
    private void killInTransaction(String description) throws Exception {
        for (int kill = 0; kill < MAX_KILL_ATTEMPTS; kill++) {
            Harness.until("a transaction is open", committed::hasOpenTransaction);
            worker.kill();
            committed.mark();
            boolean isLeftOpen = committed.hasOpenTransaction();
            worker.start();
            if (isLeftOpen) {
                Harness.log(description);
                return;
            }
            awaitProgress("killed between transactions and restarted");
        }
        throw new AssertionError("no kill interrupted a transaction");
    }

    private void verifyOutput(LineWriter source, long lines) throws Exception {
        // Connect commits a transaction whose interval has elapsed only when the next line arrives.
        Harness.until("every line is in the topic", () -> {
            if (committed.poll() < lines) {
                Thread.sleep(500);
                source.appendLine();
            }
            return committed.poll() >= lines;
        });
        Harness.until("source and sink are running", () -> rest.isRunning("source") && rest.isRunning("sink"));
        Harness.until("every line is in the sink", () -> sinkContains(LineWriter.line(lines - 1)));
        // Stop the connectors rather than the worker: after SIGTERM, the worker sometimes waits forever for its own REST
        // server's threads, before it closes any Kafka client.
        for (String connector : List.of("source", "sink")) {
            Harness.until("the " + connector + " connector is stopped", () -> rest.stop(connector));
        }
        Harness.until("the reader reaches the log end", () -> committed.poll() >= lines && committed.isAtEnd());
        worker.kill();
        check();
        long aborted = committed.aborted();
        if (aborted <= 0) {
            throw new AssertionError(lines + " lines, " + committed.poll() + " in the topic, " + aborted + " aborted");
        }
        check();
        int duplicates = countSinkDuplicates(lines);
        Harness.log(lines + " lines in the topic once, " + aborted + " aborted; " + duplicates + " duplicates in the sink");
    }

    private void onRecord(ConsumerRecord<String, String> record) {
        if (!record.value().equals(LineWriter.line(next))) {
            violations.add("\"" + record.value() + "\" at " + record.offset() + " where line " + next + " should be");
        }
        next++;
    }

    private void check() {
        if (!violations.isEmpty()) {
            throw new AssertionError(violations.size() + " lines out of order, starting with: " + violations.subList(0, Math.min(5, violations.size())));
        }
    }

    private boolean sinkContains(String line) throws IOException {
        if (!Files.exists(sink)) {
            return false;
        }
        return Files.readAllLines(sink).contains(line);
    }

    /** Sinks are at-least-once: checks that no line is missing and returns the number of duplicates. */
    private int countSinkDuplicates(long lines) throws IOException {
        long expected = 0;
        int duplicates = 0;
        for (String line : Files.readAllLines(sink)) {
            if (line.equals(LineWriter.line(expected))) {
                expected++;
            } else {
                duplicates++;
            }
        }
        if (expected < lines) {
            throw new AssertionError("line " + expected + " is missing from the sink");
        }
        return duplicates;
    }

    private String sourceConfig() {
        return json("connector.class=org.apache.kafka.connect.file.FileStreamSourceConnector", "tasks.max=1", "file=" + source,
            "topic=" + topic, "batch.size=50", "exactly.once.support=required", "transaction.boundary=interval",
            "transaction.boundary.interval.ms=300");
    }

    private String sinkConfig() {
        return json("connector.class=org.apache.kafka.connect.file.FileStreamSinkConnector", "tasks.max=1", "file=" + sink,
            "topics=" + topic, "consumer.override.isolation.level=read_committed", "consumer.override.auto.offset.reset=earliest",
            "consumer.override.session.timeout.ms=2000", "consumer.override.heartbeat.interval.ms=300");
    }

    private static String json(String... pairs) {
        List<String> fields = new ArrayList<>();
        for (String pair : pairs) {
            fields.add("\"" + pair.replaceFirst("=", "\":\"") + "\"");
        }
        return "{" + String.join(",", fields) + "}";
    }

    private static List<String> settings(String broker, String name, int port) {
        List<String> settings = new ArrayList<>(List.of("bootstrap.servers=" + broker, "group.id=" + name,
            "listeners=http://127.0.0.1:" + port, "rest.advertised.host.name=127.0.0.1", "exactly.once.source.support=enabled",
            "key.converter=org.apache.kafka.connect.storage.StringConverter", "plugin.discovery=service_load",
            "value.converter=org.apache.kafka.connect.storage.StringConverter", "offset.flush.interval.ms=1000",
            "status.storage.partitions=1", "offset.storage.partitions=1"));
        for (String kind : List.of("config", "offset", "status")) {
            settings.add(kind + ".storage.topic=" + name + "-" + kind);
            settings.add(kind + ".storage.replication.factor=1");
        }
        // Short timeouts let the group detect a killed worker within seconds.
        settings.addAll(List.of("session.timeout.ms=2000", "heartbeat.interval.ms=300", "scheduled.rebalance.max.delay.ms=0"));
        return settings;
    }

    private static int freePort() throws IOException {
        try (ServerSocket socket = new ServerSocket(0, 1, InetAddress.getLoopbackAddress())) {
            return socket.getLocalPort();
        }
    }
}
