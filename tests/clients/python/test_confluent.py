"""Tests confluent-kafka, the Python binding of librdkafka."""

import functools
import logging
import threading
import time
import unittest

from confluent_kafka import (
    OFFSET_BEGINNING,
    TIMESTAMP_CREATE_TIME,
    Consumer,
    ConsumerGroupState,
    ConsumerGroupTopicPartitions,
    KafkaError,
    KafkaException,
    Producer,
    TopicCollection,
    TopicPartition,
)
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
    NewTopic,
    OffsetSpec,
    ResourceType,
)
from harness import BROKER, CODECS, NODES, TIMEOUT_S, LogCheckMixin, eventually, unique_name, settle

LOGGER = logging.getLogger("librdkafka")


@functools.cache
def admin_client():
    return AdminClient({"bootstrap.servers": BROKER, "logger": LOGGER})


def producer(**settings):
    settings = {key.replace("_", "."): value for key, value in settings.items()}
    return Producer({"bootstrap.servers": BROKER, "logger": LOGGER, **settings})


def consumer(group=None, **settings):
    settings = {key.replace("_", "."): value for key, value in settings.items()}
    defaults = {
        "bootstrap.servers": BROKER,
        "group.id": group or unique_name("group"),
        "auto.offset.reset": "earliest",
        "fetch.wait.max.ms": 100,
        "heartbeat.interval.ms": 300,
    }
    if settings.get("group.protocol") == "consumer":
        del defaults["heartbeat.interval.ms"]  # with this protocol the broker sets the interval
    return Consumer({**defaults, **settings}, logger=LOGGER)


def create_topic(partitions=1, **configs):
    topic = unique_name("topic")
    config = {key.replace("_", "."): value for key, value in configs.items()}
    config.setdefault("retention.ms", "-1")  # keeps retention from deleting records with old timestamps
    results(admin_client().create_topics([NewTopic(topic, partitions, NODES, config=config)]))
    settle()
    return topic


def results(futures):
    """Waits for the futures of an admin call and returns their results under the same keys."""
    return {key: future.result(TIMEOUT_S) for key, future in futures.items()}


def send(client, topic, values, partition=0, **options):
    """Produces the values and returns the acknowledged messages."""
    delivered, failures = [], []

    def on_delivery(error, message):
        (failures if error else delivered).append(error or message)

    for value in values:
        client.produce(topic, value, partition=partition, on_delivery=on_delivery, **options)
    undelivered = client.flush(TIMEOUT_S)
    if failures or undelivered:
        raise AssertionError(f"delivery failed: {failures}, {undelivered} still queued")
    return delivered


def consume(client, count):
    """Returns exactly `count` messages, or fails after the timeout."""
    messages = []
    deadline = time.monotonic() + TIMEOUT_S
    while len(messages) < count and time.monotonic() < deadline:
        message = client.poll(0.1)
        if message is not None:
            if message.error():
                raise KafkaException(message.error())
            messages.append(message)
    if len(messages) != count:
        raise AssertionError(f"received {len(messages)} of {count} messages")
    return messages


class ClientTestCase(LogCheckMixin, unittest.TestCase):
    def tearDown(self):
        self.check_log()

    def assert_rejected(self, code, futures):
        for future in futures.values():
            with self.assertRaises(KafkaException) as caught:
                future.result(TIMEOUT_S)
            self.assertEqual(code, caught.exception.args[0].code(), caught.exception)

    def close_after_test(self, client):
        self.addCleanup(client.close)
        return client


