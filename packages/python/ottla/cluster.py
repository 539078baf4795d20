"""Runs `ottla dev`, and calls its HTTP API."""

import http.client
import json
import subprocess
import tempfile
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Literal, Self, TypedDict
from urllib.parse import quote, urlencode, urlsplit

FaultAction = Literal["error", "delay", "disconnect", "drop-response"]
_TIMEOUT_S = 60


class OttlaError(RuntimeError):
    """The cluster did not start, or refused an operation."""


class Request(TypedDict):
    """A request that a client has sent."""

    time_ms: int
    node: int
    api: str
    version: int
    client_id: str
    topics: list[str]
    groups: list[str]
    fault: int | None


def binary() -> Path:
    """Returns the path of the binary in this package."""
    return Path(__file__).parent / "bin" / "ottla"


class Cluster:
    """A temporary cluster, which is not durable. It ends with `close`, or with this process.

    A topic is written as `orders`, `orders:3` or `state:1:cleanup.policy=compact`.
    """

    def __init__(
        self,
        *,
        nodes: int = 1,
        topics: Iterable[str] = (),
        settings: Mapping[str, str | int | bool] | None = None,
    ) -> None:
        command = [str(binary()), "dev", f"--nodes={nodes}"]
        command += [f"--topic={topic}" for topic in ([topics] if isinstance(topics, str) else topics)]
        for key, value in (settings or {}).items():
            command.append(f"--set={key}={json.dumps(value) if isinstance(value, bool) else value}")
        # Unlike a pipe, a file cannot fill up and block the brokers. They append to it, wherever it was last read.
        self._log = tempfile.TemporaryFile("a+b")  # noqa: SIM115
        self._final_log = ""
        self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=self._log)
        line = self._process.stdout.readline() if self._process.stdout else b""
        if not line:
            self.close()
            raise OttlaError(self.log.strip() or f"ottla dev exited with code {self._process.returncode}")
        description = json.loads(line)
        self.bootstrap_servers: str = description["bootstrap_servers"]
        self.schema_registry_url: str = description["schema_registry_url"]
        self.console_url: str = description["console_url"]
        self.dev_url: str = description["dev_url"]

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    @property
    def log(self) -> str:
        """What the brokers have logged: by default, warnings and errors."""
        if self._log.closed:
            return self._final_log
        self._log.seek(0)
        return self._log.read().decode(errors="replace")

    def close(self) -> None:
        """Stops the cluster and deletes its data."""
        if not self._log.closed:
            self._process.terminate()
            self._process.communicate(timeout=_TIMEOUT_S)
            self._final_log = self.log
            self._log.close()

    def add_fault(
        self,
        action: FaultAction,
        *,
        api: str | None = None,
        topic: str | None = None,
        group: str | None = None,
        client_id: str | None = None,
        node: int | None = None,
        count: int | None = None,
        error: str | int | None = None,
        delay_ms: int | None = None,
        after: bool = False,
    ) -> int:
        """Makes `count` matching requests fail, or all of them, and returns the rule's ID.

        With `after`, the broker applies the request first.
        """
        rule = {"action": action, "count": count, "error": error, "delay_ms": delay_ms, "after": after}
        rule.update(api=api, topic=topic, group=group, client_id=client_id, node=node)
        return int(self._call("POST", "/faults", rule)["id"])

    def hits(self, rule: int) -> int:
        """Returns how many requests a rule has affected."""
        for found in self._call("GET", "/faults"):
            if found["id"] == rule:
                return int(found["hits"])
        raise OttlaError(f"there is no rule {rule}")

    def clear_faults(self, rule: int | None = None) -> None:
        """Removes all rules, or one."""
        self._call("DELETE", "/faults" if rule is None else f"/faults/{rule}")

    def requests(
        self,
        *,
        api: str | None = None,
        topic: str | None = None,
        group: str | None = None,
        client_id: str | None = None,
        node: int | None = None,
    ) -> list[Request]:
        """Lists the requests since the start or `clear_requests`. Fails if they were too many to keep."""
        filters = {"api": api, "topic": topic, "group": group, "client_id": client_id, "node": node}
        query = urlencode({name: value for name, value in filters.items() if value is not None})
        listing = self._call("GET", f"/requests?{query}")
        if listing["dropped"]:
            raise OttlaError(f"{listing['dropped']} older requests were dropped; call clear_requests() first")
        return list(listing["requests"])

    def clear_requests(self) -> None:
        """Empties the list of requests."""
        self._call("DELETE", "/requests")

    def stop_node(self, node: int, *, kill: bool = False) -> None:
        """Stops a node after it has handed over its partitions, or kills it. The IDs start at 1."""
        self._call("POST", f"/nodes/{node}/{'kill' if kill else 'stop'}")

    def start_node(self, node: int) -> None:
        """Starts a stopped node, with its data and its ports."""
        self._call("POST", f"/nodes/{node}/start")

    def move_leader(self, topic: str, partition: int = 0, *, to: int | None = None) -> int:
        """Moves a partition's leader, by default to the next running node, and returns the new leader."""
        return int(self._call("POST", "/leader", {"topic": topic, "partition": partition, "node": to})["node"])

    def move_coordinator(
        self, *, group: str | None = None, transactional_id: str | None = None, to: int | None = None
    ) -> int:
        """Moves the coordinator of a group or of a transactional ID, and returns the new coordinator."""
        body = {"group": group, "transactional_id": transactional_id, "node": to}
        return int(self._call("POST", "/coordinator", body)["node"])

    def compact(self, topic: str) -> None:
        """Compacts a topic now, including its active segments."""
        self._call("POST", f"/topics/{quote(topic, safe='')}/compact")

    def apply_retention(self, topic: str) -> None:
        """Deletes a topic's expired segments now."""
        self._call("POST", f"/topics/{quote(topic, safe='')}/retention")

    def _call(self, method: str, path: str, body: Mapping[str, object] | None = None) -> Any:
        # Unlike urllib, http.client ignores proxy settings.
        connection = http.client.HTTPConnection(urlsplit(self.dev_url).netloc, timeout=_TIMEOUT_S)
        try:
            connection.request(method, path, None if body is None else json.dumps(body))
            response = connection.getresponse()
            result = json.load(response)
        except OSError as error:
            raise OttlaError(f"the cluster is not running: {error}") from error
        finally:
            connection.close()
        if response.status != http.client.OK:
            raise OttlaError(result["error"])
        return result
