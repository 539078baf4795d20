import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.time.Duration;
import java.util.Base64;
import java.util.Collections;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.Metric;
import org.apache.kafka.common.MetricName;
import org.apache.kafka.common.errors.GroupAuthorizationException;
import org.apache.kafka.common.errors.SaslAuthenticationException;
import org.apache.kafka.common.errors.SslAuthenticationException;
import org.apache.kafka.common.errors.TopicAuthorizationException;
import org.apache.kafka.common.security.token.delegation.DelegationToken;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Tests the Java client's authentication and authorization. The run script passes the listener addresses and the
 * credentials directory in the environment.
 * Usage: {@code Secured RELEASE}
 */
public final class Secured {
    private static final long TIMEOUT_S = 30;
    private static final int COUNT = 20;
    private static final String SCRAM = "org.apache.kafka.common.security.scram.ScramLoginModule";
    private static final String PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule";
    private static final String BEARER = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";
    private static String release;
    private static boolean failed;

    private interface Body {
        void run() throws Exception;
    }

    public static void main(String[] args) {
        release = args[0];
        check("certificate", () -> roundTrip(certificate()));
        check("PLAIN", () -> roundTrip(sasl("LOGIN", "PLAIN", PLAIN, password("PASSWORD"))));
        check("SCRAM-SHA-256", () -> roundTrip(sasl("LOGIN", "SCRAM-SHA-256", SCRAM, password("PASSWORD"))));
        check("SCRAM-SHA-512", () -> roundTrip(scram("LOGIN")));
        check("OAUTHBEARER", () -> roundTrip(bearer()));
        check("SCRAM-SHA-512 without TLS", () -> roundTrip(saslPlaintext()));
        check("wrong password", Secured::wrongPassword);
        check("unknown CA", Secured::unknownCa);
        check("not authorized", Secured::notAuthorized);
        check("delegation token", Secured::delegationToken);
        check("re-authentication under load", Secured::reauthentication);
        System.exit(failed ? 1 : 0);
    }

    private static void check(String name, Body body) {
        long startNs = System.nanoTime();
        Throwable failure = null;
        try {
            body.run();
        } catch (Exception | AssertionError thrown) {
            failure = thrown;
        }
        String verdict = failure == null ? "ok  " : "FAIL";
        System.out.printf("%s Java %s: %s (%d ms)%n", verdict, release, name, (System.nanoTime() - startNs) / 1000000);
        for (; failure != null; failure = failure.getCause()) {
            failed = true;
            System.out.println("     " + failure);
        }
    }

    private static String file(String name) {
        return Paths.get(System.getenv("FILES"), name).toString();
    }

    private static Map<String, Object> tls(String listener, String protocol) {
        Map<String, Object> settings = new HashMap<>();
        settings.put("bootstrap.servers", System.getenv(listener));
        settings.put("security.protocol", protocol);
        settings.put("ssl.truststore.type", "PEM");
        settings.put("ssl.truststore.location", file("ca.crt"));
        return settings;
    }

    /** Uses a PKCS12 keystore for the 2.x client and PEM for later ones. */
    private static Map<String, Object> certificate() {
        Map<String, Object> settings = tls("MUTUAL", "SSL");
        boolean isOld = release.startsWith("2.");
        settings.put("ssl.keystore.type", isOld ? "PKCS12" : "PEM");
        settings.put("ssl.keystore.location", file(isOld ? "bob.p12" : "bob.pem"));
        if (isOld) {
            settings.put("ssl.keystore.password", "changeit");
        }
        return settings;
    }

    private static String password(String variable) {
        return "username=\"bob\" password=\"" + System.getenv(variable) + "\"";
    }

    private static Map<String, Object> sasl(String listener, String mechanism, String module, String options) {
        Map<String, Object> settings = tls(listener, "SASL_SSL");
        settings.put("sasl.mechanism", mechanism);
        settings.put("sasl.jaas.config", module + " required " + options + ";");
        return settings;
    }

    private static Map<String, Object> scram(String listener) {
        return sasl(listener, "SCRAM-SHA-512", SCRAM, password("PASSWORD"));
    }

    private static Map<String, Object> saslPlaintext() {
        Map<String, Object> settings = scram("CLEAR");
        settings.put("security.protocol", "SASL_PLAINTEXT");
        settings.keySet().removeIf(key -> key.startsWith("ssl."));
        return settings;
    }

