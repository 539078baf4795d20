"""Tests kafka-python, a threaded client with its own protocol implementation and all flexible versions."""

import threading
import time
import unittest

from harness import BROKER, CODECS, NODES, TIMEOUT_S, LogCheckMixin, eventually, unique_name, settle
from kafka import ConsumerRebalanceListener, KafkaAdminClient, KafkaConsumer, KafkaProducer, TopicPartition
from kafka.admin import AlterConfigOp, ConfigResource, ConfigResourceType
from kafka.coordinator.assignors.cooperative_sticky import CooperativeStickyAssignor
from kafka.coordinator.assignors.range import RangePartitionAssignor
from kafka.coordinator.assignors.roundrobin import RoundRobinPartitionAssignor
from kafka.coordinator.assignors.sticky.sticky_assignor import StickyPartitionAssignor
from kafka.errors import (
    InvalidConfigurationError,
    InvalidPartitionsError,
    InvalidReplicationFactorError,
    InvalidTopicError,
    MessageSizeTooLargeError,
    NonEmptyGroupError,
    OffsetOutOfRangeError,
    ProducerFencedError,
    TopicAlreadyExistsError,
    UnknownTopicOrPartitionError,
)
from kafka.structs import OffsetAndMetadata

# The client refreshes its metadata and rejoins after 100 ms, and a poll that times out at that moment loses the join.
# This timeout stays well clear of it.
POLL_MS = 1000


def consumer(*topics, **settings):
    defaults = {"auto_offset_reset": "earliest", "fetch_max_wait_ms": 100, "heartbeat_interval_ms": 300}
    defaults["enable_auto_commit"] = "group_id" in settings
    return KafkaConsumer(*topics, bootstrap_servers=BROKER, **{**defaults, **settings})


def consume(reader, count):
    """Returns exactly `count` messages, or fails after the timeout."""
    records = []
    deadline = time.monotonic() + TIMEOUT_S
    while len(records) < count and time.monotonic() < deadline:
        batches = reader.poll(timeout_ms=POLL_MS, max_records=count - len(records))
        for messages in batches.values():
            records += messages
        if not batches:
            time.sleep(0.02)  # avoids starving the client's thread; see Member.poll_loop
    if len(records) != count:
        raise AssertionError(f"received {len(records)} of {count} messages")
    return records


class ClientTestCase(LogCheckMixin, unittest.TestCase):
    def setUp(self):
        super().setUp()
        # A member may be elected leader before it has the metadata of what it subscribed to; it then rebalances again.
        self.expect_log("No partition metadata for topic")
        # Closing a consumer during a metadata refresh logs a failure.
        self.expect_log("Metadata refresh: failed Cancelled")
        self.admin = self.close_after_test(KafkaAdminClient(bootstrap_servers=BROKER))

    def tearDown(self):
        self.check_log()

    def close_after_test(self, client):
        self.addCleanup(client.close)
        return client

    def producer(self, **settings):
        return self.close_after_test(KafkaProducer(bootstrap_servers=BROKER, **settings))

    def reader(self, *topics, **settings):
        return self.close_after_test(consumer(*topics, **settings))

    def create_topic(self, partitions=1, **configs):
        topic = unique_name("topic")
        configs = {key.replace("_", "."): value for key, value in configs.items()}
        configs.setdefault("retention.ms", "-1")  # keeps retention from deleting records with old timestamps
        self.admin.create_topics({topic: {"num_partitions": partitions, "replication_factor": NODES, "configs": configs}})
        settle()
        return topic

    def create_filled_topic(self, count):
        topic = self.create_topic()
        producer = self.producer()
        for number in range(count):
            producer.send(topic, str(number).encode(), timestamp_ms=1600000000000 + number * 1000)
        producer.flush(TIMEOUT_S)
        return topic, TopicPartition(topic, 0)


