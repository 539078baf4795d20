import java.io.BufferedReader;
import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.nio.charset.StandardCharsets;
import java.util.HexFormat;

import org.apache.kafka.common.utils.internals.Exit;

/**
 * Runs many invocations of Kafka's tools in one JVM, because JVM startup would otherwise dominate the test time.
 *
 * Each input line is a command: the class name, standard input and the arguments, hex-encoded and separated by spaces.
 * Each response is one line: the exit code, then standard output and standard error in hexadecimal.
 */
public class Tools {
    private static class ToolExit extends RuntimeException {
        final int code;
        final String out = hex(Tools.out);
        final String err = hex(Tools.err);

        ToolExit(int code) {
            super(null, null, false, false);
            this.code = code;
        }
    }

    private static ByteArrayOutputStream out;
    private static ByteArrayOutputStream err;
    private static ToolExit exited;

    /** Keeps only the first exit. A real process would have ended there, even if the tool catches the exception. */
    private static void exit(int code) {
        if (exited == null)
            exited = new ToolExit(code);
        throw exited;
    }

    public static void main(String[] unused) throws Exception {
        PrintStream responses = System.out;
        Exit.setExitProcedure((code, message) -> exit(code));
        Exit.setHaltProcedure((code, message) -> exit(code));
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = commands.readLine(); line != null; line = commands.readLine()) {
            String[] fields = line.split(" ", -1);
            for (int i = 0; i < fields.length; i++)
                fields[i] = new String(HexFormat.of().parseHex(fields[i]), StandardCharsets.UTF_8);
            out = new ByteArrayOutputStream();
            err = new ByteArrayOutputStream();
            exited = null;
            System.setOut(new PrintStream(out, true));
            System.setErr(new PrintStream(err, true));
            System.setIn(new ByteArrayInputStream(fields[1].getBytes(StandardCharsets.UTF_8)));
            int code = run(fields[0], java.util.Arrays.copyOfRange(fields, 2, fields.length));
            if (exited == null)
                exited = new ToolExit(code);
            responses.println(exited.code + " " + exited.out + " " + exited.err);
            responses.flush();
        }
    }

    private static int run(String tool, String[] args) throws Exception {
        try {
            Class.forName(tool).getMethod("main", String[].class).invoke(null, (Object) args);
            return 0;
        } catch (InvocationTargetException thrown) {
            if (exited == null)
                thrown.getCause().printStackTrace();
            return 1;
        }
    }

    private static String hex(ByteArrayOutputStream bytes) {
        return HexFormat.of().formatHex(bytes.toByteArray());
    }
}
