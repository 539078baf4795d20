"""What the mirror suite adds to the import suite's clients: python3 checks.py COMMAND BROKER [ARGUMENT...]."""

import json
import os
import subprocess
import sys
import time

from clients import consumer, producer, read, send, transaction, until, wait
from confluent_kafka import (
    ConsumerGroupTopicPartitions,
    IsolationLevel,
    KafkaError,
    KafkaException,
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
)

# The longest that Kafka allows, so that it does not abort a transaction that must stay open.
TRANSACTION_TIMEOUT_MS = 900_000


def connect(broker: str) -> AdminClient:
    return AdminClient({"bootstrap.servers": broker})


def state(admin: AdminClient) -> set[tuple[object, ...]]:
    """The offsets of all partitions and groups, and the settings that `change` alters."""
    topics = {name: topic for name, topic in admin.list_topics(timeout=60).topics.items() if not name.startswith("__")}
    facts: set[tuple[object, ...]] = set()
    if not topics:
        return facts
    for label, spec, isolation in [
        ("start", OffsetSpec.earliest(), IsolationLevel.READ_UNCOMMITTED),
        ("stable", OffsetSpec.latest(), IsolationLevel.READ_COMMITTED),
        ("end", OffsetSpec.latest(), IsolationLevel.READ_UNCOMMITTED),
    ]:
        wanted = {TopicPartition(name, index): spec for name, topic in topics.items() for index in topic.partitions}
        for partition, found in admin.list_offsets(wanted, isolation_level=isolation, request_timeout=10).items():
            facts.add((label, partition.topic, partition.partition, found.result(60).offset))
    for resource, found in admin.describe_configs([ConfigResource("topic", name) for name in topics]).items():
        facts.update((resource.name, key, found.result(60)[key].value) for key in ["retention.ms", "segment.ms"])
    for group in admin.list_consumer_groups().result(60).valid:
        [found] = wait(admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group.group_id)]))
        facts.update((group.group_id, one.topic, one.partition, one.offset) for one in found.topic_partitions)
    return facts


def await_copy(source: str, copy: str) -> None:
    """Asks both sides, so that the result does not depend on the lag that the mirror reports."""
    source_admin, copy_admin, deadline = connect(source), connect(copy), time.monotonic() + 90
    while True:
        try:
            difference = state(source_admin) ^ state(copy_admin)
        except KafkaException as error:  # A new or restarted partition has no leader yet.
            difference = {(error,)}
        if not difference:
            return
        assert time.monotonic() < deadline, sorted(map(str, difference))
        time.sleep(0.5)


def await_compaction(broker: str) -> None:
    """Waits for the cleaner's last pass, after which the source would have fewer records than an earlier copy."""
    until(lambda: [record.offset() for record in read(broker, "compacted")] == [1, 3, 5, 6, 7, 8, 9])


def change(broker: str) -> None:
    """Changes everything that a mirror follows."""
    admin, client = connect(broker), producer(broker)
    wait(admin.create_topics([NewTopic("added", 2), NewTopic("_schemas", 1, config={"cleanup.policy": "compact"})]))
    wait(admin.create_partitions([NewPartitions("unused", 3)]))
    for topic, entry in [
        ("unused", ConfigEntry("retention.ms", "7200000", incremental_operation=AlterConfigOpType.SET)),
        ("codecs", ConfigEntry("segment.ms", None, incremental_operation=AlterConfigOpType.DELETE)),
    ]:
        wait(admin.incremental_alter_configs([ConfigResource("topic", topic, incremental_configs=[entry])]))
    wait(admin.delete_records([TopicPartition("trimmed", 0, 35)]))
    client.produce("unused", "in a new partition", partition=2)
    send(client, "added", ["in a new topic"])
    version = {"subject": "added-value", "version": 1}
    schema = {**version, "id": 7, "schema": '"string"', "deleted": False}
    send(client, "_schemas", [json.dumps(schema)], key=json.dumps({"keytype": "SCHEMA", **version, "magic": 1}))
    group = consumer(broker, "billing")
    group.commit(offsets=[TopicPartition("codecs", 0, 50), TopicPartition("trimmed", 0, 40)], asynchronous=False)


def write_is_refused(broker: str) -> None:
    """The error must not be one that a producer retries until its timeout."""
    errors: list[KafkaError | None] = []
    for is_idempotent in [False, True]:
        client = producer(broker, **{"enable.idempotence": is_idempotent})
        client.produce("codecs", "refused", on_delivery=lambda error, _: errors.append(error))
        client.flush(30)
    assert [error and error.code() for error in errors] == [KafkaError.POLICY_VIOLATION] * 2, errors


def abandon_transaction(broker: str) -> None:
    client = transaction(broker, "abandoned", 0, TRANSACTION_TIMEOUT_MS)
    # A producer that is closed could end its transaction.
    os._exit(0 if client is not None else 1)


def abort_abandoned(broker: str) -> None:
    producer(broker, **{"transactional.id": "abandoned"}).init_transactions(60)


def during_writes(broker: str, *command: str) -> None:
    client, process = producer(broker), subprocess.Popen(command)
    while process.poll() is None:
        send(client, "live", ["more"])
        time.sleep(0.1)
    sys.exit(process.returncode)


def during_transaction(broker: str, *command: str) -> None:
    """Runs the command while a transaction is open, and then commits that."""
    client = transaction(broker, "late", 0, TRANSACTION_TIMEOUT_MS)
    status = subprocess.call(command)
    client.commit_transaction(60)
    sys.exit(status)


def recreate(broker: str) -> None:
    """The new topic is longer than the old one, so that its offsets alone would continue the copy."""
    admin = connect(broker)
    wait(admin.delete_topics(["codecs"]))
    wait(admin.create_topics([NewTopic("codecs", 2)]))
    send(producer(broker), "codecs", ["recreated"] * 1000)


def transactions_continue(broker: str) -> None:
    """A transaction that was open at the source does not hold back the readers of later ones."""
    transaction(broker, "next", 0).commit_transaction(60)
    expected = [f"{name} {number}" for name in ["committed", "late", "next"] for number in range(3)]
    until(lambda: [record.value().decode() for record in read(broker, "txn")] == expected)


if __name__ == "__main__":
    globals()[sys.argv[1].replace("-", "_")](*sys.argv[2:])
