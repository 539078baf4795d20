"""Tests a Python client's authentication and authorization. Usage: `secured.py confluent|aiokafka|kafka_python`."""

import dataclasses
import importlib
import logging
import os
import random
import sys
import time

COUNT = 20


def file(name):
    return os.path.join(os.environ["FILES"], name)


def token():
    """Returns the OAUTHBEARER token. A real application would request it from its identity provider."""
    with open(file("token")) as token_file:
        return token_file.read().strip()


@dataclasses.dataclass(frozen=True)
class AuthConfig:
    """A listener and the credentials that a client uses on it."""

    listener: str
    mechanism: str | None = "SCRAM-SHA-512"
    ca_file: str = "ca.crt"
    password: str = os.environ["PASSWORD"]

    @property
    def address(self):
        return os.environ[self.listener]

    @property
    def protocol(self):
        return {"MUTUAL": "SSL", "CLEAR": "SASL_PLAINTEXT"}.get(self.listener, "SASL_SSL")


AUTH_CONFIGS = {
    "certificate": AuthConfig("MUTUAL", None),
    "PLAIN": AuthConfig("LOGIN", "PLAIN"),
    "SCRAM-SHA-256": AuthConfig("LOGIN", "SCRAM-SHA-256"),
    "SCRAM-SHA-512": AuthConfig("LOGIN"),
    "OAUTHBEARER": AuthConfig("LOGIN", "OAUTHBEARER"),
    "SCRAM-SHA-512 without TLS": AuthConfig("CLEAR"),
}


def unique_name(prefix):
    """Returns a name that is unique across tests and runs."""
    return f"{prefix}-{random.getrandbits(32):08x}"


def round_trip(client):
    topic = unique_name("bob-topic")
    client.create(topic)
    client.produce(topic, COUNT)
    found = client.consume(topic, unique_name("bob-group"), COUNT)
    assert found == COUNT, f"{found} records of {COUNT}"


class ClientLog(logging.Handler):
    """Collects log messages at WARNING and above. Some clients report the reason for a failure only there."""

    def __init__(self):
        super().__init__(logging.WARNING)
        self.messages = []

    def emit(self, record):
        self.messages.append(record.getMessage())


log = ClientLog()


class Runner:
    def __init__(self, module):
        self.module, self.client, self.failed = module, module.Client, False

    def assert_rejected(self, label, action):
        """Asserts that `action` fails and that the exception or the client's log has the module's expected text."""
        log.messages.clear()
        try:
            action()
        except Exception as error:
            text = f"{type(error).__name__}: {error}"
            expected = self.module.EXPECTED_ERRORS[label]
            if expected not in text:
                text += "; client log: " + "; ".join([line for line in log.messages if expected in line][:1] or log.messages)
            print(f"rejected {self.module.NAME}, {label}: {text}")
            assert expected in text, f'expected "{expected}"'
            return
        raise AssertionError(f"{label}: not rejected")

    def wrong_password(self):
        client = self.client(AuthConfig("LOGIN", password=os.environ["WRONG_PASSWORD"]))
        self.assert_rejected("wrong password", lambda: client.create(unique_name("bob-topic")))

    def unknown_ca(self):
        client = self.client(AuthConfig("LOGIN", ca_file="others.crt"))
        self.assert_rejected("unknown CA", lambda: client.create(unique_name("bob-topic")))

    def not_authorized(self):
        client = self.client(AuthConfig("LOGIN"))
        self.assert_rejected("create a topic", lambda: client.create(unique_name("secret")))
        self.assert_rejected("produce", lambda: client.produce("secret", 1))
        self.assert_rejected("consume", lambda: client.consume("secret", unique_name("bob-group"), 1))
        self.assert_rejected("join a group", lambda: client.consume("bobs", "secret", 1))

    def check(self, name, action):
        start = time.monotonic()
        verdict, failure = "ok  ", None
        try:
            action()
        except Exception as error:
            verdict, failure, self.failed = "FAIL", error, True
        print(f"{verdict} {self.module.NAME}: {name} ({(time.monotonic() - start) * 1000:.0f} ms)", flush=True)
        if failure:
            print(f"     {type(failure).__name__}: {failure}")

    def all(self):
        for name, auth in AUTH_CONFIGS.items():
            self.check(name, lambda auth=auth: round_trip(self.client(auth)))
        self.check("wrong password", self.wrong_password)
        self.check("unknown CA", self.unknown_ca)
        self.check("not authorized", self.not_authorized)
        for name, action in getattr(self.module, "EXTRA_TESTS", {}).items():
            self.check(name, action)


if __name__ == "__main__":
    sys.modules["secured"] = sys.modules["__main__"]
    logging.getLogger().addHandler(log)
    run = Runner(importlib.import_module(f"with_{sys.argv[1]}"))
    run.all()
    sys.exit(run.failed)
