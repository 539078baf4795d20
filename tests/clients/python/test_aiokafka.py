"""Tests aiokafka, an asyncio client with its own protocol implementation and no flexible versions."""

import asyncio
import unittest

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition
from aiokafka.abc import ConsumerRebalanceListener
from aiokafka.admin import AIOKafkaAdminClient, NewPartitions, NewTopic, RecordsToDelete
from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType
from aiokafka.coordinator.assignors.range import RangePartitionAssignor
from aiokafka.coordinator.assignors.roundrobin import RoundRobinPartitionAssignor
from aiokafka.coordinator.assignors.sticky.sticky_assignor import StickyPartitionAssignor
from aiokafka.errors import MessageSizeTooLargeError, OffsetOutOfRangeError, ProducerFenced
from harness import BROKER, CODECS, NODES, TIMEOUT_S, LogCheckMixin, unique_name, settle


async def eventually(condition, description):
    async def poll():
        while not condition():
            await asyncio.sleep(0.05)

    try:
        await asyncio.wait_for(poll(), TIMEOUT_S)
    except asyncio.TimeoutError:
        raise AssertionError(f"timed out waiting for {description}") from None


class ClientTestCase(LogCheckMixin, unittest.IsolatedAsyncioTestCase):
    async def asyncSetUp(self):
        self.admin = await self.start_client(AIOKafkaAdminClient(bootstrap_servers=BROKER))

    def tearDown(self):
        self.check_log()

    async def start_client(self, client):
        await client.start()
        self.addAsyncCleanup(client.close if isinstance(client, AIOKafkaAdminClient) else client.stop)
        return client

    async def producer(self, **settings):
        # Only fully replicated records can be consumed or deleted.
        return await self.start_client(AIOKafkaProducer(bootstrap_servers=BROKER, **{"acks": "all", **settings}))

    def consumer(self, *topics, **settings):
        defaults = {"auto_offset_reset": "earliest", "fetch_max_wait_ms": 100, "heartbeat_interval_ms": 300}
        return AIOKafkaConsumer(*topics, bootstrap_servers=BROKER, **{**defaults, **settings})

    async def reader(self, *topics, **settings):
        return await self.start_client(self.consumer(*topics, **settings))

    async def create_topic(self, partitions=1, **configs):
        topic = unique_name("topic")
        configs = {key.replace("_", "."): value for key, value in configs.items()}
        configs.setdefault("retention.ms", "-1")  # keeps retention from deleting records with old timestamps
        response = await self.admin.create_topics([NewTopic(topic, partitions, NODES, topic_configs=configs)])
        self.assertEqual([0], [error[1] for error in response.topic_errors], response)
        await asyncio.to_thread(settle)
        return topic

    async def consume(self, reader, count):
        async def get_records():
            return [await reader.getone() for _ in range(count)]

        return await asyncio.wait_for(get_records(), TIMEOUT_S)


class Admin(ClientTestCase):
    async def test_topic_lifecycle(self):
        topic = await self.create_topic(3)
        described = (await self.admin.describe_topics([topic]))[0]
        self.assertEqual((0, 3), (described["error_code"], len(described["partitions"])))
        self.assertIn(topic, await self.admin.list_topics())
        duplicate = await self.admin.create_topics([NewTopic(topic, 1, 1)])
        self.assertEqual(36, duplicate.topic_errors[0][1], "TOPIC_ALREADY_EXISTS")
        await self.admin.create_partitions({topic: NewPartitions(5)})
        await asyncio.to_thread(settle)
        self.assertEqual(5, len((await self.admin.describe_topics([topic]))[0]["partitions"]))
        deleted = await self.admin.delete_topics([topic])
        self.assertEqual([(topic, 0)], [tuple(code) for code in deleted.topic_error_codes])
        await asyncio.to_thread(settle)
        self.assertNotIn(topic, await self.admin.list_topics())

    async def test_configs(self):
        topic = await self.create_topic(retention_ms="3600000")
        await self.admin.alter_configs([ConfigResource(ConfigResourceType.TOPIC, topic, {"max.message.bytes": "5000"})])
        await asyncio.to_thread(settle)
        response = (await self.admin.describe_configs([ConfigResource(ConfigResourceType.TOPIC, topic)]))[0]
        code, _, _, name, entries = response.resources[0]
        self.assertEqual((0, topic), (code, name))
        values = {entry[0]: entry[1] for entry in entries}
        self.assertEqual("5000", values["max.message.bytes"])
        self.assertEqual("604800000", values["retention.ms"], "AlterConfigs replaces all earlier overrides")

    async def test_cluster(self):
        cluster = await self.admin.describe_cluster()
        self.assertEqual(NODES, len(cluster["brokers"]))
        self.assertIn(BROKER, [f"{node['host']}:{node['port']}" for node in cluster["brokers"]])

    async def test_delete_records(self):
        topic = await self.create_topic()
        producer = await self.producer()
        for number in range(5):
            await producer.send_and_wait(topic, str(number).encode())
        partition = TopicPartition(topic, 0)
        low = await self.admin.delete_records({partition: RecordsToDelete(before_offset=3)})
        self.assertEqual({partition: 3}, low)
        reader = await self.reader(topic)
        self.assertEqual([3, 4], [message.offset for message in await self.consume(reader, 2)])

    async def test_groups(self):
        topic, group = await self.create_topic(), unique_name("group")
        reader = await self.reader(topic, group_id=group)
        self.assertIn((group, "consumer"), [tuple(group_id) for group_id in await self.admin.list_consumer_groups()])
        response = (await self.admin.describe_consumer_groups([group]))[0]
        code, group_id, state, protocol_type, _, members = response.groups[0][:6]
        self.assertEqual((0, group, "Stable", "consumer", 1), (code, group_id, state, protocol_type, len(members)))
        await reader.commit({TopicPartition(topic, 0): (4, "a note")})
        offsets = await self.admin.list_consumer_group_offsets(group)
        self.assertEqual((4, "a note"), tuple(offsets[TopicPartition(topic, 0)]))
        self.assertGreaterEqual(await self.admin.find_coordinator(group), 0)


