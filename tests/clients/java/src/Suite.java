import java.io.IOException;
import java.lang.annotation.ElementType;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** Runs all tests sequentially. Usage: {@code Suite HOST:PORT RELEASE KNOWN-FAILURES [NAME-FILTER]} */
public final class Suite {
    /** Marks a test: a public no-argument method of a class with a public no-argument constructor. */
    @Retention(RetentionPolicy.RUNTIME)
    @Target(ElementType.METHOD)
    public @interface Test {
    }

    /** The test classes. The Newer* classes need client 2.8, ConsumerProtocol needs 4.0, and ShareGroups 4.2. */
    private static final String[] CLASSES = {"Produce", "Consume", "Groups", "Admin", "NewerAdmin", "NewerGroups", "ConsumerProtocol", "ShareGroups"};

    public static void main(String[] args) throws Exception {
        Broker.address = args[0];
        Broker.release = args[1];
        String filter = args.length > 3 ? args[3] : "";
        Map<String, String> known = knownFailures(args[2]);
        ClientLog log = ClientLog.install();
        int passed = 0;
        int failed = 0;
        int skipped = 0;
        for (Method test : tests(filter)) {
            String name = test.getDeclaringClass().getSimpleName() + "." + test.getName();
            if (known.containsKey(name)) {
                System.out.printf("skip %s (%s)%n", name, known.get(name));
                skipped++;
                continue;
            }
            long startNs = System.nanoTime();
            Throwable failure = run(test, log);
            System.out.printf("%s %s (%d ms)%n", failure == null ? "ok  " : "FAIL", name, (System.nanoTime() - startNs) / 1000000);
            if (failure == null) {
                passed++;
            } else {
                failed++;
                print(failure);
            }
        }
        System.out.printf("DONE passed=%d failed=%d skipped=%d%n", passed, failed, skipped);
        System.exit(failed == 0 ? 0 : 1);
    }

    /** Reads the tests that Ottla does not pass yet. Each line has a test name, a space, and the reason. */
    private static Map<String, String> knownFailures(String file) throws IOException {
        Map<String, String> reasons = new HashMap<>();
        for (String line : Files.readAllLines(Paths.get(file))) {
            reasons.put(line.substring(0, line.indexOf(' ')), line.substring(line.indexOf(' ') + 1));
        }
        return reasons;
    }

    private static List<Method> tests(String filter) {
        List<Method> found = new ArrayList<>();
        for (String name : CLASSES) {
            try {
                Method[] methods = Class.forName(name).getMethods();
                Arrays.sort(methods, Comparator.comparing(Method::getName));
                for (Method method : methods) {
                    if (method.isAnnotationPresent(Test.class) && (name + "." + method.getName()).contains(filter)) {
                        found.add(method);
                    }
                }
            } catch (ClassNotFoundException tooNew) {
                // Not compiled for this release.
            }
        }
        return found;
    }

    private static Throwable run(Method test, ClientLog log) {
        log.clear();
        try {
            Object instance = test.getDeclaringClass().getConstructor().newInstance();
            test.invoke(instance);
            return log.firstUnexpected();
        } catch (InvocationTargetException thrown) {
            return thrown.getCause();
        } catch (ReflectiveOperationException thrown) {
            return thrown;
        }
    }

    private static void print(Throwable failure) {
        int frames = 0;
        System.out.println("     " + failure);
        for (StackTraceElement frame : failure.getStackTrace()) {
            if (!frame.getClassName().contains(".") && frames++ < 4) {
                System.out.println("       at " + frame);
            }
        }
        if (failure.getCause() != null && failure.getCause() != failure) {
            System.out.println("     caused by " + failure.getCause());
        }
    }

    private Suite() {
    }
}
