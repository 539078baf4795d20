"""Tests share groups (KIP-932) with librdkafka's share consumer."""

from confluent_kafka import AcknowledgeType, KafkaException, ShareConsumer
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, ResourceType
from harness import BROKER, CODECS, TIMEOUT_S, eventually, settle, unique_name
from test_confluent import LOGGER, ClientTestCase, admin_client, create_topic, producer, results, send


class ShareGroups(ClientTestCase):
    def setUp(self):
        super().setUp()
        self.expect_log('The share consumer is in "Preview"')
        self.group, self.topic = unique_name("group"), create_topic()
        self.configure("share.auto.offset.reset", "earliest")

    def configure(self, name, value):
        entry = ConfigEntry(name, value, incremental_operation=AlterConfigOpType.SET)
        results(admin_client().incremental_alter_configs([ConfigResource(ResourceType.GROUP, self.group, incremental_configs=[entry])]))
        settle()

    def member(self, mode="implicit"):
        settings = {"bootstrap.servers": BROKER, "group.id": self.group, "share.acknowledgement.mode": mode}
        member = ShareConsumer({**settings, "fetch.wait.max.ms": 100, "logger": LOGGER})
        member.subscribe([self.topic])
        return member

    def poll(self, member):
        messages = list(member.poll(0.1))
        for message in messages:
            if message.error():
                raise KafkaException(message.error())
        return messages

    def commit(self, member):
        self.assertEqual([], [error for error in member.commit_sync(float(TIMEOUT_S)).values() if error])

    def test_members_share_one_partition_in_every_codec(self):
        values, received = [], []
        for codec in CODECS:
            batch = [f"{codec}-{number}".encode() for number in range(600)]
            send(producer(compression_type=codec, batch_num_messages=100), self.topic, batch)
            values += batch

        def has_all():
            for member in (one, two):
                received.extend(message.value() for message in self.poll(member))
                self.commit(member)
            return len(received) >= len(values)

        with self.member() as one, self.member() as two:
            eventually(has_all, "all records")
        self.assertEqual(sorted(values), sorted(received))

    def test_released_record_is_delivered_up_to_the_limit(self):
        client, deliveries = producer(), []
        send(client, self.topic, [b"accepted", b"released", b"rejected"])
        verdicts = [AcknowledgeType.ACCEPT, AcknowledgeType.RELEASE, AcknowledgeType.REJECT, AcknowledgeType.ACCEPT]

        def has_delivered(delivery):
            for message in self.poll(member):
                deliveries.append((message.offset(), message.delivery_count()))
                member.acknowledge(message, verdicts[message.offset()])
            self.commit(member)
            return delivery in deliveries

        with self.member("explicit") as member:
            eventually(lambda: has_delivered((1, 5)), "the last delivery")
            # Any further delivery of an earlier record would precede this one.
            send(client, self.topic, [b"last"])
            eventually(lambda: has_delivered((3, 1)), "the last record")
        self.assertEqual([(0, 1), *((1, count) for count in range(1, 6)), (2, 1), (3, 1)], sorted(deliveries))

    def test_closing_a_member_releases_its_unacknowledged_records(self):
        send(producer(), self.topic, [b"job"])
        for count in (1, 2):
            with self.member("explicit") as member:
                messages = eventually(lambda: self.poll(member), "the record")
                self.assertEqual([(b"job", count)], [(message.value(), message.delivery_count()) for message in messages])

    def test_read_committed_skips_an_aborted_transaction(self):
        self.configure("share.isolation.level", "read_committed")
        client = producer(transactional_id=unique_name("transaction"))
        client.init_transactions(TIMEOUT_S)
        for value, end in [(b"aborted", client.abort_transaction), (b"committed", client.commit_transaction)]:
            client.begin_transaction()
            send(client, self.topic, [value])
            end(TIMEOUT_S)
        with self.member() as member:
            self.assertEqual([b"committed"], [message.value() for message in eventually(lambda: self.poll(member), "a record")])