class Produce(ClientTestCase):
    async def round_trip(self, count=200, **settings):
        topic = await self.create_topic()
        producer = await self.producer(linger_ms=20, **settings)
        values = [f"value {number} of many words that are alike".encode() for number in range(count)]
        for sent in [await producer.send(topic, value) for value in values]:
            await sent
        reader = await self.reader(topic)
        messages = await self.consume(reader, count)
        self.assertEqual(values, [message.value for message in messages])
        self.assertEqual(list(range(count)), [message.offset for message in messages])

    async def test_codecs(self):
        for codec in CODECS:
            with self.subTest(codec):
                await self.round_trip(compression_type=None if codec == "none" else codec)

    async def test_acks(self):
        for acks in [0, 1, "all"]:
            with self.subTest(acks):
                await self.round_trip(acks=acks)

    async def test_idempotent(self):
        await self.round_trip(1000, enable_idempotence=True)

    async def test_key_headers_null_and_timestamp(self):
        topic = await self.create_topic()
        producer = await self.producer()
        headers = [("colour", b"blue"), ("empty", b""), ("colour", b"red")]
        sent = await producer.send_and_wait(topic, None, key=b"key", headers=headers, timestamp_ms=1600000000000)
        self.assertEqual(0, sent.offset)
        await producer.send_and_wait(topic, b"")
        first, second = await self.consume(await self.reader(topic), 2)
        self.assertEqual((None, b"key", 1600000000000), (first.value, first.key, first.timestamp))
        self.assertEqual(tuple(headers), tuple(first.headers))
        self.assertEqual((b"", None), (second.value, second.key))

    async def test_log_append_time(self):
        topic = await self.create_topic(message_timestamp_type="LogAppendTime")
        producer = await self.producer()
        sent = await producer.send_and_wait(topic, b"x", timestamp_ms=1600000000000)
        message = (await self.consume(await self.reader(topic), 1))[0]
        self.assertEqual((1, sent.timestamp), (message.timestamp_type, message.timestamp))
        self.assertGreater(message.timestamp, 1700000000000)

    async def test_too_large_record_is_rejected(self):
        topic = await self.create_topic(max_message_bytes="20000")
        producer = await self.producer(max_request_size=2000000)
        with self.assertRaises(MessageSizeTooLargeError):
            await producer.send_and_wait(topic, b"x" * 30000)

    async def test_transactions(self):
        topic, group = await self.create_topic(), unique_name("group")
        producer = await self.producer(transactional_id=unique_name("transaction"))
        async with producer.transaction():
            await producer.send_and_wait(topic, b"kept")
        await producer.begin_transaction()
        await producer.send_and_wait(topic, b"dropped")
        await producer.abort_transaction()
        async with producer.transaction():
            await producer.send_and_wait(topic, b"kept too")
            await producer.send_offsets_to_transaction({TopicPartition(topic, 0): 1}, group)
        reader = await self.reader(topic, isolation_level="read_committed")
        self.assertEqual([b"kept", b"kept too"], [message.value for message in await self.consume(reader, 2)])
        offsets = await self.admin.list_consumer_group_offsets(group)
        self.assertEqual(1, offsets[TopicPartition(topic, 0)].offset)

    async def test_second_producer_fences_the_first(self):
        topic, name = await self.create_topic(), unique_name("transaction")
        first = await self.producer(transactional_id=name)
        await first.begin_transaction()
        await first.send_and_wait(topic, b"early")
        await self.producer(transactional_id=name)
        self.expect_log("fenced")
        self.expect_log("ProducerFenced")
        with self.assertRaises(ProducerFenced):
            await first.commit_transaction()