class Admin(ClientTestCase):
    def test_topic_lifecycle(self):
        topic = self.create_topic(3)
        described = self.admin.describe_topics([topic])[0]
        self.assertEqual((0, 3), (described["error_code"], len(described["partitions"])))
        self.assertIn(topic, self.admin.list_topics())
        self.admin.create_partitions({topic: 5})
        settle()
        self.assertEqual(5, len(self.admin.describe_topics([topic])[0]["partitions"]))
        self.admin.delete_topics([topic])
        settle()
        self.assertNotIn(topic, self.admin.list_topics())

    def test_rejects_invalid_requests(self):
        topic = self.create_topic()
        create = lambda name, **options: self.admin.create_topics({name: options})
        with self.assertRaises(TopicAlreadyExistsError):
            create(topic)
        with self.assertRaises(InvalidReplicationFactorError):
            create(unique_name("t"), replication_factor=9)
        with self.assertRaises(InvalidPartitionsError):
            create(unique_name("t"), num_partitions=0)
        with self.assertRaises(InvalidTopicError):
            create("no/slash")
        with self.assertRaises(InvalidConfigurationError):
            create(unique_name("t"), configs={"cleanup.policy": "burn"})
        with self.assertRaises(UnknownTopicOrPartitionError):
            self.admin.delete_topics([unique_name("absent")])

    def test_configs(self):
        topic = self.create_topic(retention_ms="3600000")

        def values():
            response = self.admin.describe_configs([ConfigResource(ConfigResourceType.TOPIC, topic)], config_filter="all")
            return {key: entry["value"] for key, entry in response["topic"][topic].items()}

        self.assertEqual("3600000", values()["retention.ms"])
        changes = {
            "cleanup.policy": (AlterConfigOp.APPEND, "compact"),
            "max.message.bytes": (AlterConfigOp.SET, "5000"),
            "retention.ms": (AlterConfigOp.DELETE, None),
        }
        self.admin.alter_configs([ConfigResource(ConfigResourceType.TOPIC, topic, changes)])
        settle()
        configs = values()
        self.assertEqual({"compact", "delete"}, set(configs["cleanup.policy"].split(",")))
        self.assertEqual(("5000", "604800000"), (configs["max.message.bytes"], configs["retention.ms"]))

    def test_cluster_and_log_dirs(self):
        cluster = self.admin.describe_cluster()
        self.assertEqual(NODES, len(cluster["brokers"]))
        self.assertIn(BROKER, [f"{node['host']}:{node['port']}" for node in cluster["brokers"]])
        topic, _ = self.create_filled_topic(5)
        self.assertIn(topic, str(self.admin.describe_log_dirs()))

    def test_delete_records(self):
        topic, partition = self.create_filled_topic(5)
        self.assertEqual(3, self.admin.delete_records({partition: 3})[partition]["low_watermark"])
        self.assertEqual([3, 4], [message.offset for message in consume(self.reader(topic), 2)])

    def test_group_lifecycle(self):
        (topic, partition), group = self.create_filled_topic(3), unique_name("group")
        reader = consumer(topic, group_id=group, enable_auto_commit=False)
        consume(reader, 3)
        reader.commit()
        described = self.admin.describe_groups([group])[group]
        self.assertEqual(("Stable", 1), (described["group_state"], len(described["members"])))
        rejection = self.admin.delete_groups([group])
        self.assertIn(NonEmptyGroupError.__name__, str(rejection))
        reader.close()
        self.assertEqual("Empty", self.admin.describe_groups([group])[group]["group_state"])
        self.assertIn(group, [listing["group_id"] for listing in self.admin.list_groups()])
        offsets = lambda: self.admin.list_group_offsets({group: None})[group][partition].offset
        self.assertEqual(3, offsets())
        self.admin.alter_group_offsets(group, {partition: OffsetAndMetadata(1, "", -1)})
        self.assertEqual(1, offsets())
        self.assertNotIn("Error", str(self.admin.delete_groups([group])).replace("NoError", ""))
        self.assertEqual("Dead", self.admin.describe_groups([group])[group]["group_state"])


