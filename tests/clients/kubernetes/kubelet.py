"""Stands in for the scheduler and the kubelet: runs each pod's init containers and first container as processes.

Every image is the broker's binary with busybox; the tag `previous` selects $OTTLA_PREVIOUS_BIN, if it is set. Resource limits,
security contexts and NetworkPolicies are not enforced.
"""

import base64
import http.client
import itertools
import os
import re
import shutil
import subprocess
import threading
import time
import traceback
from pathlib import Path

from control_plane import NODE_IP, PORT, ApiError

HOST_DIRECTORIES = [path for path in ("/dev", "/proc", "/lib", "/lib64", "/usr/lib") if os.path.exists(path)]
POLL_INTERVAL_S = 0.25


class MissingObject(Exception):
    """A ConfigMap or Secret that the pod requires does not exist, so the pod stays pending."""


def install_programs(directory, binary):
    directory.mkdir()
    shutil.copy(binary, directory / "ottla")
    shutil.copy(shutil.which("busybox"), directory)
    for applet in set(subprocess.check_output(["busybox", "--list"], text=True).split()) - {"busybox"}:
        (directory / applet).symlink_to("busybox")
    return directory


class Kubelet:
    def __init__(self, api, state, logs, binary):
        self.api, self.state, self.logs = api, state, logs
        self.programs = install_programs(state / "bin", binary)
        previous = os.environ.get("OTTLA_PREVIOUS_BIN")
        self.previous_programs = install_programs(state / "previous-bin", previous) if previous else self.programs
        # The latest pod of each (namespace, name).
        self.pods = {}
        # The (namespace, name) of the pods that stay pending, as if no node had room for them.
        self.unschedulable = set()
        self.numbers = itertools.count()
        self.started = set()
        api.request("POST", "/api/v1/nodes", {"metadata": {"name": "node", "labels": {"topology.kubernetes.io/zone": "east"}}})
        self.objects = api.mirror("/api/v1/pods", self.start)

    def start(self, item):
        if item["metadata"]["uid"] not in self.started:
            self.started.add(item["metadata"]["uid"])
            pod = Pod(self, item, next(self.numbers))
            self.pods[pod.namespace, pod.name] = pod
            threading.Thread(target=pod.run, daemon=True).start()