    /** Releases after 2.x can read a token file without a custom callback handler. */
    private static Map<String, Object> bearer() {
        Map<String, Object> settings = sasl("LOGIN", "OAUTHBEARER", BEARER, "");
        if (release.startsWith("2.")) {
            settings.put("sasl.login.callback.handler.class", FileTokenHandler.class.getName());
        } else {
            String handler = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler";
            settings.put("sasl.login.callback.handler.class", handler);
            settings.put("sasl.oauthbearer.token.endpoint.url", Paths.get(file("token")).toUri().toString());
        }
        return settings;
    }

    private static String uniqueName(String prefix) {
        return prefix + "-" + UUID.randomUUID().toString().substring(0, 8);
    }

    private static Producer<String, String> producer(Map<String, Object> settings) {
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }

    private static Consumer<String, String> consumer(Map<String, Object> sasl, String group) {
        Map<String, Object> settings = new HashMap<>(sasl);
        settings.put(ConsumerConfig.GROUP_ID_CONFIG, group);
        settings.put(ConsumerConfig.AUTO_OFFSET_RESET_CONFIG, "earliest");
        settings.put(ConsumerConfig.FETCH_MAX_WAIT_MS_CONFIG, 100);
        return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
    }

    private static void create(Map<String, Object> settings, String topic) throws Exception {
        try (Admin admin = Admin.create(settings)) {
            NewTopic newTopic = new NewTopic(topic, Optional.of(1), Optional.empty());
            admin.createTopics(Collections.singleton(newTopic)).all().get(TIMEOUT_S, TimeUnit.SECONDS);
        }
    }

    private static void send(Map<String, Object> settings, String topic, int count) throws Exception {
        try (Producer<String, String> producer = producer(settings)) {
            for (int number = 1; number < count; number++) {
                producer.send(new ProducerRecord<>(topic, "value " + number));
            }
            producer.send(new ProducerRecord<>(topic, "the last")).get(TIMEOUT_S, TimeUnit.SECONDS);
        }
    }

    private static void roundTrip(Map<String, Object> settings) throws Exception {
        String topic = uniqueName("bob-topic");
        create(settings, topic);
        send(settings, topic, COUNT);
        try (Consumer<String, String> consumer = consumer(settings, uniqueName("bob-group"))) {
            consumer.subscribe(Collections.singleton(topic));
            int received = 0;
            for (long end = System.nanoTime() + TIMEOUT_S * 1_000_000_000; received < COUNT && System.nanoTime() < end;) {
                received += consumer.poll(Duration.ofMillis(200)).count();
            }
            consumer.commitSync();
            assertTrue(received == COUNT, received + " records of " + COUNT);
        }
    }

    /**
     * Waits for a metadata change to propagate. SETTLE_MS is set only for Apache Kafka, which lacks read-your-writes.
     */
    private static void settle() throws InterruptedException {
        Thread.sleep(Long.parseLong(System.getenv().getOrDefault("SETTLE_MS", "0")));
    }

    private static void assertTrue(boolean condition, String message) {
        if (!condition) {
            throw new AssertionError(message);
        }
    }

    /**
     * Asserts that {@code body} throws {@code expectedType} with {@code expectedText} in its message or in a cause's,
     * and prints the error.
     */
    private static void assertRejected(String label, Class<? extends Exception> expectedType, String expectedText, Body body) throws Exception {
        Throwable thrown = null;
        try {
            body.run();
        } catch (ExecutionException wrapped) {
            thrown = wrapped.getCause();
        } catch (KafkaException direct) {
            thrown = direct;
        }
        assertTrue(thrown != null, label + " was not rejected");
        StringBuilder text = new StringBuilder(thrown.getClass().getSimpleName() + ": " + thrown.getMessage());
        for (Throwable cause = thrown.getCause(); cause != null; cause = cause.getCause()) {
            text.append(" <- ").append(cause.getMessage());
        }
        System.out.printf("rejected Java %s, %s: %s%n", release, label, text);
        assertTrue(expectedType.isInstance(thrown) && text.indexOf(expectedText) >= 0, "expected " + expectedType + " with \"" + expectedText + "\"");
    }

    private static void wrongPassword() throws Exception {
        Map<String, Object> wrong = sasl("LOGIN", "SCRAM-SHA-512", SCRAM, password("WRONG_PASSWORD"));
        String expectedText = "invalid credentials with SASL mechanism SCRAM-SHA-512";
        assertRejected("wrong password", SaslAuthenticationException.class, expectedText, () -> create(wrong, uniqueName("bob-topic")));
        Map<String, Object> plain = sasl("LOGIN", "PLAIN", PLAIN, password("WRONG_PASSWORD"));
        expectedText = "Invalid username or password";
        assertRejected("wrong password, PLAIN", SaslAuthenticationException.class, expectedText, () -> create(plain, uniqueName("bob-topic")));
    }

