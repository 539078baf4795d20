"""The kafka-python adapter for secured.py. kafka-python uses threads and its own protocol implementation."""

import time

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer
from kafka.net.sasl.oauth import AbstractTokenProvider
from secured import file, log, token

NAME = "kafka-python"
TIMEOUT_S = 30
EXPECTED_ERRORS = {
    "wrong password": "invalid credentials with SASL mechanism SCRAM-SHA-512",
    "unknown CA": "certificate verify failed",
    "create a topic": "TopicAuthorizationFailedError",
    "produce": "TopicAuthorizationFailedError",
    "consume": "Topic secret is not authorized for this client",
    "join a group": "GroupAuthorizationFailedError",
}


class TokenProvider(AbstractTokenProvider):
    def token(self):
        return token()


class Client:
    def __init__(self, auth):
        self.settings = {"bootstrap_servers": auth.address, "security_protocol": auth.protocol}
        if auth.protocol != "SASL_PLAINTEXT":
            self.settings["ssl_cafile"] = file(auth.ca_file)
        if auth.mechanism is None:
            self.settings |= {"ssl_certfile": file("bob.crt"), "ssl_keyfile": file("bob.key")}
        elif auth.mechanism == "OAUTHBEARER":
            self.settings |= {"sasl_mechanism": "OAUTHBEARER", "sasl_oauth_token_provider": TokenProvider()}
        else:
            user = {"sasl_plain_username": "bob", "sasl_plain_password": auth.password}
            self.settings |= {"sasl_mechanism": auth.mechanism, **user}

    def create(self, topic):
        admin = KafkaAdminClient(**self.settings, bootstrap_timeout_ms=3000)
        try:
            admin.create_topics({topic: {"num_partitions": 1, "replication_factor": 1}})
        finally:
            admin.close()

    def produce(self, topic, count):
        producer = KafkaProducer(**self.settings)
        try:
            for sent in [producer.send(topic, str(number).encode()) for number in range(count)]:
                sent.get(TIMEOUT_S)
        finally:
            producer.close(0)

    def consume(self, topic, group, count):
        consumer_settings = {"group_id": group, "auto_offset_reset": "earliest", "fetch_max_wait_ms": 100}
        consumer = KafkaConsumer(topic, **self.settings, **consumer_settings)
        found, deadline = 0, time.monotonic() + TIMEOUT_S
        try:
            while found < count:
                found += sum(map(len, consumer.poll(1000).values()))
                # The consumer only logs a topic authorization failure and keeps polling.
                if time.monotonic() > deadline or any("is not authorized" in line for line in log.messages):
                    raise TimeoutError(f"{found} records of {count}")
            consumer.commit()
        finally:
            consumer.close()
        return found