class Admin(ClientTestCase):
    def test_topic_lifecycle(self):
        admin, topic = admin_client(), unique_name("topic")
        results(admin.create_topics([NewTopic(topic, 3, NODES)]))
        settle()
        self.assertEqual(3, len(admin.list_topics(topic, TIMEOUT_S).topics[topic].partitions))
        self.assertIn(topic, admin.list_topics(timeout=TIMEOUT_S).topics)
        described = results(admin.describe_topics(TopicCollection([topic])))[topic]
        self.assertEqual([0, 1, 2], [partition.id for partition in described.partitions])
        self.assertTrue(all(len(partition.isr) == NODES for partition in described.partitions))
        results(admin.create_partitions([NewPartitions(topic, 5)]))
        settle()
        self.assertEqual(5, len(admin.list_topics(topic, TIMEOUT_S).topics[topic].partitions))
        results(admin.delete_topics([topic]))
        settle()
        self.assertNotIn(topic, admin.list_topics(timeout=TIMEOUT_S).topics)

    def test_rejects_invalid_requests(self):
        admin, topic = admin_client(), create_topic()
        self.assert_rejected(KafkaError.TOPIC_ALREADY_EXISTS, admin.create_topics([NewTopic(topic, 1, 1)]))
        self.assert_rejected(KafkaError.INVALID_REPLICATION_FACTOR, admin.create_topics([NewTopic(unique_name("t"), 1, 9)]))
        self.assert_rejected(KafkaError.INVALID_PARTITIONS, admin.create_topics([NewTopic(unique_name("t"), 0, 1)]))
        self.assert_rejected(KafkaError.TOPIC_EXCEPTION, admin.create_topics([NewTopic("no/slash", 1, 1)]))
        self.assert_rejected(KafkaError.TOPIC_EXCEPTION, admin.create_topics([NewTopic("x" * 250, 1, 1)]))
        self.assert_rejected(
            KafkaError.INVALID_CONFIG, admin.create_topics([NewTopic(unique_name("t"), 1, 1, config={"cleanup.policy": "burn"})])
        )
        self.assert_rejected(KafkaError.UNKNOWN_TOPIC_OR_PART, admin.delete_topics([unique_name("absent")]))
        self.assert_rejected(KafkaError.INVALID_PARTITIONS, admin.create_partitions([NewPartitions(topic, 1)]))
        self.assert_rejected(KafkaError.UNKNOWN_TOPIC_OR_PART, admin.create_partitions([NewPartitions(unique_name("absent"), 2)]))

    def test_validate_only_creates_nothing(self):
        admin, topic = admin_client(), unique_name("topic")
        results(admin.create_topics([NewTopic(topic, 1, 1)], validate_only=True))
        settle()
        self.assertNotIn(topic, admin.list_topics(timeout=TIMEOUT_S).topics)

    def test_configs(self):
        admin, topic = admin_client(), create_topic(retention_ms="3600000")
        resource = ConfigResource(ResourceType.TOPIC, topic)
        entries = list(results(admin.describe_configs([resource])).values())[0]
        self.assertEqual("3600000", entries["retention.ms"].value)
        self.assertFalse(entries["retention.ms"].is_default)
        self.assertEqual("delete", entries["cleanup.policy"].value)
        self.assertTrue(entries["cleanup.policy"].is_default)
        changed = ConfigResource(
            ResourceType.TOPIC,
            topic,
            incremental_configs=[
                ConfigEntry("cleanup.policy", "compact", incremental_operation=AlterConfigOpType.APPEND),
                ConfigEntry("retention.ms", None, incremental_operation=AlterConfigOpType.DELETE),
                ConfigEntry("max.message.bytes", "5000", incremental_operation=AlterConfigOpType.SET),
            ],
        )
        results(admin.incremental_alter_configs([changed]))
        settle()
        entries = list(results(admin.describe_configs([resource])).values())[0]
        self.assertEqual({"compact", "delete"}, set(entries["cleanup.policy"].value.split(",")))
        self.assertTrue(entries["retention.ms"].is_default)
        self.assertEqual("5000", entries["max.message.bytes"].value)
        bad = ConfigResource(
            ResourceType.TOPIC,
            topic,
            incremental_configs=[ConfigEntry("retention.ms", "soon", incremental_operation=AlterConfigOpType.SET)],
        )
        self.assert_rejected(KafkaError.INVALID_CONFIG, admin.incremental_alter_configs([bad]))

    def test_broker_configs(self):
        admin = admin_client()
        node = results({0: admin.describe_cluster()})[0].nodes[0]
        resource = ConfigResource(ResourceType.BROKER, str(node.id))
        entries = list(results(admin.describe_configs([resource])).values())[0]
        self.assertEqual("1", entries["num.partitions"].value)

    def test_cluster(self):
        cluster = admin_client().describe_cluster().result(TIMEOUT_S)
        self.assertTrue(cluster.cluster_id)
        self.assertEqual(NODES, len(cluster.nodes))
        self.assertIn(BROKER, [f"{node.host}:{node.port}" for node in cluster.nodes])
        self.assertIn(cluster.controller.id, [node.id for node in cluster.nodes])

    def test_offsets_and_delete_records(self):
        admin, topic = admin_client(), create_topic()
        send(producer(), topic, [str(number) for number in range(10)])
        partition = TopicPartition(topic, 0)
        lookup_offset = lambda spec: list(results(admin.list_offsets({partition: spec})).values())[0].offset
        self.assertEqual((0, 10), (lookup_offset(OffsetSpec.earliest()), lookup_offset(OffsetSpec.latest())))
        low = list(results(admin.delete_records([TopicPartition(topic, 0, 4)])).values())[0].low_watermark
        self.assertEqual(4, low)
        self.assertEqual(4, lookup_offset(OffsetSpec.earliest()))
        self.assert_rejected(KafkaError.OFFSET_OUT_OF_RANGE, admin.delete_records([TopicPartition(topic, 0, 11)]))
        reader = self.close_after_test(consumer())
        reader.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
        self.assertEqual([4, 5, 6, 7, 8, 9], [message.offset() for message in consume(reader, 6)])

    def test_group_lifecycle(self):
        admin, topic, group = admin_client(), create_topic(), unique_name("group")
        send(producer(), topic, ["a", "b", "c"])
        reader = consumer(group)
        reader.subscribe([topic])
        consume(reader, 3)
        reader.commit(asynchronous=False)
        described = results(admin.describe_consumer_groups([group]))[group]
        self.assertEqual(ConsumerGroupState.STABLE, described.state)
        self.assertEqual([(topic, 0)], [(p.topic, p.partition) for p in described.members[0].assignment.topic_partitions])
        self.assert_rejected(KafkaError.NON_EMPTY_GROUP, admin.delete_consumer_groups([group]))
        reader.close()
        self.assertEqual(ConsumerGroupState.EMPTY, results(admin.describe_consumer_groups([group]))[group].state)
        listed = admin.list_consumer_groups().result(TIMEOUT_S)
        self.assertEqual([], listed.errors)
        self.assertIn(group, [listing.group_id for listing in listed.valid])
        offsets = lambda: list(results(admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])).values())[0]
        self.assertEqual([3], [partition.offset for partition in offsets().topic_partitions])
        moved = ConsumerGroupTopicPartitions(group, [TopicPartition(topic, 0, 1)])
        results(admin.alter_consumer_group_offsets([moved]))
        self.assertEqual([1], [partition.offset for partition in offsets().topic_partitions])
        reader = consumer(group)
        reader.subscribe([topic])
        self.assertEqual([b"b", b"c"], [message.value() for message in consume(reader, 2)])
        reader.close()
        results(admin.delete_consumer_groups([group]))
        self.assert_rejected(KafkaError.GROUP_ID_NOT_FOUND, admin.delete_consumer_groups([group]))