    private static void unknownCa() throws Exception {
        Map<String, Object> wrongCa = scram("LOGIN");
        wrongCa.put("ssl.truststore.location", file("others.crt"));
        String expectedText = "SSL handshake failed";
        assertRejected("unknown CA", SslAuthenticationException.class, expectedText, () -> create(wrongCa, uniqueName("bob-topic")));
    }

    private static void notAuthorized() throws Exception {
        Map<String, Object> bob = scram("LOGIN");
        Class<TopicAuthorizationException> topic = TopicAuthorizationException.class;
        assertRejected("create a topic", topic, "Authorization failed", () -> create(bob, uniqueName("secret")));
        assertRejected("produce", topic, "Not authorized to access topics: [secret]", () -> send(bob, "secret", 1));
        assertRejected("consume", topic, "Not authorized to access topics: [secret]", () -> poll(bob, "secret", uniqueName("bob-group")));
        String expectedText = "Not authorized to access group: secret";
        assertRejected("join a group", GroupAuthorizationException.class, expectedText, () -> poll(bob, "bobs", "secret"));
    }

    private static void poll(Map<String, Object> settings, String topic, String group) {
        try (Consumer<String, String> consumer = consumer(settings, group)) {
            consumer.subscribe(Collections.singleton(topic));
            for (int tries = 0; tries < TIMEOUT_S; tries++) {
                consumer.poll(Duration.ofSeconds(1));
            }
        }
    }

    /** A client with a delegation token acts as the token's owner until the owner expires it. */
    private static void delegationToken() throws Exception {
        try (Admin admin = Admin.create(scram("LOGIN"))) {
            DelegationToken token = admin.createDelegationToken().delegationToken().get(TIMEOUT_S, TimeUnit.SECONDS);
            String id = token.tokenInfo().tokenId();
            settle();
            String options = "username=\"" + id + "\" password=\"" + token.hmacAsBase64String() + "\" tokenauth=\"true\"";
            Map<String, Object> holder = sasl("LOGIN", "SCRAM-SHA-256", SCRAM, options);
            roundTrip(holder);
            assertTrue(admin.describeDelegationToken().delegationTokens().get().contains(token), "the token is not described");
            try (Admin other = Admin.create(holder)) {
                String expectedText = "Delegation Token requests are not allowed";
                assertRejected("create a token with a token", KafkaException.class, expectedText,
                    () -> other.createDelegationToken().delegationToken().get());
            }
            admin.expireDelegationToken(Base64.getDecoder().decode(token.hmacAsBase64String())).expiryTimestamp().get();
            settle();
            String expectedText = "invalid credentials with SASL mechanism SCRAM-SHA-256";
            assertRejected("an expired token", SaslAuthenticationException.class, expectedText, () -> create(holder, uniqueName("bob-topic")));
        }
    }

    /**
     * Sessions on the BRIEF listener last 3 s. The client must re-authenticate on the same connection without failing a
     * send.
     */
    private static void reauthentication() throws Exception {
        String topic = uniqueName("bob-topic");
        Map<String, Object> settings = scram("BRIEF");
        create(settings, topic);
        AtomicReference<Exception> failure = new AtomicReference<>();
        try (Producer<String, String> producer = producer(settings)) {
            long end = System.nanoTime() + 30_000_000_000L;
            int sent = 0;
            while (total(producer, "successful-reauthentication") < 2 && System.nanoTime() < end) {
                producer.send(new ProducerRecord<>(topic, "value " + sent++), (metadata, thrown) -> {
                    if (thrown != null) {
                        failure.compareAndSet(null, thrown);
                    }
                });
                Thread.sleep(1);
            }
            producer.flush();
            assertTrue(failure.get() == null, "a record was lost: " + failure.get());
            assertTrue(total(producer, "successful-reauthentication") >= 2, "the client did not re-authenticate");
            assertTrue(total(producer, "failed-reauthentication") == 0, "a re-authentication failed");
            // Allows for the bootstrap connection and for one late re-authentication on a busy machine.
            assertTrue(total(producer, "connection-creation") <= 3, "too many reconnections");
        }
    }

    private static double total(Producer<String, String> producer, String label) {
        for (Map.Entry<MetricName, ? extends Metric> metric : producer.metrics().entrySet()) {
            if (metric.getKey().name().equals(label + "-total") && metric.getKey().group().equals("producer-metrics")) {
                return (Double) metric.getValue().metricValue();
            }
        }
        throw new AssertionError("no such metric");
    }

    private Secured() {
    }

    static String token() throws IOException {
        return new String(Files.readAllBytes(Paths.get(file("token")))).trim();
    }
}
