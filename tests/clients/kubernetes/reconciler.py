"""The scenario for KafkaTopic and KafkaUser. It is one scenario, because the CRDs belong to the whole cluster."""

import json
import re
import subprocess
from pathlib import Path

import reconciler_faults
from control_plane import wait_for
from custom_resources import MERGE, SCRAM, Resources, allow

MEMORY_MAX_KIB = 16 << 10
VALUES = {
    "listeners": {
        "client": {"protocol": "SASL_PLAINTEXT"},
        "extraListeners": [{"name": "tls", "containerPort": 9095, "protocol": "SSL"}, {"name": "plain", "containerPort": 9096, "protocol": "PLAINTEXT"}],
    },
    "sasl": {"client": {"users": ["admin"], "passwords": "admin-password"}},
    "authorizerClassName": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "config": {"auto.create.topics.enable": False},
    "superUsers": "User:admin;User:root;User:operator",
    "rack": {"enabled": True},
    "reconciler": {"enabled": True, "cluster": "my-cluster", "allowedSuperUsers": ["operator"], "intervalSeconds": 5},
}


def resources(release, _):
    release.client_settings = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=admin\nsasl.password=admin-password\n"
    release.install(values=VALUES)
    release.check([1])
    assert json.loads(release.ottla("cluster", "-o", "json"))["brokers"][0]["rack"] == "east"
    declared = Resources(release.api, release.namespace, "my-cluster")
    for step in (topics, retention, users, certificates, bad_resources, memory, deletions):
        release.note(step.__name__)
        step(release, declared)
    release.note("faults")
    reconciler_faults.check(release)
    release.upgrade("reconciler.deleteTopics=false")
    wait_for("the finalizer to go", lambda: "finalizers" not in declared.find("topic", "orders")["metadata"])
    crd = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/kafkatopics.kafka.strimzi.io"
    release.api.request("DELETE", crd)
    wait_for("the reconciler to miss the CRD", lambda: "is not installed" in Path(reconciler_pod(release).log.name).read_text())
    release.check([1])
    release.succeed("uninstall", "kafka")
    assert release.api.find(crd.replace("topics", "users")), "the uninstall deleted a CRD"


def reconciler_pod(release):
    pods = [pod for pod in list(release.kubelet.pods.values()) if pod.namespace == release.namespace and "reconciler" in pod.name]
    return pods[-1]


def settings(release, topic):
    described = release.ottla("kafka-configs", "--describe", "--topic", topic)
    return dict(re.findall(r"(?m)^  (\S+)=(\S*) ", described))


def topic_names(release):
    return release.ottla("topic", "list").split()


def topics(release, declared):
    config = {"retention.ms": 7200000, "segment.bytes": 1073741824, "preallocate": False, "max.message.bytes": 1.048576e+07}
    declared.create("topic", "events", {"topicName": "Events_1", "partitions": 2, "replicas": 1, "config": config})
    declared.create("topic", "older", {}, version="v1beta2")
    declared.create("topic", "foreign", {}, labels={"strimzi.io/cluster": "other"})
    declared.create("topic", "unmanaged", {}, annotations={"strimzi.io/managed": "false"})
    declared.create("topic", "paused", {}, annotations={"strimzi.io/pause-reconciliation": "true"})
    for name, text in (("events", "Ready=True"), ("older", "Ready=True"), ("unmanaged", "Unmanaged"), ("paused", "ReconciliationPaused")):
        declared.expect("topic", name, text)
    assert {"Events_1", "older"} == {"Events_1", "older", "foreign", "unmanaged", "paused"} & set(topic_names(release))
    assert "status" not in declared.find("topic", "foreign")
    assert declared.find("topic", "events")["status"]["topicId"] in release.ottla("kafka-topics", "--describe", "--topic", "Events_1")
    version = declared.find("topic", "events")["metadata"]["resourceVersion"]
    release.ottla("config", "set", "--topic", "Events_1", "retention.ms=1d", "compression.type=lz4")
    expected = {"retention.ms": "7200000", "segment.bytes": "1073741824", "preallocate": "false", "max.message.bytes": "10485760"}
    wait_for("the manual change to be reverted", lambda: settings(release, "Events_1") == expected)
    assert declared.find("topic", "events")["metadata"]["resourceVersion"] == version, "an unchanged status was written"
    declared.create("topic", "duplicate", {"topicName": "Events_1", "config": {"retention.ms": 1}})
    declared.patch("topic", "events", spec={"partitions": 1})
    declared.patch("topic", "older", spec={"topicName": "newer"})
    declared.patch("topic", "paused", metadata={"annotations": None})
    declared.expect("topic", "duplicate", f"ResourceConflict Managed by {release.namespace}/events")
    declared.expect("topic", "events", "NotSupported")
    declared.expect("topic", "older", "NotSupported")
    declared.expect("topic", "paused")
    declared.delete("topic", "duplicate")
    declared.patch("topic", "events", spec={"partitions": 3, "config": {"retention.ms": None}})
    declared.expect("topic", "events", "kept retention.ms=")
    assert "PartitionCount: 3" in release.ottla("kafka-topics", "--describe", "--topic", "Events_1")
    assert "retention.ms" in settings(release, "Events_1"), "removing the line must not shorten the retention"


