"""Helpers shared by the tests of all three clients: the broker address, unique names and client log checks."""

import logging
import os
import random
import re
import time

BROKER = os.environ["BROKER"]
# The broker count, which is also the replication factor of test topics.
NODES = int(os.environ.get("NODES", "1"))
TIMEOUT_S = 30
# The clients' event loops log these warnings on an overloaded machine, whichever broker they use.
SLOW_EVENT_LOOP = re.compile(r"WARNING asyncio: Executing .* took |WARNING kafka\.net\.selector: Task .* ran for ")
# kafka-python's reader sometimes wakes up once more after the client itself has closed the socket. A connection that the
# broker closes or resets is logged before the transport counts as closed.
READ_AFTER_OWN_CLOSE = re.compile(r"ERROR kafka\.net\.transport: <\w+ \[none\] \(closed\)>: Error receiving network data")
CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]


class ClientLog(logging.Handler):
    """Collects the warnings and errors that the clients log."""

    def __init__(self):
        super().__init__(logging.WARNING)
        self.lines = []

    def emit(self, record):
        line = f"{record.levelname} {record.name}: {record.getMessage()}"
        if not (SLOW_EVENT_LOOP.match(line) or READ_AFTER_OWN_CLOSE.match(line)):
            self.lines.append(line)


client_log = ClientLog()


class LogCheckMixin:
    """Fails a test whose client logged a warning or error that was not declared with `expect_log`."""

    def setUp(self):
        super().setUp()
        client_log.lines.clear()
        self.expected = []

    def expect_log(self, substring):
        self.expected.append(substring)

    def check_log(self):
        unexpected = [line for line in client_log.lines if not any(substring in line for substring in self.expected)]
        self.assertEqual([], unexpected, "the client logged unexpected warnings or errors")


def unique_name(prefix):
    """Returns a name that is unique across tests and runs."""
    return f"{prefix}-{random.getrandbits(32):08x}"


def settle():
    """Waits for a metadata change to propagate. Only Apache Kafka, which lacks read-your-writes, needs SETTLE_MS."""
    time.sleep(int(os.environ.get("SETTLE_MS", "0")) / 1000)


def eventually(condition, description):
    """Waits until the condition holds and returns its value."""
    deadline = time.monotonic() + TIMEOUT_S
    while True:
        value = condition()
        if value:
            return value
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out waiting for {description}")
        time.sleep(0.05)