class Produce(ClientTestCase):
    def round_trip(self, client, count=200):
        topic = create_topic()
        values = [f"value {number} of many words that are alike".encode() for number in range(count)]
        send(client, topic, values)
        reader = self.close_after_test(consumer(check_crcs=True))
        reader.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
        messages = consume(reader, count)
        self.assertEqual(values, [message.value() for message in messages])
        self.assertEqual(list(range(count)), [message.offset() for message in messages])

    def test_codecs(self):
        for codec in CODECS:
            with self.subTest(codec):
                self.round_trip(producer(compression_type=codec, linger_ms=20))

    def test_acks(self):
        for acks in ["0", "1", "all"]:
            with self.subTest(acks):
                self.round_trip(producer(acks=acks))

    def test_idempotent(self):
        self.round_trip(producer(enable_idempotence=True, compression_type="lz4"), 1000)

    def test_offsets_are_reported(self):
        topic = create_topic()
        self.assertEqual([0, 1, 2], [message.offset() for message in send(producer(), topic, ["a", "b", "c"])])

    def test_key_headers_null_and_timestamp(self):
        topic = create_topic()
        headers = [("colour", b"blue"), ("empty", b""), ("null", None), ("colour", b"red")]
        send(producer(), topic, [None], key="key", headers=headers, timestamp=1600000000000)
        send(producer(), topic, [b""])
        reader = self.close_after_test(consumer())
        reader.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
        first, second = consume(reader, 2)
        self.assertIsNone(first.value())
        self.assertEqual((b"key", headers), (first.key(), first.headers()))
        self.assertEqual((TIMESTAMP_CREATE_TIME, 1600000000000), first.timestamp())
        self.assertEqual((None, b""), (second.key(), second.value()))

    def test_too_large_record_is_rejected(self):
        topic = create_topic(max_message_bytes="20000")
        failures = []
        client = producer(message_max_bytes=2000000)
        client.produce(topic, b"x" * 30000, on_delivery=lambda error, _: failures.append(error.code()))
        client.flush(TIMEOUT_S)
        self.assertEqual([KafkaError.MSG_SIZE_TOO_LARGE], failures)

    def test_unknown_partition(self):
        failures = []
        client = producer()
        topic = create_topic()
        self.expect_log("Unknown partition")
        try:
            client.produce(topic, b"x", partition=7, on_delivery=lambda error, _: failures.append(error.code()))
            client.flush(TIMEOUT_S)
        except KafkaException as rejection:
            failures.append(rejection.args[0].code())
        self.assertEqual([KafkaError._UNKNOWN_PARTITION], failures)

    def test_compacted_topic_requires_keys(self):
        topic = create_topic(cleanup_policy="compact")
        failures = []
        client = producer()
        client.produce(topic, b"no key", on_delivery=lambda error, _: failures.append(error.code()))
        client.flush(TIMEOUT_S)
        self.assertEqual([KafkaError.INVALID_RECORD], failures)

    def test_transactions(self):
        topic, group = create_topic(), unique_name("group")
        client = producer(transactional_id=unique_name("transaction"))
        client.init_transactions(TIMEOUT_S)
        client.begin_transaction()
        client.produce(topic, b"kept", partition=0)
        client.commit_transaction(TIMEOUT_S)
        client.begin_transaction()
        client.produce(topic, b"dropped", partition=0)
        client.flush(TIMEOUT_S)
        client.abort_transaction(TIMEOUT_S)
        reader = self.close_after_test(consumer(group, isolation_level="read_committed", enable_auto_commit=False))
        reader.subscribe([topic])
        self.assertEqual([b"kept"], [message.value() for message in consume(reader, 1)])
        client.begin_transaction()
        client.produce(topic, b"kept too", partition=0)
        client.send_offsets_to_transaction([TopicPartition(topic, 0, 1)], reader.consumer_group_metadata(), TIMEOUT_S)
        client.commit_transaction(TIMEOUT_S)
        self.assertEqual([b"kept too"], [message.value() for message in consume(reader, 1)])
        self.assertEqual(1, reader.committed([TopicPartition(topic, 0)], TIMEOUT_S)[0].offset)
        uncommitted_reader = self.close_after_test(consumer(isolation_level="read_uncommitted"))
        uncommitted_reader.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
        self.assertEqual([b"kept", b"dropped", b"kept too"], [message.value() for message in consume(uncommitted_reader, 3)])

    def test_second_producer_fences_the_first(self):
        topic, name = create_topic(), unique_name("transaction")
        first, second = producer(transactional_id=name), producer(transactional_id=name)
        first.init_transactions(TIMEOUT_S)
        first.begin_transaction()
        first.produce(topic, b"early", partition=0)
        first.flush(TIMEOUT_S)
        second.init_transactions(TIMEOUT_S)
        self.expect_log("fenced")
        with self.assertRaises(KafkaException) as caught:
            first.commit_transaction(TIMEOUT_S)
        self.assertEqual(KafkaError._FENCED, caught.exception.args[0].code(), caught.exception)


