"""The scenarios. Each gets a release that is not installed yet, and the directory of the oldest released chart."""

import re
import shutil
import unittest

from control_plane import manifests_in, wait_for
from reconciler import resources
from release import CHART, K8S

SASL_CLIENT = "sasl.mechanism=PLAIN\nsasl.username=admin\nsasl.password=admin-password\n"
ACLS = {"authorizerClassName": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "superUsers": "User:admin;User:inter_broker_user"}
PREVIOUS_IMAGE = {"image": {"tag": "previous"}}


def require(chart):
    if not chart.exists():
        raise unittest.SkipTest("the git history lacks the oldest released chart")
    return chart


def golden(release, _):
    """The API server accepts every reviewed rendering, except for the custom resources, which k8s/run checks."""
    accepted = 0
    for file in sorted((K8S / "golden").glob("*.yaml")):
        for manifest in [] if file.name.endswith(".values.yaml") else manifests_in(file.read_text()):
            if "monitoring.coreos.com" not in manifest:
                manifest = re.sub(r"(?m)^  namespace: .*", f"  namespace: {release.namespace}", manifest)
                release.api.apply(manifest.replace(": MADE\n", ": TUFERQ==\n"), "&dryRun=All")
                accepted += 1
    assert accepted > 150, accepted


def resize(release, _):
    release.install()
    release.check([1])
    for count in (3, 5, 3, 1, 3):
        release.upgrade(f"replicaCount={count}")
        ids = list(range(1, count + 1))
        release.check(ids, ids if count > 1 else None)


def released_single(release, released_chart):
    """A secured broker from the oldest chart grows once it has been upgraded, and a rollback drains the new pods."""
    release.client_settings = f"security.protocol=SASL_SSL\nssl.ca.location=/etc/kafka/secrets/ca.crt\n{SASL_CLIENT}"
    release.install(require(released_chart), {
        "listeners": {"client": {"protocol": "SASL_SSL"}}, "sasl": {"client": {"users": ["admin"], "passwords": "admin-password"}},
        **ACLS, **PREVIOUS_IMAGE})
    release.check([1])
    release.expect_refusal("replicaCount=3", "upgrade with replicaCount=1 and broker.replicaCount=0 first")
    release.upgrade("image.tag=current")
    release.upgrade("replicaCount=3,broker.replicaCount=1")
    release.check([1, 2, 3, 100], [1, 2, 3])
    release.succeed("rollback", "kafka")
    release.wait_for_rollout()
    release.check([1])


def released_three(release, released_chart):
    """Three brokers from the oldest chart gain a broker pool, which is deleted only once it can be drained."""
    release.install(require(released_chart), {"replicaCount": 3, **PREVIOUS_IMAGE})
    release.check([1, 2, 3], [1, 2, 3])
    release.upgrade("image.tag=current")
    release.upgrade("broker.replicaCount=1")
    release.check([1, 2, 3, 100], [1, 2, 3])
    release.ottla("topic", "create", "wide", "--replication-factor", "4")
    release.expect_failed_drain("broker.replicaCount=0", "wide")
    # A pending pod has no DNS record, but its volume still holds replicas.
    release.kubelet.unschedulable.add((release.namespace, "kafka-broker-0"))
    release.delete_pod("kafka-broker-0")
    release.expect_failed_drain("broker.replicaCount=0", "wide")
    release.kubelet.unschedulable.remove((release.namespace, "kafka-broker-0"))
    release.wait_for_rollout()
    release.upgrade("broker.replicaCount=0,scaleDown.lowerReplicationFactor=true")
    release.check([1, 2, 3], [1, 2, 3])


def offline_pools(release, _):
    """Dedicated controllers and brokers scale in both directions when the chart is rendered without a cluster."""
    release.client_pod, release.client_settings = "kafka-broker-0", f"security.protocol=SASL_PLAINTEXT\n{SASL_CLIENT}"
    passwords = {"client": {"users": ["admin"], "passwords": "admin-password"}, "interbroker": {"password": "broker-password"}}
    values = {"listeners": {"client": {"protocol": "SASL_PLAINTEXT"}}, "sasl": passwords, **ACLS}
    for count in (1, 3, 1):
        release.sync({**values, "controller": {"controllerOnly": True, "replicaCount": count}, "broker": {"replicaCount": count}})
        release.check(list(range(100, 100 + count)), list(range(1, count + 1)))


def repair(release, _):
    """While no broker can start, the hook blocks an upgrade that would delete pods, but not one that repairs them."""
    release.succeed("install", "kafka", CHART, values={"replicaCount": 3, "config": {"num.partitions": "many"}})
    path = f"/api/v1/namespaces/{release.namespace}/pods/kafka-1"
    wait_for("a pod's address", lambda: (release.api.find(path) or {}).get("status", {}).get("podIP"))
    release.succeed("upgrade", "kafka", CHART, "--reuse-values", "--set", "podLabels.attempt=second")
    release.expect_failed_drain("replicaCount=1", "cannot remove the nodes 2")
    release.succeed("upgrade", "kafka", CHART, "--reuse-values", "--set", r"config.num\.partitions=2")
    # A StatefulSet does not replace the other pods while one is not ready.
    for ordinal in range(3):
        release.delete_pod(f"kafka-{ordinal}")
    release.wait_for_rollout()
    release.check([1, 2, 3], [1, 2, 3])
    release.succeed("test", "kafka")


def restore(release, _):
    """A cluster with SASL and ACLs loses every volume, and is restored onto dedicated controllers and brokers."""
    release.client_settings = f"security.protocol=SASL_PLAINTEXT\n{SASL_CLIENT}"
    values = {
        "listeners": {"client": {"protocol": "SASL_PLAINTEXT"}}, "sasl": {"client": {"users": ["admin"], "passwords": "admin-password"}},
        "bucket": {"url": "file:///mnt"}, "extraVolumeMounts": [{"name": "bucket", "mountPath": "/mnt"}],
        "extraVolumes": [{"name": "bucket", "persistentVolumeClaim": {"claimName": "bucket"}}], **ACLS}
    release.install(values={**values, "replicaCount": 3})
    release.check([1, 2, 3], [1, 2, 3])
    release.ottla("backup", "now")
    release.succeed("uninstall", "kafka")
    wait_for("the pods to stop", lambda: not release.api.request("GET", f"/api/v1/namespaces/{release.namespace}/pods")["items"], 180)
    for ordinal in range(3):
        release.api.request("DELETE", f"/api/v1/namespaces/{release.namespace}/persistentvolumeclaims/data-kafka-{ordinal}")
        shutil.rmtree(release.kubelet.state / "volumes" / f"{release.namespace}.data-kafka-{ordinal}")
    release.client_pod = "kafka-broker-0"
    pools = {"controller": {"controllerOnly": True, "replicaCount": 1}, "broker": {"replicaCount": 2}}
    release.install(values={**values, **pools, "restore": {"from": "latest"}})
    release.check([100, 101], [1])
    release.ottla("backup", "now")
    release.ottla("backup", "verify")


SCENARIOS = [resize, released_three, released_single, offline_pools, restore, repair, resources, golden]
