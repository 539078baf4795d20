"""The clients of the import suite: python3 clients.py COMMAND BROKER [ARGUMENT]."""

import os
import sys
import time

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic

CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
MINUTE_MS = 60_000
# Kafka rolls by the records' timestamps, so records that are minutes apart give several small segments.
ROLLING = {"segment.ms": str(MINUTE_MS), "retention.ms": "-1"}
COMPACTED = {**ROLLING, "cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0"}
TOPICS = {"codecs": ROLLING, "compacted": COMPACTED, "trimmed": ROLLING, "emptied": {}, "txn": ROLLING, "unused": {}, "live": {}}


def wait(futures):
    return [future.result(60) for future in futures.values()]


def producer(broker, **settings):
    return Producer({"bootstrap.servers": broker, "enable.idempotence": True, **settings})


def send(client, topic, values, minutes_ago=0, key=None):
    errors = []
    for value in values:
        timestamp = int(time.time() * 1000) - minutes_ago * MINUTE_MS
        record = {"key": key, "partition": 0, "timestamp": timestamp, "headers": [("from", b"test")]}
        client.produce(topic, value, on_delivery=lambda error, _: errors.append(error), **record)
    assert client.flush(120) == 0 and not any(errors), errors


def transaction(broker, name, minutes_ago, timeout_ms=60_000):
    client = producer(broker, **{"transactional.id": name, "transaction.timeout.ms": timeout_ms})
    client.init_transactions(60)
    client.begin_transaction()
    send(client, "txn", [f"{name} {number}" for number in range(3)], minutes_ago)
    return client


def consumer(broker, group, **settings):
    common = {"bootstrap.servers": broker, "group.id": group, "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    return Consumer({**common, **settings})


def read(broker, topic, isolation="read_committed", **settings):
    client = consumer(broker, "reader", **{"enable.partition.eof": True, "isolation.level": isolation, "check.crcs": True}, **settings)
    client.assign([TopicPartition(topic, 0, -2)])
    records = []
    while not (record := client.poll(60)).error():
        records.append(record)
    assert record.error().code() == KafkaError._PARTITION_EOF, record.error()
    client.close()
    return records


def until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.2)


def populate(broker):
    admin = AdminClient({"bootstrap.servers": broker})
    wait(admin.create_topics([NewTopic(name, 1, config={"retention.ms": "1"}) for name in ["codecs", "deleted"]]))
    wait(admin.delete_topics(["codecs", "deleted"]))
    wait(admin.create_topics([NewTopic(name, 1, config=config) for name, config in TOPICS.items()]))
    wait(admin.create_partitions([NewPartitions("codecs", 2)]))
    for age, codec in enumerate(reversed(CODECS)):
        client = producer(broker, **{"compression.type": codec, "linger.ms": 50})
        send(client, "codecs", [f"{codec} {number} " * 10 for number in range(20)], 20 - 2 * age)
    for age in range(5):
        send(client, "compacted", [f"value {age}"], 20 - 2 * age, key="same")
        send(client, "compacted", [f"only {age}"], 20 - 2 * age, key=str(age))
        send(client, "trimmed", [f"{age} {number}" for number in range(10)], 20 - 2 * age)
    send(client, "emptied", ["a", "b"])
    wait(admin.delete_records([TopicPartition("trimmed", 0, 25), TopicPartition("emptied", 0, 2)]))
    transaction(broker, "committed", 20).commit_transaction(60)
    transaction(broker, "aborted", 10).abort_transaction(60)
    group = consumer(broker, "billing")
    group.commit(offsets=[TopicPartition("codecs", 0, 42), TopicPartition("trimmed", 0, 30)], asynchronous=False)
    until(lambda: len(read(broker, "compacted")) < 10)


def describe(broker):
    """Prints all records."""
    for topic in sorted(set(TOPICS) - {"live"}):
        for isolation in ["read_committed", "read_uncommitted"]:
            for record in read(broker, topic, isolation):
                print(topic, isolation, record.offset(), record.timestamp(), record.key(), record.value(), record.headers())


def live(broker):
    """Keeps a producer, a group member and two open transactions while the broker changes, which a line of input announces."""
    client, group = producer(broker), consumer(broker, "live", **{"session.timeout.ms": 120_000})
    group.subscribe(["live"])
    received = []

    def exchange(numbers):
        send(client, "live", [str(number) for number in numbers])
        while len(received) < numbers.stop:
            if not (record := group.poll(120)).error():
                received.append((record.offset(), int(record.value())))
        group.commit(asynchronous=False)

    exchange(range(100))
    continued, abandoned = transaction(broker, "continued", 0, 600_000), transaction(broker, "abandoned", 0, 600_000)
    print("waiting", flush=True)
    sys.stdin.readline()
    exchange(range(100, 200))
    assert received == [(number, number) for number in range(200)], received
    send(continued, "txn", ["continued 3"])
    continued.commit_transaction(60)
    transaction(broker, "abandoned", 0).abort_transaction(60)
    expected = [f"committed {number}" for number in range(3)] + [f"continued {number}" for number in range(4)]
    until(lambda: [record.value().decode() for record in read(broker, "txn")] == expected)
    # Closing would wait for the fenced producer.
    os._exit(0 if abandoned is not None else 1)


def check_totals(broker, lines):
    """The count of each word goes 1, 2, 3 and so on, up to its total."""
    until(lambda: len(read(broker, "totals")) >= 3 * int(lines))
    records = read(broker, "totals")
    for word, total in [(b"one", int(lines)), (b"two", 2 * int(lines))]:
        counts = [int.from_bytes(record.value(), "big") for record in records if record.key() == word]
        assert counts == list(range(1, total + 1)), counts


def log_in(broker):
    """Only the old password works, and only for the topic that the ACL allows."""
    for mechanism in ["SCRAM-SHA-256", "SCRAM-SHA-512"]:
        sasl = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism, "sasl.username": "alice"}
        admin = AdminClient({"bootstrap.servers": broker, "sasl.password": "alice-secret", **sasl})
        assert set(admin.list_topics(timeout=60).topics) == {"codecs"}


if __name__ == "__main__":
    commands = {"populate": populate, "describe": describe, "live": live, "check-totals": check_totals, "log-in": log_in}
    commands[sys.argv[1]](*sys.argv[2:])