class Consume(ClientTestCase):
    def test_seek_position_and_watermarks(self):
        topic = create_topic()
        send(producer(), topic, [str(number) for number in range(20)])
        reader = self.close_after_test(consumer())
        reader.assign([TopicPartition(topic, 0, 5)])
        self.assertEqual([5, 6], [message.offset() for message in consume(reader, 2)])
        self.assertEqual(7, reader.position([TopicPartition(topic, 0)])[0].offset)
        reader.seek(TopicPartition(topic, 0, 15))
        self.assertEqual([15, 16, 17, 18, 19], [message.offset() for message in consume(reader, 5)])
        self.assertEqual((0, 20), reader.get_watermark_offsets(TopicPartition(topic, 0), TIMEOUT_S))

    def test_offsets_for_times(self):
        topic = create_topic()
        for number in range(5):
            send(producer(), topic, [str(number)], timestamp=1600000000000 + number * 1000)
        reader = self.close_after_test(consumer())
        lookup_offset = lambda time_ms: reader.offsets_for_times([TopicPartition(topic, 0, time_ms)], TIMEOUT_S)[0].offset
        self.assertEqual(0, lookup_offset(1500000000000))
        self.assertEqual(2, lookup_offset(1600000002000))
        self.assertEqual(3, lookup_offset(1600000002001))
        self.assertEqual(-1, lookup_offset(1600000004001))

    def test_commit_with_metadata(self):
        topic, group = create_topic(), unique_name("group")
        reader = self.close_after_test(consumer(group, enable_auto_commit=False))
        reader.commit(offsets=[TopicPartition(topic, 0, 7, "a note")], asynchronous=False)
        committed = reader.committed([TopicPartition(topic, 0)], TIMEOUT_S)[0]
        self.assertEqual((7, "a note"), (committed.offset, committed.metadata))

    def test_pause_and_resume(self):
        topic = create_topic(2)
        client = producer()
        send(client, topic, ["a"] * 5, partition=0)
        send(client, topic, ["b"] * 5, partition=1)
        reader = self.close_after_test(consumer())
        both = [TopicPartition(topic, 0, 0), TopicPartition(topic, 1, 0)]
        reader.assign(both)
        reader.pause(both[:1])
        self.assertEqual({1}, {message.partition() for message in consume(reader, 5)})
        self.assertIsNone(reader.poll(0.3))
        reader.resume(both[:1])
        self.assertEqual({0}, {message.partition() for message in consume(reader, 5)})

    def test_pattern_subscription(self):
        prefix = unique_name("pattern")
        topics = [f"{prefix}-{number}" for number in range(2)]
        results(admin_client().create_topics([NewTopic(topic, 1, 1) for topic in topics]))
        settle()
        for topic in topics:
            send(producer(), topic, ["x"])
        reader = self.close_after_test(consumer())
        reader.subscribe([f"^{prefix}-.*"])
        self.assertEqual(set(topics), {message.topic() for message in consume(reader, 2)})

    def test_unknown_topic(self):
        reader = self.close_after_test(consumer(allow_auto_create_topics=False))
        reader.subscribe([unique_name("absent")])
        message = eventually(lambda: reader.poll(0.1), "an error for the topic")
        self.assertEqual(KafkaError.UNKNOWN_TOPIC_OR_PART, message.error().code())

    def test_out_of_range_resets(self):
        topic = create_topic()
        send(producer(), topic, ["a", "b"])
        reader = self.close_after_test(consumer())
        self.expect_log("offset reset")
        reader.assign([TopicPartition(topic, 0, 1000)])
        self.assertEqual([0, 1], [message.offset() for message in consume(reader, 2)])


