import java.io.IOException;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Set;
import javax.security.auth.callback.Callback;
import javax.security.auth.login.AppConfigurationEntry;
import org.apache.kafka.common.security.auth.AuthenticateCallbackHandler;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerToken;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerTokenCallback;

/** Reads the OAuth token from a file. Before client 3.1, applications must supply such a handler themselves. */
public final class FileTokenHandler implements AuthenticateCallbackHandler {
    @Override
    public void configure(Map<String, ?> configs, String mechanism, List<AppConfigurationEntry> entries) {
    }

    @Override
    public void handle(Callback[] callbacks) throws IOException {
        for (Callback callback : callbacks) {
            if (callback instanceof OAuthBearerTokenCallback) {
                ((OAuthBearerTokenCallback) callback).token(new Token(Secured.token()));
            }
        }
    }

    @Override
    public void close() {
    }

    private static final class Token implements OAuthBearerToken {
        private final String text;
        private final long createdMs = System.currentTimeMillis();

        Token(String text) {
            this.text = text;
        }

        @Override
        public String value() {
            return text;
        }

        @Override
        public Set<String> scope() {
            return Collections.emptySet();
        }

        @Override
        public long lifetimeMs() {
            return createdMs + 3_600_000;
        }

        @Override
        public String principalName() {
            return "bob";
        }

        @Override
        public Long startTimeMs() {
            return createdMs;
        }
    }
}