class Produce(ClientTestCase):
    def round_trip(self, count=200, **settings):
        topic = self.create_topic()
        producer = self.producer(linger_ms=20, **settings)
        values = [f"value {number} of many words that are alike".encode() for number in range(count)]
        sent = [producer.send(topic, value) for value in values]
        for future in sent:
            future.get(TIMEOUT_S)
        messages = consume(self.reader(topic), count)
        self.assertEqual(values, [message.value for message in messages])
        self.assertEqual(list(range(count)), [message.offset for message in messages])

    def test_codecs(self):
        for codec in CODECS:
            with self.subTest(codec):
                self.round_trip(compression_type=None if codec == "none" else codec)

    def test_acks(self):
        for acks in [0, 1, "all"]:
            with self.subTest(acks):
                self.round_trip(acks=acks, enable_idempotence=False)

    def test_idempotent(self):
        self.round_trip(1000, enable_idempotence=True)

    def test_key_headers_null_and_timestamp(self):
        topic = self.create_topic()
        producer = self.producer()
        headers = [("colour", b"blue"), ("empty", b""), ("colour", b"red")]
        sent = producer.send(topic, None, key=b"key", headers=headers, timestamp_ms=1600000000000).get(TIMEOUT_S)
        self.assertEqual(0, sent.offset)
        producer.send(topic, b"").get(TIMEOUT_S)
        first, second = consume(self.reader(topic), 2)
        self.assertEqual((None, b"key", 1600000000000), (first.value, first.key, first.timestamp))
        self.assertEqual(headers, [tuple(header) for header in first.headers])
        self.assertEqual((b"", None), (second.value, second.key))

    def test_too_large_record_is_rejected(self):
        topic = self.create_topic(max_message_bytes="20000")
        producer = self.producer(max_request_size=2000000)
        self.expect_log("MessageSizeTooLarge")
        self.expect_log("MESSAGE_TOO_LARGE")
        with self.assertRaises(MessageSizeTooLargeError):
            producer.send(topic, b"x" * 30000).get(TIMEOUT_S)

    def test_transactions(self):
        topic, group = self.create_topic(), unique_name("group")
        producer = self.producer(transactional_id=unique_name("transaction"))
        producer.init_transactions()
        producer.begin_transaction()
        producer.send(topic, b"kept")
        producer.commit_transaction()
        producer.begin_transaction()
        producer.send(topic, b"dropped").get(TIMEOUT_S)
        producer.abort_transaction()
        reader = self.reader(topic, group_id=group, isolation_level="read_committed", enable_auto_commit=False)
        self.assertEqual([b"kept"], [message.value for message in consume(reader, 1)])
        producer.begin_transaction()
        producer.send(topic, b"kept too")
        producer.send_offsets_to_transaction({TopicPartition(topic, 0): OffsetAndMetadata(1, "", -1)}, reader.group_metadata())
        producer.commit_transaction()
        self.assertEqual([b"kept too"], [message.value for message in consume(reader, 1)])
        self.assertEqual(1, reader.committed(TopicPartition(topic, 0)))

    def test_second_producer_fences_the_first(self):
        topic, name = self.create_topic(), unique_name("transaction")
        first, second = self.producer(transactional_id=name), self.producer(transactional_id=name)
        first.init_transactions()
        first.begin_transaction()
        first.send(topic, b"early").get(TIMEOUT_S)
        second.init_transactions()
        self.expect_log("Fenced")
        self.expect_log("fenced")
        with self.assertRaises(ProducerFencedError):
            first.commit_transaction()


class Consume(ClientTestCase):
    def test_seek_and_position(self):
        topic, partition = self.create_filled_topic(20)
        reader = self.reader()
        reader.assign([partition])
        consume(reader, 2)
        self.assertEqual(2, reader.position(partition))
        reader.seek(partition, 15)
        self.assertEqual([15, 16], [message.offset for message in consume(reader, 2)])
        reader.seek_to_beginning(partition)
        self.assertEqual([0], [message.offset for message in consume(reader, 1)])
        reader.seek_to_end(partition)
        self.assertEqual(20, reader.position(partition))
        self.assertEqual(({partition: 0}, {partition: 20}), (reader.beginning_offsets([partition]), reader.end_offsets([partition])))

    def test_offsets_for_times(self):
        _, partition = self.create_filled_topic(5)
        reader = self.reader()
        lookup_offset = lambda time_ms: reader.offsets_for_times({partition: time_ms})[partition]
        self.assertEqual((2, 1600000002000), (lookup_offset(1600000002000).offset, lookup_offset(1600000002000).timestamp))
        self.assertEqual(3, lookup_offset(1600000002001).offset)
        self.assertIsNone(lookup_offset(1600000004001))

    def test_pause_and_resume(self):
        _, partition = self.create_filled_topic(5)
        reader = self.reader()
        reader.assign([partition])
        reader.pause(partition)
        self.assertEqual({}, reader.poll(timeout_ms=300))
        reader.resume(partition)
        consume(reader, 5)

    def test_out_of_range_is_an_error(self):
        _, partition = self.create_filled_topic(5)
        reader = self.reader(auto_offset_reset="none")
        reader.assign([partition])
        reader.seek(partition, 1000)
        with self.assertRaises(OffsetOutOfRangeError):
            consume(reader, 1)

    def test_commit_with_metadata(self):
        topic, partition = self.create_filled_topic(1)
        reader = self.reader(group_id=unique_name("group"), enable_auto_commit=False)
        reader.assign([partition])
        reader.commit({partition: OffsetAndMetadata(7, "a note", -1)})
        committed = reader.committed(partition, metadata=True)
        self.assertEqual((7, "a note"), (committed.offset, committed.metadata))