class Member:
    """A consumer group member that runs on its own thread."""

    def __init__(self, group, topic, **settings):
        self.consumer = consumer(group, auto_commit_interval_ms=200, **settings)
        self.seen, self.partitions, self.errors = [], set(), []
        incremental = [settings.get("partition_assignment_strategy"), settings.get("group_protocol")]
        self.cooperative = "cooperative-sticky" in incremental or "consumer" in incremental
        self.consumer.subscribe([topic], on_assign=self.on_assign, on_revoke=self.on_revoke, on_lost=self.on_lost)
        self.running = True
        self.thread = threading.Thread(target=self.poll_loop, daemon=True)
        self.thread.start()

    def on_assign(self, _, partitions):
        added = {partition.partition for partition in partitions}
        self.partitions = self.partitions | added if self.cooperative else added

    def on_revoke(self, _, partitions):
        self.partitions = self.partitions - {partition.partition for partition in partitions}

    def on_lost(self, client, partitions):
        self.errors.append(f"lost {partitions}")
        self.on_revoke(client, partitions)

    def poll_loop(self):
        while self.running:
            message = self.consumer.poll(0.1)
            if message is not None and message.error():
                self.errors.append(message.error())
            elif message is not None:
                self.seen.append((message.partition(), message.offset()))
        self.consumer.close()

    def leave(self):
        self.running = False
        self.thread.join(TIMEOUT_S)


