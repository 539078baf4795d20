import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;

/** A client for the Connect worker's REST API on loopback. */
final class ConnectRestClient {
    private final HttpClient client = HttpClient.newHttpClient();
    private final String address;

    ConnectRestClient(int port) {
        address = "http://127.0.0.1:" + port;
    }

    /** Returns whether the worker accepted the connector. A worker that is still joining its group does not. */
    boolean put(String connector, String config) throws Exception {
        return send(request("/connectors/" + connector + "/config").header("Content-Type", "application/json")
            .PUT(HttpRequest.BodyPublishers.ofString(config))) != null;
    }

    /** Whether the connector and its single task are both RUNNING. */
    boolean isRunning(String connector) throws Exception {
        String status = send(request("/connectors/" + connector + "/status").GET());
        if (status != null && status.contains("\"FAILED\"")) {
            throw new AssertionError(status);
        }
        return status != null && status.split("\"RUNNING\"", -1).length == 3;
    }

    /** Asks the worker to stop the connector. Returns whether it has stopped and its task is gone. */
    boolean stop(String connector) throws Exception {
        String status = send(request("/connectors/" + connector + "/status").GET());
        if (status != null && status.contains("\"STOPPED\"")) {
            return status.contains("\"tasks\":[]");
        }
        send(request("/connectors/" + connector + "/stop").PUT(HttpRequest.BodyPublishers.noBody()));
        return false;
    }

    private HttpRequest.Builder request(String path) {
        return HttpRequest.newBuilder(URI.create(address + path)).timeout(Duration.ofSeconds(20));
    }

    /** Returns the response body, or null if the worker is not ready yet. */
    private String send(HttpRequest.Builder request) throws Exception {
        HttpResponse<String> response;
        try {
            response = client.send(request.build(), HttpResponse.BodyHandlers.ofString());
        } catch (IOException notReady) {
            return null;
        }
        int status = response.statusCode();
        if (status == 404 || status == 409 || status >= 500) {
            return null;
        }
        if (status >= 300) {
            throw new AssertionError(status + " " + response.body());
        }
        return response.body();
    }
}
