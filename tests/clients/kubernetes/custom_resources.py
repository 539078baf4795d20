"""Writes KafkaTopic and KafkaUser resources, and reads what the reconciler makes of them."""

import base64
import json

from control_plane import wait_for

MERGE = "application/merge-patch+json"
SCRAM = {"type": "scram-sha-512"}


def allow(topic, *operations):
    return {"type": "simple", "acls": [{"resource": {"type": "topic", "name": topic}, "operations": list(operations)}]}


class Resources:
    def __init__(self, api, namespace, cluster):
        self.api, self.namespace, self.cluster = api, namespace, cluster
        self.secrets = f"/api/v1/namespaces/{namespace}/secrets"

    def path(self, kind, name="", version="v1"):
        return f"/apis/kafka.strimzi.io/{version}/namespaces/{self.namespace}/kafka{kind}s/{name}".rstrip("/")

    def create(self, kind, name, spec, version="v1", **metadata):
        metadata = {"name": name, "labels": {"strimzi.io/cluster": self.cluster}, **metadata}
        item = {"apiVersion": f"kafka.strimzi.io/{version}", "kind": f"Kafka{kind.title()}", "metadata": metadata, "spec": spec}
        self.api.request("POST", self.path(kind, version=version), item)

    def patch(self, kind, name, **parts):
        self.api.request("PATCH", self.path(kind, name), parts, MERGE)

    def find(self, kind, name):
        return self.api.find(self.path(kind, name))

    def delete(self, kind, name):
        self.api.request("DELETE", self.path(kind, name))
        wait_for(f"the deletion of {name}", lambda: not self.find(kind, name))

    def conditions(self, kind, name):
        """The conditions as text, or an empty string while they describe an older spec."""
        item = self.find(kind, name)
        status = item.get("status", {})
        conditions = status["conditions"] if status.get("observedGeneration") == item["metadata"]["generation"] else []
        return " ".join(f"{one['type']}={one['status']} {one.get('reason', '')} {one.get('message', '')}" for one in conditions)

    def expect(self, kind, name, text="Ready=True"):
        try:
            wait_for(f"{text} on {name}", lambda: text in self.conditions(kind, name))
        except AssertionError as error:
            raise AssertionError(f"{error}: {json.dumps(self.find(kind, name).get('status'))}") from None

    def secret(self, name):
        found = self.api.find(f"{self.secrets}/{name}")
        return found and {key: base64.b64decode(value) for key, value in found["data"].items()}

    def create_secret(self, name, values, **metadata):
        self.api.request("POST", self.secrets, {"metadata": {"name": name, **metadata}, "stringData": values})
