import signal
import socket
import subprocess
import sys
import time
from pathlib import Path

import ottla
import pytest
from confluent_kafka import Consumer, KafkaError, Producer


def produce(cluster, topic, value, **record):
    errors = []
    producer = Producer({"bootstrap.servers": cluster.bootstrap_servers})
    producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error), **record)
    producer.flush(30)
    return errors[0]


def values(cluster, topic):
    command = [ottla.binary(), "consume", topic, "--exit-at-end", "-b", cluster.bootstrap_servers]
    return subprocess.check_output(command, text=True).split()


@pytest.mark.ottla(topics=["orders"], settings={"auto.create.topics.enable": False})
def test_error_reaches_the_client_until_it_is_cleared(ottla_cluster):
    rule = ottla_cluster.add_fault("error", error="TOPIC_AUTHORIZATION_FAILED", api="Produce", topic="orders")
    assert produce(ottla_cluster, "orders", "a").code() == KafkaError.TOPIC_AUTHORIZATION_FAILED
    assert ottla_cluster.hits(rule) == 1
    ottla_cluster.clear_faults(rule)
    ottla_cluster.clear_requests()
    assert produce(ottla_cluster, "orders", "b") is None
    assert [request["fault"] for request in ottla_cluster.requests(api="Produce", topic="orders")] == [None]
    assert values(ottla_cluster, "orders") == ["b"]


@pytest.mark.ottla(topics=["orders"])
def test_consumer_recovers_from_an_error_at_each_step(ottla_cluster):
    produce(ottla_cluster, "orders", "a")
    errors = {"FindCoordinator": 15, "JoinGroup": 16, "SyncGroup": 27, "OffsetFetch": 14, "ListOffsets": 6, "Fetch": 6}
    rules = [ottla_cluster.add_fault("error", api=api, error=error, count=1) for api, error in errors.items()]
    settings = {"bootstrap.servers": ottla_cluster.bootstrap_servers, "group.id": "g", "auto.offset.reset": "earliest"}
    consumer = Consumer(settings)
    consumer.subscribe(["orders"])
    assert consumer.poll(60).value() == b"a"
    consumer.close()
    assert [ottla_cluster.hits(rule) for rule in rules] == [1] * len(rules)


@pytest.mark.ottla(nodes=3, topics=["state:1:cleanup.policy=compact", "old"])
def test_nodes_leaders_and_cleanup(ottla_cluster):
    produce(ottla_cluster, "state", "1", key="k")
    produce(ottla_cluster, "old", "1", timestamp=1)
    assert ottla_cluster.move_leader("state", to=2) == ottla_cluster.move_coordinator(group="g", to=2) == 2
    ottla_cluster.stop_node(2, kill=True)
    assert produce(ottla_cluster, "state", "2", key="k") is None
    ottla_cluster.start_node(2)
    ottla_cluster.compact("state")
    ottla_cluster.apply_retention("old")
    assert (values(ottla_cluster, "state"), values(ottla_cluster, "old")) == (["2"], [])


def test_mistakes_are_explained():
    with pytest.raises(ottla.OttlaError, match="num.partitions"):
        ottla.Cluster(settings={"num.partitions": "many"})
    with ottla.Cluster() as cluster, pytest.raises(ottla.OttlaError, match="not a Kafka API"):
        cluster.add_fault("disconnect", api="Publish")
    assert "not durable" in cluster.log
    with pytest.raises(ottla.OttlaError, match="not running"):
        cluster.clear_faults()


def test_killed_test_leaves_nothing(tmp_path: Path):
    script = "import os, ottla; c = ottla.Cluster(); print(c.bootstrap_servers, flush=True); os.kill(os.getpid(), 9)"
    test = subprocess.run([sys.executable, "-c", script], env={"TMPDIR": tmp_path}, capture_output=True, check=False)
    assert test.returncode == -signal.SIGKILL
    deadline = time.monotonic() + 30
    while any(tmp_path.iterdir()):
        assert time.monotonic() < deadline
        time.sleep(0.02)
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(("127.0.0.1", int(test.stdout.split(b":")[1])))
