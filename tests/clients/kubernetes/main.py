"""Runs the scenarios side by side. It must be the first process of new user, PID, mount and network namespaces; see run."""

import subprocess
import sys
import traceback
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import cluster_dns
from control_plane import NODE_IP, ControlPlane
from kubelet import Kubelet
from release import Release
from scenarios import SCENARIOS


def run(scenario, kubelet, work):
    namespace = scenario.__name__.replace("_", "-")
    try:
        release = Release(kubelet, namespace)
        scenario(release, work / "released/k8s/chart/ottla")
        logs = kubelet.logs.glob(f"{namespace}.*")
        assert not any("panicked at" in log.read_text() for log in logs), "a broker panicked"
        release.note("passed")
        # Frees the processors for the other scenarios.
        for pod in list(kubelet.pods.values()):
            if pod.namespace == namespace:
                pod.abandon()
        return "passed"
    except unittest.SkipTest as reason:
        print(f"skipped {namespace}: {reason}")
        return "skipped"
    except Exception:  # noqa: BLE001 (the other scenarios go on)
        tails = [f"--- {log}\n" + "".join(log.read_text().splitlines(True)[-8:]) for log in sorted(kubelet.logs.glob(f"{namespace}.*"))]
        print(f"FAIL {namespace}\n{''.join(tails)}{traceback.format_exc()}")
        return "failed"


def main(work, binary, *names):
    work = Path(work)
    state, logs = work / "state", work / "logs"
    scenarios = [scenario for scenario in SCENARIOS if not names or scenario.__name__ in names]
    if len(scenarios) < len(names):
        sys.exit(f"unknown scenario; choose from {', '.join(scenario.__name__ for scenario in SCENARIOS)}")
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", state], check=True)
    network = f"link set lo up\nlink add name node type bridge\naddress add {NODE_IP}/16 dev node\nlink set node up\n"
    # Without an address of its own, the bridge would change its address whenever a pod comes or goes.
    subprocess.run(["ip", "-batch", "-"], input=f"{network}link set node address 02:00:00:00:00:01\n", text=True, check=True)
    api = ControlPlane(state, logs)
    cluster_dns.start(api)
    kubelet = Kubelet(api, state, logs, binary)
    with ThreadPoolExecutor(len(scenarios)) as pool:
        results = list(pool.map(lambda scenario: run(scenario, kubelet, work), scenarios))
    print("RESULT", *(f"{outcome}={results.count(outcome)}" for outcome in ("passed", "failed", "skipped")))
    sys.exit("failed" in results)


main(*sys.argv[1:])