class Pod:
    def __init__(self, kubelet, item, number):
        self.kubelet, self.api, self.number = kubelet, kubelet.api, number
        self.namespace, self.name, self.uid = (item["metadata"][key] for key in ("namespace", "name", "uid"))
        self.spec = item["spec"]
        self.container = self.spec["containers"][0]
        self.path = f"/api/v1/namespaces/{self.namespace}/pods/{self.name}"
        self.ip = f"10.77.{number // 250 + 1}.{number % 250 + 1}"
        self.root = kubelet.state / "pods" / str(number)
        self.log = (kubelet.logs / f"{self.namespace}.{self.name}.log").open("a", buffering=1)
        self.process, self.env, self.is_abandoned = None, {}, False
        self.is_ready, self.ready_until = False, 0
        self.init_containers = list(self.spec.get("initContainers", []))

    def note(self, text):
        print(f"{time.strftime('%FT%T', time.gmtime())} kubelet: {text}", file=self.log)

    def is_deleted(self):
        item = self.kubelet.objects.get(self.uid)
        return self.is_abandoned or item is None or "deletionTimestamp" in item["metadata"]

    def run(self):
        try:
            while not self.is_deleted() and (self.namespace, self.name) in self.kubelet.unschedulable:
                time.sleep(POLL_INTERVAL_S)
            target = {"metadata": {"name": self.name, "uid": self.uid}, "target": {"name": "node"}}
            self.api.request("POST", f"{self.path}/binding", target)
            self.supervise()
            if self.is_abandoned:
                return
            self.terminate()
            self.api.request("DELETE", self.path, {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}})
        except ApiError as error:
            # The pod can be gone, or replaced by another of the same name.
            self.note(error)
        except Exception:  # noqa: BLE001 (the pod's log is where a failed scenario shows the cause)
            self.note(traceback.format_exc())
        finally:
            if self.process:
                self.process.kill()

    def supervise(self):
        while not self.is_deleted():
            if self.process is None:
                self.try_start()
            elif self.process.poll() is not None:
                self.note(f"exited with code {self.process.returncode}")
                if self.spec["restartPolicy"] == "Never" or (self.spec["restartPolicy"], self.process.returncode) == ("OnFailure", 0):
                    self.report("Failed" if self.process.returncode else "Succeeded", False)
                    break
                self.report("Running", False)
                self.process = None
                time.sleep(1)
            else:
                self.update_readiness()
            time.sleep(POLL_INTERVAL_S)
        while not self.is_deleted():
            time.sleep(POLL_INTERVAL_S)

    def try_start(self):
        container = (self.init_containers or [self.container])[0]
        try:
            self.env, mounts = self.environment(container), self.mounts(container)
        except MissingObject as missing:
            self.note(f"waiting for {missing}")
            return
        (self.root / "etc").mkdir(parents=True, exist_ok=True)
        (self.root / "etc/hosts").write_text(f"127.0.0.1 localhost\n{self.ip} {self.name}\n")
        (self.root / "etc/resolv.conf").write_text(f"nameserver {NODE_IP}\nsearch {self.namespace}.svc.cluster.local\n")
        command = [self.expand(word, self.env) for word in container["command"] + container.get("args", [])]
        self.note(f"starting {container['name']} at {self.ip}")
        process = subprocess.Popen(
            ["unshare", "--net", "--mount", "--uts", Path(__file__).with_name("start-pod"), self.root, self.name, str(self.number),
             *itertools.chain(*mounts), "--", *self.inside(command)],
            stdin=subprocess.DEVNULL, stdout=self.log, stderr=self.log)
        if not self.init_containers:
            self.process = process
            self.report("Running", False)
        elif process.wait() == 0:
            self.init_containers.pop(0)

    def terminate(self):
        if self.process is None or self.process.poll() is not None:
            return
        if hook := self.container.get("lifecycle", {}).get("preStop"):
            self.note("running preStop")
            self.log.write(self.execute(hook["exec"]["command"], timeout_s=self.spec["terminationGracePeriodSeconds"]).stderr)
        self.note("sending SIGTERM")
        self.process.terminate()
        self.note(f"stopped with code {self.process.wait()}")

    def abandon(self):
        """Kills the process without telling the API server, so that no controller replaces the pod."""
        self.is_abandoned = True

    def inside(self, command):
        variables = [f"{name}={value}" for name, value in self.env.items()]
        return ["busybox", "chroot", self.root, "/bin/env", "-i", "PATH=/bin", *variables, *command]

    def execute(self, command, text="", timeout_s=90):
        """Runs a command in the pod, like kubectl exec."""
        enter = ["nsenter", "--target", str(self.process.pid), "--net", "--mount", "--uts"]
        return subprocess.run(enter + self.inside(command), input=text, capture_output=True, text=True, timeout=timeout_s, check=False)

    def update_readiness(self):
        """Probes more often than the pod asks for, to save time, but tolerates failures for just as long."""
        probe = self.container.get("readinessProbe")
        if probe is None or self.probe(probe["httpGet"]):
            self.ready_until = time.monotonic() + (probe["periodSeconds"] * probe["failureThreshold"] if probe else 0)
            if not self.is_ready:
                self.report("Running", True)
        elif self.is_ready and time.monotonic() > self.ready_until:
            self.report("Running", False)

    def probe(self, request):
        port = next(port["containerPort"] for port in self.container["ports"] if port["name"] == request["port"])
        connection = http.client.HTTPConnection(self.ip, port, timeout=3 if self.is_ready else 1)
        try:
            connection.request("GET", request["path"])
            return connection.getresponse().status == 200
        except (OSError, http.client.HTTPException):
            return False
        finally:
            connection.close()

    def report(self, phase, is_ready):
        self.note(f"{phase}, {'ready' if is_ready else 'not ready'}")
        self.is_ready = is_ready
        ready = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": time.strftime("%FT%TZ", time.gmtime())}
        status = {"phase": phase, "hostIP": NODE_IP, "podIP": self.ip, "podIPs": [{"ip": self.ip}], "conditions": [ready]}
        self.api.request("PATCH", f"{self.path}/status", {"metadata": {"uid": self.uid}, "status": status}, "application/merge-patch+json")

    @staticmethod
    def expand(text, variables):
        """Replaces $(NAME) and $$ as Kubernetes does."""
        return re.sub(r"\$\$|\$\(([^)]*)\)", lambda match: "$" if match[0] == "$$" else variables.get(match[1], match[0]), text)

    def data_of(self, kind, name, is_optional):
        item = self.api.find(f"/api/v1/namespaces/{self.namespace}/{kind}/{name}")
        if item is None and not is_optional:
            raise MissingObject(f"{kind}/{name}")
        decode = base64.b64decode if kind == "secrets" else str.encode
        return {key: decode(value) for key, value in (item or {}).get("data", {}).items()}

    def environment(self, container):
        fields = {"metadata.name": self.name, "spec.nodeName": "node", "status.hostIP": NODE_IP, "status.podIP": self.ip}
        variables = {"KUBERNETES_SERVICE_HOST": NODE_IP, "KUBERNETES_SERVICE_PORT": str(PORT)}
        for variable in container.get("env", []):
            name, source = variable["name"], variable.get("valueFrom", {})
            if "fieldRef" in source:
                variables[name] = fields[source["fieldRef"]["fieldPath"]]
            elif reference := source.get("secretKeyRef"):
                data = self.data_of("secrets", reference["name"], reference.get("optional"))
                if reference["key"] in data:
                    variables[name] = data[reference["key"]].decode()
                elif not reference.get("optional"):
                    raise MissingObject(f"the key {reference['key']} of {reference['name']}")
            else:
                variables[name] = self.expand(variable.get("value", ""), variables)
        return variables

    def mounts(self, container):
        """Also brings the files of the volumes up to date."""
        directories = {volume["name"]: self.directory_of(volume) for volume in self.spec.get("volumes", [])}
        volumes = [(directories[mount["name"]], mount["mountPath"]) for mount in container.get("volumeMounts", [])]
        programs = self.kubelet.previous_programs if container["image"].endswith(":previous") else self.kubelet.programs
        return [(path, path) for path in HOST_DIRECTORIES] + [(programs, "/bin"), (self.kubelet.programs, "/current")] + volumes

    def directory_of(self, volume):
        directory, files = self.kubelet.state / "volumes" / f"{self.number}.{volume['name']}", {}
        if claim := volume.get("persistentVolumeClaim"):
            directory = directory.with_name(f"{self.namespace}.{claim['claimName']}")
        elif source := volume.get("configMap"):
            files = self.data_of("configmaps", source["name"], source.get("optional"))
        elif source := volume.get("secret"):
            files = self.data_of("secrets", source["secretName"], source.get("optional"))
        for source in volume.get("projected", {}).get("sources", []):
            files |= self.projected_files(source)
        directory.mkdir(parents=True, exist_ok=True)
        for name, content in files.items():
            (directory / ".new").write_bytes(content)
            (directory / ".new").rename(directory / name)
        return directory

    def projected_files(self, source):
        ((kind, settings),) = source.items()
        if kind == "downwardAPI":
            return {"namespace": self.namespace.encode()}
        if kind == "serviceAccountToken":
            path = f"/api/v1/namespaces/{self.namespace}/serviceaccounts/{self.spec['serviceAccountName']}/token"
            return {settings["path"]: self.api.request("POST", path, {"spec": {}})["status"]["token"].encode()}
        data = self.data_of(f"{kind.lower()}s", settings["name"], settings.get("optional"))
        return {item["path"]: data[item["key"]] for item in settings["items"]} if data and "items" in settings else data