class Groups(ClientTestCase):
    def check_rebalance_and_resume(self, **settings):
        topic, group, client = create_topic(6), unique_name("group"), producer()

        def produce_round():
            for partition in range(6):
                send(client, topic, ["x"] * 10, partition=partition)

        def wait_for_assignment(members, sizes, description):
            sizes_match = lambda: sorted(len(member.partitions) for member in members) == sizes
            eventually(lambda: sizes_match() and set.union(*(m.partitions for m in members)) == set(range(6)), description)

        members = []
        try:
            produce_round()
            members.append(Member(group, topic, **settings))
            wait_for_assignment(members, [6], "one member to own all partitions")
            eventually(lambda: len(members[0].seen) == 60, "60 records")
            members += [Member(group, topic, **settings), Member(group, topic, **settings)]
            wait_for_assignment(members, [2, 2, 2], "three members to share the partitions")
            produce_round()
            eventually(lambda: sum(len(member.seen) for member in members) >= 120, "120 records")
            departed = members.pop()
            departed.leave()
            wait_for_assignment(members, [3, 3], "two members to share the partitions")
            produce_round()
            all_members = [*members, departed]
            eventually(lambda: sum(len(member.seen) for member in all_members) >= 180, "180 records")
        finally:
            for member in members:
                member.leave()
        self.assertEqual([], [error for member in all_members for error in member.errors])
        seen = [record for member in all_members for record in member.seen]
        self.assertEqual({(partition, offset) for partition in range(6) for offset in range(30)}, set(seen))
        produce_round()
        resumed = Member(group, topic, **settings)
        eventually(lambda: len(resumed.seen) >= 60, "the remaining records after a restart")
        resumed.leave()
        self.assertEqual({(partition, offset) for partition in range(6) for offset in range(30, 40)}, set(resumed.seen))

    def test_range(self):
        self.check_rebalance_and_resume(partition_assignment_strategy="range")

    def test_round_robin(self):
        self.check_rebalance_and_resume(partition_assignment_strategy="roundrobin")

    def test_cooperative_sticky(self):
        self.check_rebalance_and_resume(partition_assignment_strategy="cooperative-sticky")

    def test_consumer_protocol(self):
        self.check_rebalance_and_resume(group_protocol="consumer")

    def test_consumer_protocol_with_range(self):
        self.check_rebalance_and_resume(group_protocol="consumer", group_remote_assignor="range")

    def test_static_member_keeps_its_partitions(self):
        topic, group = create_topic(4), unique_name("group")
        staying = Member(group, topic, group_instance_id="stays")
        restarting = Member(group, topic, group_instance_id="returns")
        eventually(lambda: len(staying.partitions) == len(restarting.partitions) == 2, "two members to share the partitions")
        before = set(restarting.partitions)
        restarting.leave()
        self.assertEqual(2, len(staying.partitions))
        restarted = Member(group, topic, group_instance_id="returns")
        eventually(lambda: restarted.partitions == before, "the same partitions")
        self.assertEqual(2, len(staying.partitions))
        staying.leave()
        restarted.leave()