class Consume(ClientTestCase):
    async def create_filled_topic(self, count):
        topic = await self.create_topic()
        producer = await self.producer()
        for number in range(count):
            await producer.send(topic, str(number).encode(), timestamp_ms=1600000000000 + number * 1000)
        await producer.flush()
        return topic, TopicPartition(topic, 0)

    async def test_seek_and_position(self):
        topic, partition = await self.create_filled_topic(20)
        reader = await self.reader(topic)
        await self.consume(reader, 2)
        self.assertEqual(2, await reader.position(partition))
        reader.seek(partition, 15)
        self.assertEqual([15, 16], [message.offset for message in await self.consume(reader, 2)])
        await reader.seek_to_beginning(partition)
        self.assertEqual([0], [message.offset for message in await self.consume(reader, 1)])
        await reader.seek_to_end(partition)
        self.assertEqual(20, await reader.position(partition))
        self.assertEqual({partition: 0}, await reader.beginning_offsets([partition]))
        self.assertEqual({partition: 20}, await reader.end_offsets([partition]))

    async def test_offsets_for_times(self):
        topic, partition = await self.create_filled_topic(5)
        reader = await self.reader(topic)
        found = (await reader.offsets_for_times({partition: 1600000002000}))[partition]
        self.assertEqual((2, 1600000002000), (found.offset, found.timestamp))
        self.assertEqual(3, (await reader.offsets_for_times({partition: 1600000002001}))[partition].offset)
        self.assertIsNone((await reader.offsets_for_times({partition: 1600000004001}))[partition])

    async def test_pause_and_resume(self):
        topic, partition = await self.create_filled_topic(5)
        reader = await self.reader(topic)
        reader.pause(partition)
        self.assertEqual({}, await reader.getmany(timeout_ms=300))
        reader.resume(partition)
        await self.consume(reader, 5)

    async def test_out_of_range_is_an_error(self):
        topic, partition = await self.create_filled_topic(5)
        reader = await self.reader(topic, auto_offset_reset="none")
        reader.seek(partition, 1000)
        with self.assertRaises(OffsetOutOfRangeError):
            await self.consume(reader, 1)

    async def test_getmany_of_several_partitions(self):
        topic = await self.create_topic(3)
        producer = await self.producer()
        for number in range(30):
            await producer.send(topic, b"x", partition=number % 3)
        await producer.flush()
        reader, seen = await self.reader(topic), []
        while len(seen) < 30:
            batches = await asyncio.wait_for(reader.getmany(timeout_ms=1000), TIMEOUT_S)
            seen += [(message.partition, message.offset) for batch in batches.values() for message in batch]
        self.assertEqual({(partition, offset) for partition in range(3) for offset in range(10)}, set(seen))


class Member(ConsumerRebalanceListener):
    """A consumer group member that runs as an asyncio task."""

    def __init__(self, consumer, topic):
        self.consumer, self.seen, self.partitions = consumer, [], set()
        consumer.subscribe([topic], listener=self)

    async def start(self):
        await self.consumer.start()
        self.task = asyncio.create_task(self.poll_loop())
        return self

    async def on_partitions_revoked(self, revoked):
        self.partitions = set()

    async def on_partitions_assigned(self, assigned):
        self.partitions = {partition.partition for partition in assigned}

    async def poll_loop(self):
        async for message in self.consumer:
            self.seen.append((message.partition, message.offset))

    async def leave(self):
        self.task.cancel()
        await self.consumer.stop()


class Groups(ClientTestCase):
    async def check_rebalance_and_resume(self, assignor):
        self.expect_log("because it is rebalancing")
        topic, group, producer = await self.create_topic(6), unique_name("group"), await self.producer()

        async def produce_round():
            sent = [await producer.send(topic, b"x", partition=number % 6) for number in range(60)]
            await asyncio.gather(*sent)

        async def member():
            settings = {"group_id": group, "auto_commit_interval_ms": 200, "partition_assignment_strategy": [assignor]}
            return await Member(self.consumer(**settings), topic).start()

        async def wait_for_assignment(sizes, description):
            sizes_match = lambda: sorted(len(member.partitions) for member in members) == sizes
            await eventually(lambda: sizes_match() and set.union(*(m.partitions for m in members)) == set(range(6)), description)

        members, all_members = [], []
        try:
            await produce_round()
            members.append(await member())
            await wait_for_assignment([6], "one member to own all partitions")
            members += [await member(), await member()]
            await wait_for_assignment([2, 2, 2], "three members to share the partitions")
            await produce_round()
            all_members = list(members)
            await eventually(lambda: len({seen for m in all_members for seen in m.seen}) >= 120, "120 records")
            await members.pop().leave()
            await wait_for_assignment([3, 3], "two members to share the partitions")
            await produce_round()
            await eventually(lambda: len({seen for m in all_members for seen in m.seen}) >= 180, "180 records")
        finally:
            for remaining in members:
                await remaining.leave()
        await produce_round()
        resumed = await member()
        await eventually(lambda: len(resumed.seen) >= 60, "the remaining records after a restart")
        await resumed.leave()
        self.assertEqual({(partition, offset) for partition in range(6) for offset in range(30, 40)}, set(resumed.seen))

    async def test_range(self):
        await self.check_rebalance_and_resume(RangePartitionAssignor)

    async def test_round_robin(self):
        await self.check_rebalance_and_resume(RoundRobinPartitionAssignor)

    async def test_sticky(self):
        # The assignor stores its last assignment in a class variable, which all members in this process share.
        self.expect_log("following sticky assignment generation -1")
        await self.check_rebalance_and_resume(StickyPartitionAssignor)
