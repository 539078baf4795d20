"""The confluent-kafka adapter for secured.py. librdkafka reports errors to a callback and keeps retrying."""

import logging
import time

from confluent_kafka import Consumer, KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic
from secured import AuthConfig, file, unique_name, token

NAME = "confluent-kafka"
TIMEOUT_S = 30
EXPECTED_ERRORS = {
    "wrong password": "invalid credentials with SASL mechanism SCRAM-SHA-512",
    "unknown CA": "certificate verify failed",
    "create a topic": "TOPIC_AUTHORIZATION_FAILED",
    "produce": "TOPIC_AUTHORIZATION_FAILED",
    "consume": "TOPIC_AUTHORIZATION_FAILED",
    "join a group": "GROUP_AUTHORIZATION_FAILED",
}


class Client:
    def __init__(self, auth):
        self.errors = []
        self.settings = {
            "bootstrap.servers": auth.address,
            "security.protocol": auth.protocol,
            "error_cb": self.errors.append,
            "log_level": 0,
        }
        if auth.protocol != "SASL_PLAINTEXT":
            self.settings["ssl.ca.location"] = file(auth.ca_file)
        if auth.mechanism is None:
            self.settings |= {"ssl.certificate.location": file("bob.crt"), "ssl.key.location": file("bob.key")}
        elif auth.mechanism == "OAUTHBEARER":
            self.settings |= {"sasl.mechanisms": "OAUTHBEARER", "oauth_cb": lambda _: (token(), time.time() + 3600)}
        else:
            self.settings |= {"sasl.mechanisms": auth.mechanism, "sasl.username": "bob", "sasl.password": auth.password}

    def poll_until(self, done, poll):
        """Polls until `done()` is true or the timeout expires. Raises the first error reported to the callback."""
        deadline = time.monotonic() + TIMEOUT_S
        while not done() and time.monotonic() < deadline:
            poll()
            if self.errors:
                raise KafkaException(self.errors[0])

    def create(self, topic):
        admin = AdminClient(self.settings)
        future = admin.create_topics([NewTopic(topic, 1)], request_timeout=TIMEOUT_S)[topic]
        self.poll_until(future.done, lambda: admin.poll(0.05))
        future.result(0)

    def produce(self, topic, count):
        producer = Producer(self.settings)
        outcomes = []
        for number in range(count):
            producer.produce(topic, str(number), on_delivery=lambda error, _: outcomes.append(error))
        self.poll_until(lambda: len(outcomes) == count, lambda: producer.poll(0.05))
        for error in filter(None, outcomes):
            raise KafkaException(error)

    def consume(self, topic, group, count):
        consumer_settings = {"group.id": group, "auto.offset.reset": "earliest", "fetch.wait.max.ms": 100}
        consumer = Consumer(self.settings | consumer_settings)
        found = []

        def poll():
            for message in consumer.consume(count - len(found), 0.2):
                if message.error():
                    raise KafkaException(message.error())
                found.append(message)

        try:
            consumer.subscribe([topic])
            self.poll_until(lambda: len(found) >= count, poll)
            consumer.commit(asynchronous=False)
        finally:
            consumer.close()
        return len(found)


class LogCapture(logging.Handler):
    def __init__(self):
        super().__init__()
        self.messages = []

    def emit(self, record):
        self.messages.append(record.getMessage())


def reauthentication():
    """Sessions on BRIEF last 3 s. The client must re-authenticate on the same connection without failing a send."""
    lines, topic = LogCapture(), unique_name("bob-topic")
    logger = logging.Logger("librdkafka")
    logger.addHandler(lines)
    client = Client(AuthConfig("BRIEF"))
    client.create(topic)
    producer = Producer(client.settings | {"debug": "security", "log_level": 7}, logger=logger)
    lost, sent, end = [], 0, time.monotonic() + TIMEOUT_S
    reauth_count = lambda: sum("Auth in state REAUTH" in line for line in lines.messages)
    while reauth_count() < 2 and time.monotonic() < end:
        producer.produce(topic, str(sent), on_delivery=lambda error, _: error and lost.append(error))
        producer.poll(0.001)
        sent += 1
    producer.flush(TIMEOUT_S)
    assert not lost, f"{len(lost)} of {sent} lost: {lost[0]}"
    assert reauth_count() >= 2, "\n".join(lines.messages)


EXTRA_TESTS = {"re-authentication under load": reauthentication}
