"""A release named kafka in its own namespace, and what a user does with it."""

import json
import os
import subprocess
import time
from pathlib import Path

from control_plane import ApiError, manifests_in, path_of, wait_for

K8S = Path(__file__).parents[3] / "k8s"
CHART = K8S / "chart/ottla"
TOPIC = "orders"


class Release:
    def __init__(self, kubelet, namespace):
        self.kubelet, self.api, self.namespace = kubelet, kubelet.api, namespace
        self.api.create_namespace(namespace)
        # The pod in which clients run, their settings, and the records that they have produced.
        self.client_pod, self.client_settings, self.records = "kafka-0", "", []
        self.start_time = time.monotonic()

    def note(self, text):
        print(f"{self.namespace} {time.monotonic() - self.start_time:5.1f} s: {text}")

    def helm(self, *args, values=None):
        self.note(" ".join(["helm", *(str(arg) for arg in args if not isinstance(arg, Path))]))
        command = ["helm", *args, "--namespace", self.namespace, *(["--values", "-"] if values else [])]
        home = str(self.kubelet.state / "helm")
        env = {**os.environ, "KUBECONFIG": str(self.api.kubeconfig), "HOME": home}
        return subprocess.run(command, input=json.dumps(values), env=env, capture_output=True, text=True, check=False)

    def succeed(self, *args, values=None):
        result = self.helm(*args, values=values)
        assert result.returncode == 0, result.stderr
        return result.stdout

    def install(self, chart=CHART, values=None):
        self.succeed("install", "kafka", chart, values=values)
        self.wait_for_rollout()

    def upgrade(self, settings):
        self.succeed("upgrade", "kafka", CHART, "--reuse-values", "--set", settings)
        self.wait_for_rollout()

    def expect_refusal(self, settings, reason):
        before = self.stateful_sets()
        result = self.helm("upgrade", "kafka", CHART, "--reuse-values", "--set", settings)
        assert result.returncode != 0 and reason in result.stderr, f"expected {reason!r}, got {result.stderr!r}"
        assert [item["spec"] for item in self.stateful_sets()] == [item["spec"] for item in before], "a StatefulSet changed"

    def expect_failed_drain(self, settings, reason):
        self.expect_refusal(settings, "pre-upgrade hooks failed")
        log = max(self.kubelet.logs.glob(f"{self.namespace}.kafka-scale-down-*"), key=lambda log: log.read_text().split()[0]).read_text()
        assert reason in log, f"expected {reason!r}, got {log!r}"

    def sync(self, values):
        """Renders the chart without a cluster and applies it as Argo CD does: pre-upgrade hooks run first, even the first time."""
        manifests = manifests_in(self.succeed("template", "kafka", CHART, "--skip-tests", values=values))
        for hook in (manifest for manifest in manifests if "helm.sh/hook: pre-upgrade" in manifest):
            path = path_of(hook)
            if self.api.apply(hook)["kind"] == "Job":
                status = wait_for("the hook", lambda path=path: {"succeeded", "failed"} & set(self.api.find(path)["status"]), 300)
                assert status == {"succeeded"}, "the hook failed"
                self.api.request("DELETE", path, {"propagationPolicy": "Background"})
        for manifest in manifests:
            if "helm.sh/hook:" not in manifest:
                self.api.apply(manifest)
        self.wait_for_rollout()

    def stateful_sets(self):
        return self.api.request("GET", f"/apis/apps/v1/namespaces/{self.namespace}/statefulsets")["items"]

    def wait_for_rollout(self):
        def is_complete(item):
            status, replicas = item["status"], item["spec"]["replicas"]
            counts = [status.get(key, 0) for key in ("replicas", "readyReplicas", "updatedReplicas")]
            return status.get("observedGeneration") == item["metadata"]["generation"] and counts == [replicas] * 3

        wait_for("the rollout", lambda: all(map(is_complete, self.stateful_sets())), 180)

    def delete_pod(self, name):
        """Waits until the pod is gone. Its StatefulSet may be replacing it already."""
        pod = self.kubelet.pods[self.namespace, name]
        try:
            self.api.request("DELETE", pod.path, {"preconditions": {"uid": pod.uid}})
        except ApiError as error:
            if error.status not in (404, 409):
                raise
        wait_for(f"the deletion of {name}", lambda: pod.uid not in self.kubelet.objects)

    def try_ottla(self, *args, text=""):
        pod = self.kubelet.pods[self.namespace, self.client_pod]
        assert pod.execute(["tee", "/tmp/client.properties"], self.client_settings).returncode == 0
        return pod.execute(["/current/ottla", *args, "--bootstrap-server", "kafka:9092", "--command-config", "/tmp/client.properties"], text)

    def ottla(self, *args, text=""):
        result = self.try_ottla(*args, text=text)
        assert result.returncode == 0, f"ottla {' '.join(args)}: {result.stderr}"
        return result.stdout

    def members(self):
        """Returns the IDs of the brokers and of the voters, or None if the cluster is not reachable or not healthy."""
        result = self.try_ottla("cluster", "-o", "json")
        cluster = json.loads(result.stdout) if result.returncode == 0 else None
        if cluster is None or cluster.get("dangers"):
            return None
        return sorted(broker["broker"] for broker in cluster["brokers"]), sorted(voter["node"] for voter in cluster.get("voters", []))

    def check(self, brokers, voters=None):
        """Checks the members and that every record is still there, after producing some more. A standalone node has no voters."""
        def has_members():
            members = self.members()
            return members and members[0] == brokers and voters in (None, members[1])

        wait_for(f"the brokers {brokers} and the voters {voters}", has_members)
        pod = self.kubelet.pods[self.namespace, self.client_pod]
        if not pod.container["image"].endswith(":previous"):
            # The preStop hook would not wait if this route were missing.
            wait_for("/restartz", lambda: pod.execute(["wget", "-qO-", "http://localhost:8080/restartz"]).returncode == 0)
        if not self.records:
            self.ottla("topic", "create", TOPIC, "--partitions", "6")
        batch = [f"record-{number}" for number in range(len(self.records), len(self.records) + 60)]
        self.ottla("produce", TOPIC, "--key-separator", ":", text="".join(f"{record}:{record}\n" for record in batch))
        self.records += batch
        # Leadership can still be moving, and a new leader's high watermark lags briefly.
        consume = ("consume", TOPIC, "--from-beginning", "--exit-at-end")
        wait_for(f"exactly the {len(self.records)} records", lambda: sorted(self.try_ottla(*consume).stdout.split()) == sorted(self.records))
        self.note(f"{len(self.records)} records on the brokers {brokers}")
