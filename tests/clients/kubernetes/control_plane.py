"""Starts etcd, the API server and the controllers, and sends requests to the API server."""

import http.client
import json
import re
import ssl
import subprocess
import threading
import time

# The address of the node. It exists only in the test's network namespace.
NODE_IP = "10.77.0.1"
PORT = 6443
TOKEN = "test"
# Well below the time after which the API server closes an idle connection.
IDLE_TIMEOUT_S = 10
CONTROLLERS = "statefulset,deployment,replicaset,root-ca-cert-publisher,job,endpointslice,garbagecollector,serviceaccount"


class ApiError(Exception):
    def __init__(self, status, text):
        super().__init__(f"{status}: {text}")
        self.status = status


def wait_for(what, condition, timeout_s=120):
    """Polls until condition() is true, and returns its result."""
    deadline = time.monotonic() + timeout_s
    while not (result := condition()):
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out waiting for {what}")
        time.sleep(0.25)
    return result


class ControlPlane:
    def __init__(self, state, logs):
        self.kubeconfig = state / "kubeconfig"
        self.kubeconfig.write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": f"https://127.0.0.1:{PORT}", "certificate-authority": f"{state}/tls.crt"}}],
            "users": [{"name": "test", "user": {"token": TOKEN}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        }))
        self.kubeconfig.chmod(0o600)
        (state / "tokens").write_text(f"{TOKEN},test,1,system:masters\n")
        subprocess.run(
            f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=test -addext subjectAltName=IP:127.0.0.1,IP:{NODE_IP}"
            " -keyout tls.key -out tls.crt",
            shell=True, cwd=state, check=True, capture_output=True)
        self.per_thread = threading.local()
        self.tls = ssl.create_default_context(cafile=state / "tls.crt")

        def start(command):
            program, *args = command.split()
            with open(logs / f"{program}.log", "w") as log:
                subprocess.Popen([program, *args], cwd=state, stdout=log, stderr=subprocess.STDOUT)

        start("etcd --data-dir etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379"
              " --listen-peer-urls http://127.0.0.1:2380")
        start(f"kube-apiserver --etcd-servers http://127.0.0.1:2379 --secure-port {PORT} --authorization-mode RBAC"
              f" --advertise-address {NODE_IP} --tls-cert-file tls.crt --tls-private-key-file tls.key --token-auth-file tokens"
              " --service-account-issuer test --service-account-key-file tls.key --service-account-signing-key-file tls.key"
              " --service-cluster-ip-range 10.78.0.0/16 --enable-priority-and-fairness=false"
              # No controller here would remove the finalizer that this plug-in adds to volume claims.
              " --disable-admission-plugins StorageObjectInUseProtection")
        wait_for("the API server", self.is_ready)
        start(f"kube-controller-manager --kubeconfig kubeconfig --controllers {CONTROLLERS} --leader-elect=false --secure-port 0"
              " --root-ca-file tls.crt --kube-api-qps 200 --kube-api-burst 200")

    def is_ready(self):
        try:
            return self.send("GET", "/readyz").read() == b"ok"
        except (OSError, http.client.HTTPException):
            self.per_thread.connection = None
            return False

    def send(self, method, path, body=None, content_type="application/json"):
        # Each thread keeps its connection, because handshakes would dominate the cost of polling.
        connection = getattr(self.per_thread, "connection", None)
        if connection is None or time.monotonic() - self.per_thread.used_at > IDLE_TIMEOUT_S:
            connection = self.per_thread.connection = http.client.HTTPSConnection("127.0.0.1", PORT, context=self.tls)
        self.per_thread.used_at = time.monotonic()
        body = body if body is None or isinstance(body, str) else json.dumps(body)
        connection.request(method, path, body and body.encode(), {"Authorization": f"Bearer {TOKEN}", "Content-Type": content_type})
        return connection.getresponse()

    def request(self, method, path, body=None, content_type="application/json"):
        response = self.send(method, path, body, content_type)
        text = response.read().decode()
        if response.status >= 300:
            raise ApiError(response.status, f"{method} {path}: {text}")
        return json.loads(text)

    def find(self, path):
        """Returns the object, or None if it does not exist."""
        try:
            return self.request("GET", path)
        except ApiError as error:
            if error.status != 404:
                raise
            return None

    def mirror(self, path, on_change=lambda item: None):
        """Returns a dictionary of a collection's objects by UID, which a thread keeps up to date."""
        items = {}

        def follow():
            version = ""
            while True:
                self.per_thread.connection = None
                for line in self.send("GET", f"{path}?watch=true&resourceVersion={version}"):
                    event = json.loads(line)
                    item = event["object"]
                    if event["type"] == "ERROR":
                        version = ""
                        break
                    version = item["metadata"]["resourceVersion"]
                    if event["type"] == "DELETED":
                        items.pop(item["metadata"]["uid"], None)
                    else:
                        items[item["metadata"]["uid"]] = item
                        on_change(item)

        threading.Thread(target=follow, daemon=True).start()
        return items

    def create_namespace(self, name):
        """Creates a namespace that admits only pods that meet the restricted Pod Security Standard."""
        labels = {"pod-security.kubernetes.io/enforce": "restricted"}
        self.request("POST", "/api/v1/namespaces", {"metadata": {"name": name, "labels": labels}})
        wait_for("the default service account", lambda: self.find(f"/api/v1/namespaces/{name}/serviceaccounts/default"))

    def apply(self, manifest, options=""):
        """Applies one YAML document on the server, as Argo CD can."""
        path = f"{path_of(manifest)}?fieldManager=test&force=true&fieldValidation=Strict{options}"
        return self.request("PATCH", path, manifest, "application/apply-patch+yaml")


def manifests_in(text):
    return [document for document in re.split(r"(?m)^---$", text) if re.search(r"(?m)^kind:", document)]


def path_of(manifest):
    def field(pattern, default=None):
        match = re.search(pattern, manifest, re.MULTILINE)
        return match[1] if match else default

    version, kind = field(r"^apiVersion: (\S+)"), field(r"^kind: (\S+)").lower()
    name, namespace = field(r"^  name: ['\"]?([\w.-]+)"), field(r"^  namespace: (\S+)", "default")
    plural = kind[:-1] + "ies" if kind.endswith("y") else kind + "s"
    scope = "" if kind.startswith("cluster") or kind == "customresourcedefinition" else f"/namespaces/{namespace}"
    return f"/{'apis' if '/' in version else 'api'}/{version}{scope}/{plural}/{name}"