class Member(ConsumerRebalanceListener):
    """A consumer group member that runs on its own thread."""

    def __init__(self, group, topic, **settings):
        self.consumer = consumer(group_id=group, auto_commit_interval_ms=200, **settings)
        self.seen, self.partitions, self.running = [], set(), True
        # Without cached metadata, the first join sometimes loops forever without an assignment.
        self.consumer.partitions_for_topic(topic)
        self.consumer.subscribe([topic], listener=self)
        self.thread = threading.Thread(target=self.poll_loop, daemon=True)
        self.thread.start()

    def on_partitions_revoked(self, revoked):
        self.partitions = self.partitions - {partition.partition for partition in revoked}

    def on_partitions_assigned(self, assigned):
        self.partitions = self.partitions | {partition.partition for partition in assigned}

    def poll_loop(self):
        while self.running:
            batches = self.consumer.poll(timeout_ms=POLL_MS)
            for messages in batches.values():
                self.seen += [(message.partition, message.offset) for message in messages]
            if not batches:
                # poll returns immediately during a rebalance, and a tight loop would starve the client's own thread.
                time.sleep(0.02)
        self.consumer.close()

    def leave(self):
        self.running = False
        self.thread.join(TIMEOUT_S)


class Groups(ClientTestCase):
    def check_rebalance_and_resume(self, assignor):
        self.expect_log("rebalanc")
        topic, group, producer = self.create_topic(6), unique_name("group"), self.producer()
        settings = {"partition_assignment_strategy": [assignor]}

        def produce_round():
            for number in range(60):
                producer.send(topic, b"x", partition=number % 6)
            producer.flush(TIMEOUT_S)

        def wait_for_assignment(sizes, description):
            sizes_match = lambda: sorted(len(member.partitions) for member in members) == sizes
            eventually(lambda: sizes_match() and set.union(*(m.partitions for m in members)) == set(range(6)), description)

        def wait_for_records(count):
            eventually(lambda: len({seen for m in all_members for seen in m.seen}) >= count, f"{count} records")

        members = []
        try:
            produce_round()
            members.append(Member(group, topic, **settings))
            wait_for_assignment([6], "one member to own all partitions")
            members += [Member(group, topic, **settings), Member(group, topic, **settings)]
            wait_for_assignment([2, 2, 2], "three members to share the partitions")
            all_members = list(members)
            produce_round()
            wait_for_records(120)
            members.pop().leave()
            wait_for_assignment([3, 3], "two members to share the partitions")
            produce_round()
            wait_for_records(180)
        finally:
            for member in members:
                member.leave()
        produce_round()
        resumed = Member(group, topic, **settings)
        eventually(lambda: len(resumed.seen) >= 60, "the remaining records after a restart")
        resumed.leave()
        self.assertEqual({(partition, offset) for partition in range(6) for offset in range(30, 40)}, set(resumed.seen))

    def test_range(self):
        self.check_rebalance_and_resume(RangePartitionAssignor)

    def test_round_robin(self):
        self.check_rebalance_and_resume(RoundRobinPartitionAssignor)

    def test_sticky(self):
        self.check_rebalance_and_resume(StickyPartitionAssignor)

    def test_cooperative_sticky(self):
        self.check_rebalance_and_resume(CooperativeStickyAssignor)

    def test_static_member_keeps_its_partitions(self):
        topic, group = self.create_topic(4), unique_name("group")
        self.expect_log("rebalanc")
        staying, restarting = [Member(group, topic, group_instance_id=name) for name in ["stays", "returns"]]
        eventually(lambda: len(staying.partitions) == len(restarting.partitions) == 2, "two members to share the partitions")
        before = set(restarting.partitions)
        restarting.leave()
        restarted = Member(group, topic, group_instance_id="returns")
        eventually(lambda: restarted.partitions == before, "the same partitions")
        self.assertEqual(2, len(staying.partitions))
        staying.leave()
        restarted.leave()