def retention(release, declared):
    """A resource that omits a topic's retention must not shorten it, neither at first nor with a later change."""
    release.ottla("config", "set", "--topic", "orders", "retention.ms=-1", "segment.ms=60000")
    declared.create("topic", "orders", {"partitions": 6})
    declared.expect("topic", "orders", "kept retention.ms=-1")
    declared.patch("topic", "orders", spec={"config": {"segment.bytes": 10485760}})
    declared.expect("topic", "orders", "kept retention.ms=-1")
    assert settings(release, "orders") == {"retention.ms": "-1", "segment.bytes": "10485760"}


def can_produce(release, port, client_settings, topic="older"):
    pod = release.kubelet.pods[release.namespace, "kafka-0"]
    pod.execute(["tee", "/tmp/user.properties"], client_settings)
    return pod.execute(["ottla", "produce", topic, "-b", f"kafka:{port}", "--command-config", "/tmp/user.properties"], "a\n").returncode == 0


def logs_in(release, secret, topic="older"):
    jaas = secret["sasl.jaas.config"].decode().replace("\\", "\\\\")
    return can_produce(release, 9092, f"security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config={jaas}\n", topic)


def from_secret(name, key):
    return {**SCRAM, "password": {"valueFrom": {"secretKeyRef": {"name": name, "key": key}}}}


def users(release, declared):
    template = {"secret": {"metadata": {"labels": {"team": "data"}}}}
    spec = {"authentication": SCRAM, "authorization": allow("older", "Write"), "quotas": {"producerByteRate": 1048576}, "template": template}
    declared.create("user", "alice", spec)
    given = from_secret("passwords", "bob")
    declared.create("user", "bob", {"authentication": given, "authorization": allow("older", "Write")}, version="v1beta2")
    declared.create("user", "operator", {"authentication": SCRAM})
    declared.expect("user", "bob", "the Secret passwords does not exist")
    declared.create_secret("passwords", {"bob": 'with "quotes" and \\'})
    for name in ("alice", "bob", "operator"):
        declared.expect("user", name)
        assert logs_in(release, declared.secret(name)), name
    alice = declared.secret("alice")
    assert not logs_in(release, alice, "orders") and not can_produce(release, 9096, "")
    assert release.api.find(f"{declared.secrets}/alice")["metadata"]["labels"]["team"] == "data"
    assert "alice" in release.ottla("quota", "list")
    old = declared.secret("bob")
    release.api.request("PATCH", f"{declared.secrets}/passwords", {"stringData": {"bob": "second"}}, MERGE)
    declared.patch("user", "alice", spec={"authorization": None, "quotas": None})
    declared.expect("user", "alice")
    assert declared.secret("alice") == alice and "alice" not in release.ottla("quota", "list") + release.ottla("acl", "list")
    wait_for("the new password", lambda: declared.secret("bob")["password"] == b"second" and logs_in(release, declared.secret("bob")))
    assert not logs_in(release, old)
    declared.patch("user", "operator", metadata={"labels": {"strimzi.io/cluster": "misspelt"}})
    declared.delete("user", "bob")
    wait_for("the revocation", lambda: "bob" not in release.ottla("user", "list") + release.ottla("acl", "list") and not declared.secret("bob"))
    assert logs_in(release, declared.secret("operator"))
    assert "second" not in Path(reconciler_pod(release).log.name).read_text()


def certificates(release, declared):
    declared.patch("user", "alice", spec={"authentication": {"type": "tls"}, "authorization": allow("older", "Write")})
    declared.expect("user", "alice")
    secret = declared.secret("alice")
    assert sorted(secret) == ["ca.crt", "user.crt", "user.key", "user.p12", "user.password"]
    assert declared.find("user", "alice")["status"]["username"] == "CN=alice" and "alice" not in release.ottla("user", "list")
    pod = release.kubelet.pods[release.namespace, "kafka-0"]
    pod.mounts(pod.container)
    (release.kubelet.state / "volumes" / f"{pod.number}.tmp/user.p12").write_bytes(secret["user.p12"])
    client_settings = (f"security.protocol=SSL\nssl.ca.location=/etc/kafka/secrets/ca.crt\nssl.keystore.location=/tmp/user.p12\n"
                       f"ssl.keystore.password={secret['user.password'].decode()}\n")
    wait_for("the broker to trust the clients CA", lambda: can_produce(release, 9095, client_settings))
    assert not can_produce(release, 9095, client_settings, "orders")
    declared.patch("user", "alice", spec={"quotas": {"consumerByteRate": 1000000}})
    declared.expect("user", "alice")
    assert declared.secret("alice") == secret
    declared.patch("user", "alice", spec={"authentication": {"validityDays": 500, "renewalDays": 400}})
    declared.expect("user", "alice")
    is_renewed = ["openssl", "x509", "-noout", "-checkend", str(490 * 86400)]
    subprocess.run(is_renewed, check=True, input=declared.secret("alice")["user.crt"], capture_output=True)


