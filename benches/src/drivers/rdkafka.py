"""Benchmarks a librdkafka producer or consumer, like rdkafka_performance, and prints the result as JSON.

rdkafka.py produce BOOTSTRAP TOPIC VALUE_BYTES ACKS WARMUP_S SECONDS RATE    (RATE 0: unlimited)
rdkafka.py consume BOOTSTRAP TOPIC RECORDS
"""

import json
import os
import sys
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

# Only one record in this many is timed, because a callback for every record costs more than librdkafka itself.
SAMPLE_INTERVAL = 100
# The number of records sent between checks of the clock and the delivery report queue.
RECORDS_PER_POLL = 200
TIMEOUT_S = 60


def values(size):
    """Returns distinct record values, each half random so that it is partly compressible."""
    return [os.urandom(size // 2) + b"x" * (size - size // 2) for _ in range(64)]


def percentiles(latencies):
    latencies.sort()
    at = lambda share: 1000 * latencies[min(len(latencies) - 1, int(share * len(latencies)))]
    if not latencies:
        return {}
    return {"p50_ms": at(0.5), "p99_ms": at(0.99), "p999_ms": at(0.999), "max_ms": 1000 * latencies[-1]}


def end_offsets(bootstrap, topic):
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "benches"})
    partitions = consumer.list_topics(topic, TIMEOUT_S).topics[topic].partitions
    ends = {p: consumer.get_watermark_offsets(TopicPartition(topic, p), TIMEOUT_S)[1] for p in partitions}
    consumer.close()
    return ends


def await_leaders(bootstrap, topic):
    """Kafka acknowledges a new topic before its partitions have leaders, and librdkafka loses records sent in between."""
    deadline = time.perf_counter() + TIMEOUT_S
    while time.perf_counter() < deadline:
        try:
            if end_offsets(bootstrap, topic):
                return
        except KafkaException:
            pass
        time.sleep(0.05)
    sys.exit(f"{topic} has no leaders after {TIMEOUT_S} s")


def produce_unthrottled(producer, topic, pool, seconds, latencies):
    sent, start = 0, time.perf_counter()
    delivered = lambda error, message: latencies.append(message.latency())
    while time.perf_counter() - start < seconds:
        for number in range(RECORDS_PER_POLL):
            report = delivered if number % SAMPLE_INTERVAL == 0 else None
            while True:
                try:
                    producer.produce(topic, pool[number % len(pool)], on_delivery=report)
                    break
                except BufferError:
                    producer.poll(0.01)
        sent += RECORDS_PER_POLL
        producer.poll(0)
    return sent


def produce_at_rate(producer, topic, pool, seconds, rate, latencies):
    start = time.perf_counter()
    count = int(seconds * rate)
    for number in range(count):
        due = start + number / rate
        while (wait := due - time.perf_counter()) > 0:
            producer.poll(min(wait, 0.001))
        late = time.perf_counter() - due
        # Latency is measured from the scheduled send time, to avoid coordinated omission.
        report = lambda error, message, late=late: latencies.append(late + message.latency())
        producer.produce(topic, pool[number % len(pool)], on_delivery=report)
    return count


def flush(producer):
    pending = producer.flush(TIMEOUT_S)
    if pending:
        sys.exit(f"{pending} records were not acknowledged within {TIMEOUT_S} s")


def produce(bootstrap, topic, value_bytes, acks, warmup, seconds, rate):
    value_bytes, warmup, seconds, rate = int(value_bytes), float(warmup), float(seconds), float(rate)
    await_leaders(bootstrap, topic)
    producer = Producer({"bootstrap.servers": bootstrap, "acks": acks})
    pool = values(value_bytes)

    def run(length, latencies):
        if rate:
            count = produce_at_rate(producer, topic, pool, length, rate, latencies)
        else:
            count = produce_unthrottled(producer, topic, pool, length, latencies)
        flush(producer)
        return count

    warmup_records = run(warmup, [])
    latencies, start = [], time.perf_counter()
    sent = run(seconds, latencies)
    elapsed = time.perf_counter() - start
    # Most records have no delivery callback, so the end offsets are used to detect rejected ones.
    stored = sum(end_offsets(bootstrap, topic).values())
    if stored != warmup_records + sent:
        sys.exit(f"{warmup_records + sent} records were sent, but the topic has {stored}")
    return {"records": sent, "records_with_warmup": stored, "seconds": elapsed, **percentiles(latencies)}


def consume(bootstrap, topic, records):
    records = int(records)
    ends = end_offsets(bootstrap, topic)
    settings = {"bootstrap.servers": bootstrap, "group.id": "benches", "enable.auto.commit": False}
    # By default librdkafka backs off for a second when its queue is full, which would penalize a faster broker.
    consumer = Consumer({**settings, "fetch.queue.backoff.ms": 10})
    consumer.assign([TopicPartition(topic, partition, 0) for partition in ends])
    read, start, last_received = 0, None, time.perf_counter()
    while read < records:
        messages = consumer.consume(10_000, 0.1)
        now = time.perf_counter()
        if start is None and messages:
            # The first batch was fetched before timing started, so it is not counted.
            start, records = now, records - len(messages)
        elif messages:
            read += len(messages)
        if messages:
            last_received = now
            for message in messages:
                if message.error():
                    sys.exit(str(message.error()))
        elif now - last_received > TIMEOUT_S:
            sys.exit(f"timed out after receiving {read} of {records} records")
    elapsed = time.perf_counter() - start
    consumer.close()
    return {"records": read, "records_with_warmup": sum(ends.values()), "seconds": elapsed}


if __name__ == "__main__":
    task = {"produce": produce, "consume": consume}[sys.argv[1]]
    print(json.dumps(task(*sys.argv[2:])))
