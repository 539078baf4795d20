import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.protocol.Errors;

/**
 * Writes every error code with its name, whether it is retriable, and the exception class and message that Kafka's
 * clients report for it:
 *
 *   java -cp '../../../target/oracle/4.4.0/*' ErrorCodes.java > error-codes-4.4.0.txt
 */
public class ErrorCodes {
    public static void main(String[] args) {
        for (Errors error : Errors.values()) {
            String prefix = error.code() + " " + error.name();
            if (error.exception() == null) {
                System.out.println(prefix + " fatal");
                continue;
            }
            String retriable = error.exception() instanceof RetriableException ? "retriable" : "fatal";
            String exception = error.exception().getClass().getSimpleName();
            System.out.println(prefix + " " + retriable + " " + exception + " " + error.message());
        }
    }
}
