"""The aiokafka adapter for secured.py. aiokafka uses asyncio and takes its TLS settings as an ssl.SSLContext."""

import asyncio
import ssl

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer
from aiokafka.abc import AbstractTokenProvider
from aiokafka.admin import AIOKafkaAdminClient, NewTopic
from aiokafka.errors import for_code
from secured import file, token

NAME = "aiokafka"
TIMEOUT_S = 30
EXPECTED_ERRORS = {
    "wrong password": "invalid credentials with SASL mechanism SCRAM-SHA-512",
    "unknown CA": "KafkaConnectionError",
    "create a topic": "TopicAuthorizationFailedError",
    "produce": "TopicAuthorizationFailedError",
    "consume": "TopicAuthorizationFailedError",
    "join a group": "GroupAuthorizationFailedError",
}


class TokenProvider(AbstractTokenProvider):
    async def token(self):
        return token()


class Client:
    def __init__(self, auth):
        self.auth = auth

    def settings(self):
        """Must be called inside the event loop, which the token provider needs."""
        auth = self.auth
        settings = {"bootstrap_servers": auth.address, "security_protocol": auth.protocol}
        if auth.protocol != "SASL_PLAINTEXT":
            settings["ssl_context"] = context = ssl.create_default_context(cafile=file(auth.ca_file))
            if auth.mechanism is None:
                context.load_cert_chain(file("bob.crt"), file("bob.key"))
        if auth.mechanism == "OAUTHBEARER":
            settings |= {"sasl_mechanism": "OAUTHBEARER", "sasl_oauth_token_provider": TokenProvider()}
        elif auth.mechanism:
            settings |= {"sasl_mechanism": auth.mechanism, "sasl_plain_username": "bob", "sasl_plain_password": auth.password}
        return settings

    def create(self, topic):
        async def run():
            admin = AIOKafkaAdminClient(**self.settings())
            try:
                await admin.start()
                response = await admin.create_topics([NewTopic(topic, 1, 1)])
            finally:
                await admin.close()
            _, code, text = response.topic_errors[0]
            if code:
                raise for_code(code)(text)

        asyncio.run(asyncio.wait_for(run(), TIMEOUT_S))

    def produce(self, topic, count):
        async def run():
            async with AIOKafkaProducer(**self.settings()) as producer:
                for sent in [await producer.send(topic, str(number).encode()) for number in range(count)]:
                    await sent

        asyncio.run(asyncio.wait_for(run(), TIMEOUT_S))

    def consume(self, topic, group, count):
        async def run():
            consumer_settings = {"group_id": group, "auto_offset_reset": "earliest", "fetch_max_wait_ms": 100}
            async with AIOKafkaConsumer(topic, **self.settings(), **consumer_settings) as consumer:
                records = [await consumer.getone() for _ in range(count)]
                await consumer.commit()
                return len(records)

        return asyncio.run(asyncio.wait_for(run(), TIMEOUT_S))