def bad_resources(release, declared):
    nested = json.loads("[" * 200 + "]" * 200)
    cases = [
        ("topic", "bad-key", {"partitons": 3}, "did you mean partitions?"),
        ("topic", "bad-setting", {"config": {"retention.mss": 1}}, "KafkaError"),
        ("topic", "bad-replicas", {"replicas": 3}, "KafkaError"),
        ("topic", "bad-internal", {"topicName": "__consumer_offsets"}, "NotSupported"),
        ("topic", "bad-nesting", {"config": {"a": nested}}, "nested too deeply"),
        ("topic", "bad-size", {"config": {"a": [0] * 200000}}, "larger than"),
        ("user", "admin", {"authentication": SCRAM}, "NotSupported"),
        ("user", "root", {"authentication": SCRAM}, "NotSupported"),
        ("user", "kafka", {"authentication": {"type": "tls"}}, "NotSupported"),
        ("user", "passwords", {"authentication": SCRAM}, "belongs to something else"),
        ("user", "kafka-user-passwords", {"authentication": SCRAM}, "the cluster's own credentials"),
        ("user", "bad-source", {"authentication": from_secret("my-cluster-clients-ca", "ca.key")}, "the cluster's own credentials"),
        ("user", "bad-host", {"authorization": {"type": "simple", "acls": [{**allow("a", "Read")["acls"][0], "host": "a.test"}]}}, "no client"),
        ("user", "bad-acl", {"authentication": SCRAM, "authorization": allow("a", "Reed")}, "InvalidResource"),
    ]
    for kind, name, spec, _ in cases:
        declared.create(kind, name, spec)
    declared.create("topic", "good", {})
    declared.create("user", "good", {"authentication": SCRAM})
    for kind, name, _, text in [*cases, ("topic", "good", {}, "Ready=True"), ("user", "good", {}, "Ready=True")]:
        declared.expect(kind, name, text)
    assert not any(map(declared.secret, ("admin", "root", "kafka", "bad-acl")))
    for kind, name, _, _ in cases:
        declared.delete(kind, name)


def memory(release, declared):
    """The program's own pages are left out, because their number depends on how it was built. ../kubelet measures the image."""
    for number in range(100):
        declared.create("topic", f"many-{number:03}", {"config": {"retention.ms": 1000 * number + 1}})
    declared.expect("topic", "many-099")
    assert sum(name.startswith("many-") for name in topic_names(release)) == 100
    status = Path(f"/proc/{reconciler_pod(release).process.pid}/status").read_text()
    used_kib = int(re.search(r"RssAnon:\s*(\d+)", status)[1])
    release.note(f"the reconciler has {used_kib} KiB of anonymous memory")
    assert used_kib < MEMORY_MAX_KIB / 2
    release.api.request("DELETE", declared.path("topic") + "?labelSelector=strimzi.io/cluster=my-cluster&fieldSelector=metadata.name!=orders")


def deletions(release, declared):
    """Every resource but one has just been deleted."""
    declared.create("topic", "migrated", {"topicName": "good"}, finalizers=["strimzi.io/topic-operator"])
    declared.expect("topic", "migrated")
    declared.delete("topic", "migrated")
    assert {"good", "older", "Events_1", "many-000"} <= set(topic_names(release))
    release.upgrade("reconciler.deleteTopics=true")
    protection = {"ottla.deletion.protection": True, "cleanup.policy": "delete", "retention.ms": -1, "retention.bytes": -1}
    for name, spec in (("doomed", {}), ("renamed", {}), ("held", {}), ("protected", {"config": protection})):
        declared.create("topic", name, spec)
    for name in ("doomed", "renamed", "held", "protected"):
        declared.expect("topic", name)
        wait_for("the finalizer", lambda name=name: "finalizers" in declared.find("topic", name)["metadata"])
    declared.create("topic", "new-name", {"topicName": "renamed"})
    declared.api.request("DELETE", declared.path("topic", "protected"))
    declared.expect("topic", "protected", "cannot delete protected")
    declared.patch("topic", "protected", metadata={"annotations": {"strimzi.io/managed": "false"}})
    declared.patch("topic", "held", metadata={"annotations": {"strimzi.io/pause-reconciliation": "true"}})
    for name in ("doomed", "renamed", "held"):
        declared.delete("topic", name)
    declared.expect("topic", "new-name")
    wait_for("the protected resource to go", lambda: not declared.find("topic", "protected"))
    assert {"doomed", "renamed", "held", "protected"} & set(topic_names(release)) == {"renamed", "held", "protected"}
