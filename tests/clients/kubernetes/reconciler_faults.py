"""Runs a reconciler behind relays to the API server and to a broker, which kill it after each write, or fail its lists."""

import http.server
import socket
import ssl
import struct
import subprocess
import threading

from control_plane import TOKEN, wait_for
from custom_resources import SCRAM, Resources, allow

API_RELAY, KAFKA_RELAY, KAFKA_INNER, KAFKA_SASL, KAFKA_ADMIN = 7443, 7092, 7093, 7094, 7095
ALTER_SCRAM = 51
# CreateTopics, DeleteTopics, CreateAcls, DeleteAcls, CreatePartitions, IncrementalAlterConfigs and AlterClientQuotas.
KAFKA_WRITES = {19, 20, 30, 31, 37, 44, 49, ALTER_SCRAM}
USERS = ("migrated", "new", "gone")
KILLS_MAX = 60


class Faults:
    def __init__(self, release):
        self.api, self.state = release.api, release.kubelet.state / "faults"
        self.binary, self.namespace = release.kubelet.programs / "ottla", release.namespace
        self.log = (release.kubelet.logs / f"{release.namespace}.faults.log").open("a")
        self.process, self.is_armed, self.seen = None, False, set()
        # Pages of lists after the first fail while this is set.
        self.breaks_lists, self.broken_lists = False, 0
        self.has_wrong_clock = False
        # Requests below this path are forbidden, as they are once a namespace has lost its Role.
        self.forbidden_path = None
        self.state.mkdir()
        for name, text in (("token", TOKEN), ("namespace", self.namespace), ("ca.crt", (self.state.parent / "tls.crt").read_text())):
            (self.state / name).write_text(text)
        for serve in (self.relay_api, self.relay_kafka):
            threading.Thread(target=serve, daemon=True).start()

    def start_broker(self):
        listeners = f"RELAYED://127.0.0.1:{KAFKA_INNER},SASL://127.0.0.1:{KAFKA_SASL},ADMIN://127.0.0.1:{KAFKA_ADMIN}"
        settings = [
            f"listeners={listeners}", f"advertised.listeners={listeners.replace(str(KAFKA_INNER), str(KAFKA_RELAY))}",
            "listener.security.protocol.map=RELAYED:PLAINTEXT,SASL:SASL_PLAINTEXT,ADMIN:PLAINTEXT", "sasl.enabled.mechanisms=SCRAM-SHA-512",
            "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS",
            f"log.dirs={self.state}/data", "ottla.http.listener=none", "ottla.registry.listener=none"]
        broker = subprocess.Popen([self.binary, *(f"--set={setting}" for setting in settings)], stdout=self.log, stderr=self.log)
        wait_for("the broker", lambda: self.ottla("topic", "create", "data").returncode == 0)
        return broker

    def start_reconciler(self, *arguments):
        self.process = subprocess.Popen(
            [self.binary, "kubernetes", "reconcile", "faults", "--issue-certificates", "--delete-topics", "--service-account", self.state,
             "-b", f"127.0.0.1:{KAFKA_RELAY}", *arguments],
            env={"KUBERNETES_SERVICE_HOST": "127.0.0.1", "KUBERNETES_SERVICE_PORT": str(API_RELAY)}, stdout=self.log, stderr=self.log)

    def ottla(self, *args, port=KAFKA_ADMIN):
        return subprocess.run([self.binary, *args, "-b", f"127.0.0.1:{port}"], input="a\n", capture_output=True, text=True, check=False)

    def can_produce(self, user, password):
        file = self.state / "client.properties"
        file.write_text(f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.username={user}\nsasl.password={password}\n")
        return self.ottla("produce", "data", "--command-config", file, port=KAFKA_SASL).returncode == 0

    def after_write(self, identity=None):
        """Kills the reconciler before it sees the response. A write that the next start repeats counts only once."""
        if self.is_armed and identity not in self.seen:
            self.seen.update([identity] if identity else [])
            self.process.kill()
            self.process.wait()

    def relay_api(self):
        faults = self

        class Handler(http.server.BaseHTTPRequestHandler):
            def relay(self):
                body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode()
                response = faults.api.send(self.command, self.path, body or None, self.headers.get("Content-Type", "application/json"))
                status, content = response.status, response.read()
                if faults.forbidden_path and faults.forbidden_path in self.path:
                    faults.broken_lists += 1
                    status, content = 403, b"{}"
                elif "dryRun" in self.path:
                    content = content.replace(b'"creationTimestamp":"2', b'"creationTimestamp":"1') if faults.has_wrong_clock else content
                elif self.command != "GET":
                    faults.after_write()
                elif faults.breaks_lists and "limit=" in self.path and not self.path.endswith("continue="):
                    faults.broken_lists += 1
                    status, content = [(410, b"{}"), (200, content[:-20]), (404, b"{}"), (200, b"{}")][faults.broken_lists % 4]
                self.send_response(status)
                self.send_header("Content-Length", str(len(content)))
                self.end_headers()
                self.wfile.write(content)

            do_GET = do_POST = do_PATCH = do_DELETE = relay

            def log_message(self, *_):
                pass

        server, tls = http.server.ThreadingHTTPServer(("127.0.0.1", API_RELAY), Handler), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(self.state.parent / "tls.crt", self.state.parent / "tls.key")
        server.socket, server.handle_error = tls.wrap_socket(server.socket, server_side=True), lambda *_: None
        server.serve_forever()

    def relay_kafka(self):
        def read_frame(stream):
            size = stream.read(4)
            return size and size + stream.read(*struct.unpack("!i", size))

        def relay(client):
            with client, socket.create_connection(("127.0.0.1", KAFKA_INNER)) as broker:
                requests, responses = client.makefile("rb"), broker.makefile("rb")
                try:
                    while request := read_frame(requests):
                        broker.sendall(request)
                        response, (key,) = read_frame(responses), struct.unpack_from("!h", request, 4)
                        if key == ALTER_SCRAM:
                            self.after_write((len(request), *(user for user in USERS if user.encode() in request)))
                        elif key in KAFKA_WRITES:
                            self.after_write(request[12:])
                        client.sendall(response)
                except OSError:
                    pass

        server = socket.create_server(("127.0.0.1", KAFKA_RELAY))
        while True:
            threading.Thread(target=relay, args=(server.accept()[0],), daemon=True).start()

    def kill_after_each_write(self, is_done, invariant):
        self.is_armed = True
        for kills in range(KILLS_MAX):
            self.start_reconciler()
            wait_for("a write, or the end", lambda: self.process.poll() is not None or is_done())
            self.process.kill()
            self.process.wait()
            invariant()
            if is_done():
                self.is_armed = False
                return kills
        raise AssertionError("the reconciler makes no progress")


def check(release):
    faults, declared = Faults(release), Resources(release.api, release.namespace, "faults")
    broker = faults.start_broker()
    kills(release, faults, declared)
    wrong_clock(faults, declared)
    failed_lists(faults, declared)
    deleted_namespace(faults)
    broker.kill()


def kills(release, faults, declared):
    """A user from Strimzi always keeps its access. A new one gets one password, and a credential only once a Secret has that."""
    faults.ottla("user", "create", "migrated", "--password", "from-strimzi")
    faults.ottla("acl", "allow", "migrated", "all", "topic:data")
    declared.create_secret("migrated", {"password": "from-strimzi"}, labels={"strimzi.io/kind": "KafkaUser", "strimzi.io/cluster": "faults"})
    for user in USERS:
        declared.create("user", user, {"authentication": SCRAM, "authorization": allow("data", "Write"), "quotas": {"requestPercentage": 90}})
    declared.create("user", "certified", {"authentication": {"type": "tls"}})
    declared.create("topic", "data", {"partitions": 2, "config": {"retention.ms": -1}})
    declared.create("topic", "doomed", {})
    first_secrets = {}

    def invariant():
        assert faults.can_produce("migrated", "from-strimzi")
        for name in ("new", "certified", "faults-clients-ca"):
            assert (first_secrets.get(name) or declared.secret(name)) == declared.secret(name), f"the Secret {name} changed"
            first_secrets[name] = declared.secret(name)
        if "new" in faults.ottla("user", "list").stdout.split():
            assert faults.can_produce("new", first_secrets["new"]["password"].decode())

    everything = [("topic", "data"), ("topic", "doomed"), *(("user", user) for user in (*USERS, "certified"))]
    count = faults.kill_after_each_write(lambda: all("Ready=True" in declared.conditions(*one) for one in everything), invariant)
    assert declared.secret("certified")["ca.crt"] == declared.secret("faults-clients-ca-cert")["ca.crt"]
    declared.delete("user", "gone")
    declared.api.request("DELETE", declared.path("topic", "doomed"))

    def is_gone():
        ledger = declared.api.find(f"/api/v1/namespaces/{release.namespace}/configmaps/faults-reconciled-users")
        return "gone" not in ledger["data"] and not declared.find("topic", "doomed")

    count += faults.kill_after_each_write(is_gone, invariant)
    remaining = "".join(faults.ottla(kind, "list").stdout for kind in ("user", "acl", "quota", "topic"))
    assert "gone" not in remaining and "doomed" not in remaining and "new" in remaining, remaining
    release.note(f"killed the reconciler after each of {count} writes")
    assert count >= 25


def wrong_clock(faults, declared):
    secret, faults.has_wrong_clock = declared.secret("certified"), True
    declared.patch("user", "certified", spec={"authentication": {"validityDays": 500, "renewalDays": 400}})
    faults.start_reconciler()
    declared.expect("user", "certified", "clock differs")
    assert declared.secret("certified") == secret
    faults.process.kill()
    faults.has_wrong_clock = False


def failed_lists(faults, declared):
    """The existing users are on the second page, which fails in four ways."""
    for number in range(64):
        declared.create("user", f"a-{number}", {}, annotations={"strimzi.io/pause-reconciliation": "true"})
    faults.breaks_lists = True
    faults.start_reconciler()
    wait_for("failed lists", lambda: faults.broken_lists >= 12)
    assert faults.can_produce("migrated", "from-strimzi")
    faults.breaks_lists = False
    declared.expect("user", "a-0", "ReconciliationPaused")
    declared.delete("user", "migrated")
    wait_for("the revocation", lambda: not faults.can_produce("migrated", "from-strimzi"))
    faults.process.terminate()
    assert faults.process.wait(10) == 0
    declared.patch("topic", "data", metadata={"finalizers": None})


def deleted_namespace(faults):
    """Users lose their access with their namespace, but not when the reconciler only loses its rights there."""
    faults.api.request("POST", "/api/v1/namespaces", {"metadata": {"name": "tenant"}})
    declared = Resources(faults.api, "tenant", "faults")
    declared.create("user", "tenant", {"authentication": SCRAM, "authorization": allow("data", "Write")})
    faults.start_reconciler("--namespace=tenant", "--interval-seconds=1")
    declared.expect("user", "tenant")
    password = declared.secret("tenant")["password"].decode()
    faults.forbidden_path, faults.broken_lists = "/namespaces/tenant/", 0
    wait_for("forbidden lists", lambda: faults.broken_lists >= 4)
    assert faults.can_produce("tenant", password)
    faults.api.request("DELETE", "/api/v1/namespaces/tenant")
    wait_for("the revocation", lambda: not faults.can_produce("tenant", password))
    faults.process.kill()
