import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ThreadLocalRandom;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;

/**
 * Repeatedly kills a word count application while input arrives, and checks that each word is counted exactly once.
 * With the streams protocol, a second instance holds standby tasks, and the application starts and ends in the classic
 * protocol.
 * Usage: {@code WordCountCrashTest HOST:PORT SCRATCH PROTOCOL [SEED]}
 */
public final class WordCountCrashTest {
    private static final int PARTITIONS = 4;
    private static final long UPDATES_BETWEEN_FAILURES = 1000;
    /** A transaction can end between the check and the kill, but is unlikely to do so this many times in a row. */
    private static final int MAX_KILL_ATTEMPTS = 10;

    private final String broker;
    private final Path scratch;
    private final String lines;
    private final String words;
    private final String application;
    private final Counts counts;
    private JavaProcess program;

    private WordCountCrashTest(String broker, Path scratch, String lines, String words, String application) {
        this.broker = broker;
        this.scratch = scratch;
        this.lines = lines;
        this.words = words;
        this.application = application;
        counts = new Counts(broker, words);
    }

    /** Starts an instance whose state directory and log are called {@code name}. */
    private JavaProcess start(String name, String protocol) throws IOException {
        File log = scratch.resolve(name + ".log").toFile();
        JavaProcess instance = new JavaProcess(log, "WordCount", broker, application, scratch.resolve(name).toString(), lines, words, protocol);
        instance.start();
        return instance;
    }

    public static void main(String[] args) throws Exception {
        long seed = args.length > 3 ? Long.parseLong(args[3]) : ThreadLocalRandom.current().nextLong(1000000);
        System.out.println("seed " + seed);
        String lines = "lines-" + seed, words = "counts-" + seed;
        Topics.create(args[0], PARTITIONS, lines, words);
        WordCountCrashTest test = new WordCountCrashTest(args[0], new File(args[1]).toPath(), lines, words, "wordcount-" + seed);
        try (LineProducer written = new LineProducer(args[0], lines, seed)) {
            test.program = test.start("wordcount", "classic");
            test.awaitProgress("started");
            if (args[2].equals("streams")) {
                test.injectFailuresInStreamsProtocol();
            } else {
                test.injectFailures();
            }
            test.verifyOutput(written.stop(), words);
        } catch (Throwable thrown) {
            thrown.printStackTrace(System.out);
            System.exit(1);
        }
        System.exit(0);
    }

    private void injectFailuresInStreamsProtocol() throws Exception {
        changeProtocol("streams");
        JavaProcess second = start("second", "streams");
        Harness.until("both instances run tasks", () -> {
            second.checkAlive();
            return Files.isDirectory(scratch.resolve("second").resolve(application).resolve("1_0"));
        });
        awaitProgress("a second instance joined");
        injectFailures();
        awaitProgress("restarted");
        second.kill();
        counts.reader.mark();
        awaitProgress("the second instance was killed, and its standby took over");
        // So far, the open transactions and the progress after a restart could have been the second instance's.
        for (int kill = 0; kill < 2; kill++) {
            killInTransaction("killed in a transaction as the only instance");
            program.start();
            awaitProgress("restarted as the only instance");
        }
        changeProtocol("classic");
    }

    /** A group changes its protocol only while it is empty, which is also when an admin client may commit offsets. */
    private void changeProtocol(String protocol) throws Exception {
        program.stop();
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", broker))) {
            Harness.until("the group is empty", () -> {
                try {
                    admin.alterConsumerGroupOffsets(application, Map.of(new TopicPartition(words, 0), new OffsetAndMetadata(0))).all().get();
                    return true;
                } catch (ExecutionException hasMembers) {
                    return false;
                }
            });
        }
        program = start("wordcount", protocol);
        awaitProgress("changed to the " + protocol + " protocol");
    }

    private void injectFailures() throws Exception {
        killInTransaction("killed in a transaction");
        program.start();
        awaitProgress("restarted");
        killInTransaction("killed in a transaction, and its state is lost");
        deleteRecursively(scratch.resolve("wordcount"));
        program.start();
        awaitProgress("restarted without local state");
        for (int node = 1; node <= Integer.parseInt(System.getenv("NODES")); node++) {
            Harness.until("a transaction is open", counts.reader::hasOpenTransaction);
            Harness.restartBroker();
            counts.reader.mark();
            awaitProgress("broker " + node + " killed and restarted");
        }
        killInTransaction("killed in a transaction");
        program.start();
    }

    /** Waits until the application has committed more updates, then checks their sequence. */
    private void awaitProgress(String description) throws Exception {
        Harness.until("earlier transactions are complete", () -> {
            program.checkAlive();
            return counts.reader.poll() >= 0 && counts.reader.isPastMark();
        });
        long target = counts.reader.poll() + UPDATES_BETWEEN_FAILURES;
        Harness.until(description, () -> {
            program.checkAlive();
            return counts.reader.poll() >= target;
        });
        counts.check();
        Harness.log(description + ", " + counts.reader.poll() + " updates");
    }

    /** Kills the application so that a transaction is left open. */
    private void killInTransaction(String description) throws Exception {
        for (int kill = 0; kill < MAX_KILL_ATTEMPTS; kill++) {
            Harness.until("a transaction is open", counts.reader::hasOpenTransaction);
            program.kill();
            counts.reader.mark();
            if (counts.reader.hasOpenTransaction()) {
                Harness.log(description);
                return;
            }
            program.start();
            awaitProgress("killed between transactions and restarted");
        }
        throw new AssertionError("no kill interrupted a transaction");
    }

    private void verifyOutput(Map<String, Long> written, String topic) throws Exception {
        long words = written.values().stream().mapToLong(Long::longValue).sum();
        Harness.until("every word is counted", () -> counts.reader.poll() >= words && counts.reader.isAtEnd());
        int status = program.stop();
        if (status != 143) {
            throw new AssertionError("the application exited with status " + status);
        }
        // A consumer that reads the topic afterwards must see the same as one that followed it live.
        try (Counts reread = new Counts(broker, topic)) {
            Harness.until("the reader reaches the log end", () -> counts.reader.poll() + reread.reader.poll() >= 0 && reread.reader.isAtEnd());
            counts.check();
            reread.check();
            long aborted = reread.reader.aborted();
            if (!reread.words.equals(written) || !counts.words.equals(written) || aborted <= 0) {
                throw new AssertionError(aborted + " aborted; written " + written + ", counted " + reread.words + ", before " + counts.words);
            }
            Harness.log(words + " words counted once, and " + aborted + " updates aborted");
        }
    }

    private static void deleteRecursively(Path directory) throws IOException {
        try (Stream<Path> paths = Files.walk(directory)) {
            paths.sorted(Comparator.reverseOrder()).map(Path::toFile).forEach(File::delete);
        }
    }
}
