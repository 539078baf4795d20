"""Runs one phase for confluent-kafka's serializers: `suite.py write|read`. `run` counts the lines that start with ok or FAIL."""

import functools
import json
import os
import random
import sys
import time
import uuid
from pathlib import Path

from confluent_kafka import Consumer, KafkaException, Producer
from confluent_kafka.admin import AdminClient, NewTopic
from confluent_kafka.schema_registry import (
    Schema,
    SchemaReference,
    SchemaRegistryClient,
    SchemaRegistryError,
    header_schema_id_serializer,
)
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.common.schema_registry_client import (
    AssociationCreateOrUpdateInfo,
    AssociationCreateOrUpdateRequest,
)
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

TIMEOUT_S = 30
SCHEMAS = Path(os.environ["SCHEMAS"])
RUN = os.environ["RUN_ID"]
ORDERS = json.loads((SCHEMAS / "orders.json").read_text())
registry = SchemaRegistryClient({"url": os.environ["REGISTRY"]})


class Format:
    """Registers the schemas of one type and creates their serializers and deserializers."""

    def __init__(self, name, kind, suffix):
        self.name, self.kind, self.suffix = name, kind, suffix

    def schema(self, name):
        """Returns the named version of shop.Order, which references shop.Money."""
        return Schema(self.text(name), self.kind, [self.reference()])

    def text(self, name):
        return (SCHEMAS / f"{name}{self.suffix}").read_text()

    def reference(self):
        name = {"AVRO": "shop.Money", "JSON": "money.json", "PROTOBUF": "shop/money.proto"}[self.kind]
        subject = f"{RUN}-money{self.suffix}"
        registry.register_schema(subject, Schema(self.text("money"), self.kind))
        return SchemaReference(name, subject, 1)

    def serializer(self, name, settings=None):
        if self.kind == "AVRO":
            return AvroSerializer(registry, self.schema(name), conf=settings)
        return JSONSerializer(self.schema(name), registry, conf=settings)

    def deserializer(self):
        """The Avro deserializer reads both versions with the newer schema."""
        if self.kind == "AVRO":
            return AvroDeserializer(registry, self.schema("noted"))
        return JSONDeserializer(None, schema_registry_client=registry)

    def value(self, _name, order):
        return order

    def order(self, value):
        return value


class Protobuf(Format):
    """The Protobuf serializer registers the generated class's file descriptor instead of the schema text."""

    def __init__(self):
        super().__init__("protobuf", "PROTOBUF", ".proto")

    def text(self, name):
        return (SCHEMAS / "shop" / f"{name}.proto").read_text()

    @functools.cache
    def message(self, name):
        files = descriptor_pb2.FileDescriptorSet.FromString((Path(os.environ["FILES"]) / f"{name}.pb").read_bytes())
        pool = descriptor_pool.DescriptorPool()
        for file in files.file:
            pool.Add(file)
        return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))

    def serializer(self, name, settings=None):
        return ProtobufSerializer(self.message(name), registry, conf=settings)

    def deserializer(self):
        return ProtobufDeserializer(self.message("noted"), schema_registry_client=registry)

    def value(self, name, order):
        return json_format.ParseDict(order, self.message(name)())

    def order(self, value):
        order = json_format.MessageToDict(value, always_print_fields_with_no_presence=True)
        return order | {"id": int(order["id"]), "price": order["price"] | {"cents": int(order["price"]["cents"])}}


FORMATS = {format.name: format for format in [Format("avro", "AVRO", ".avsc"), Format("json", "JSON", ".json"), Protobuf()]}


def expect(expected, actual):
    assert actual == expected, f"got {actual}, expected {expected}"


def assert_rejected(status, code, action):
    """Asserts that the registry rejects the action with this HTTP status and error code."""
    try:
        actual = action()
    except SchemaRegistryError as error:
        expect((status, code), (error.http_status_code, error.error_code))
        return
    raise AssertionError(f"expected a rejection, got {actual}")


def apply_serde(serializer, topic, value, headers=None):
    return serializer(value, SerializationContext(topic, MessageField.VALUE, headers))


def write(format):
    """Writes records with two versions of their schema. The serializer registers each version."""
    topic = f"{RUN}-python-{format.name}"
    admin = AdminClient({"bootstrap.servers": os.environ["BROKER"]})
    admin.create_topics([NewTopic(topic, 1)])[topic].result(TIMEOUT_S)
    time.sleep(int(os.environ.get("SETTLE_MS", "0")) / 1000)
    producer = Producer({"bootstrap.servers": os.environ["BROKER"]})
    delivery_errors = []
    for order in ORDERS:
        name = "noted" if "note" in order else "order"
        value = apply_serde(format.serializer(name), topic, format.value(name, order))
        producer.produce(topic, value, on_delivery=lambda error, _: error and delivery_errors.append(error))
    expect(0, producer.flush(TIMEOUT_S))
    expect([], delivery_errors)
    subject = f"{topic}-value"
    expect([1, 2], registry.get_versions(subject))
    for version in [1, 2]:
        registered = registry.get_version(subject, version)
        expect(version, registry.lookup_schema(subject, registered.schema).version)
        expect(registered.schema_id, registry.register_schema(subject, registered.schema))


def reject_incompatible(format):
    """An incompatible schema fails the compatibility check and is rejected until the level is NONE."""
    subject = f"{RUN}-python-refuses-{format.name}"
    registry.register_schema(subject, format.schema("order"))
    expect(True, registry.test_compatibility(subject, format.schema("noted")))
    expect(False, registry.test_compatibility(subject, format.schema("broken")))
    assert_rejected(409, 40901, lambda: registry.register_schema(subject, format.schema("broken")))
    registry.set_compatibility(subject, "NONE")
    expect("NONE", registry.get_compatibility(subject))
    registry.register_schema(subject, format.schema("broken"))
    expect([1, 2], registry.get_versions(subject))


def delete():
    """Deletes a version and then the subject, each soft and then permanently."""
    subject, name = f"{RUN}-python-deletes", f"R{random.getrandbits(32):08x}"
    texts = [json.dumps({"type": "enum", "name": name, "symbols": symbols}) for symbols in (["A"], ["A", "B"])]
    first, second = (registry.register_schema(subject, Schema(text)) for text in texts)
    assert_rejected(404, 40407, lambda: registry.delete_version(subject, 1, permanent=True))
    expect(1, registry.delete_version(subject, 1))
    expect([2], registry.get_versions(subject))
    expect(1, registry.delete_version(subject, 1, permanent=True))
    assert_rejected(404, 40405, lambda: registry.delete_subject(subject, permanent=True))
    expect([2], registry.delete_subject(subject))
    expect([], registry.get_subjects(subject_prefix=subject))
    expect([subject], registry.get_subjects(subject_prefix=subject, deleted=True))
    uncached_client = SchemaRegistryClient({"url": os.environ["REGISTRY"]})
    expect(json.loads(texts[1]), json.loads(uncached_client.get_schema(second).schema_str))
    assert_rejected(404, 40403, lambda: uncached_client.get_schema(first))
    expect([2], registry.delete_subject(subject, permanent=True))
    expect([], registry.get_subjects(subject_prefix=subject, deleted=True))


def keep_references():
    money = FORMATS["avro"].reference()
    subject = f"{RUN}-python-refers"
    order = registry.register_schema(subject, FORMATS["avro"].schema("order"))
    assert order in registry.get_referenced_by(money.subject, 1)
    assert_rejected(422, 42206, lambda: registry.delete_version(money.subject, 1))


def find_by_guid():
    """Looks up a schema by the GUID in a record's header."""
    format, topic, headers = FORMATS["avro"], f"{RUN}-python-headers", []
    value = apply_serde(format.serializer("order", {"schema.id.serializer": header_schema_id_serializer}), topic, ORDERS[0], headers)
    (_, header), = headers
    registered = registry.get_schema_by_guid(str(uuid.UUID(bytes=bytes(header[1:]))))
    expect("Order", json.loads(registered.schema_str)["name"])
    expect(ORDERS[0] | {"note": None}, apply_serde(format.deserializer(), topic, value, headers))


def share_a_subject():
    """Two topics have weak associations with one subject, under which their serializers register new versions."""
    format, subject = FORMATS["avro"], f"{RUN}-python-shared"
    registry.register_schema(subject, format.schema("order"))
    topics = [f"{RUN}-python.{name}" for name in ("east", "west")]
    for topic in topics:
        association = AssociationCreateOrUpdateInfo(subject=subject)
        registry.create_association(AssociationCreateOrUpdateRequest(topic, "cluster", f"{topic}-id", "topic", [association]))
        order = ORDERS[0] | {"note": topic}
        expect(order, apply_serde(format.deserializer(), topic, apply_serde(format.serializer("noted"), topic, order)))
    expect([1, 2], registry.get_versions(subject))
    expect([], registry.get_subjects(subject_prefix=f"{RUN}-python."))
    for topic in topics:
        assert_rejected(409, 40904, lambda: registry.delete_subject(subject))
        registry.delete_associations(f"{topic}-id", cascade_lifecycle=True)
    expect([1, 2], registry.delete_subject(subject))


def read(writer, format):
    topic = f"{RUN}-{writer}-{format.name}"
    settings = {"bootstrap.servers": os.environ["BROKER"], "group.id": f"{topic}-python", "auto.offset.reset": "earliest"}
    consumer = Consumer(settings)
    consumer.subscribe([topic])
    consumed, deserializer, deadline = [], format.deserializer(), time.monotonic() + TIMEOUT_S
    while len(consumed) < len(ORDERS) and time.monotonic() < deadline:
        for message in consumer.consume(len(ORDERS), 0.2):
            if message.error():
                raise KafkaException(message.error())
            consumed.append(format.order(apply_serde(deserializer, topic, message.value())))
    consumer.close()
    expect([order | {"note": order.get("note")} for order in ORDERS], [order | {"note": order.get("note")} for order in consumed])


def check(name, action, *arguments):
    startTime = time.monotonic()
    try:
        action(*arguments)
    except Exception as error:
        print(f"FAIL python: {name}: {type(error).__name__}: {error}", flush=True)
        return False
    print(f"ok   python: {name} ({(time.monotonic() - startTime) * 1000:.0f} ms)", flush=True)
    return True


def phase(name):
    if name == "read":
        pairs = [pair.split("/") for pair in os.environ["WRITTEN"].split()]
        return [check(f"read {format} written by {writer}", read, writer, FORMATS[format]) for writer, format in pairs]
    results = [check(f"write {name}", write, format) for name, format in FORMATS.items()]
    results += [check(f"reject incompatible {name}", reject_incompatible, format) for name, format in FORMATS.items()]
    actions = (delete, keep_references, find_by_guid, share_a_subject)
    return results + [check(action.__name__.replace("_", " "), action) for action in actions]


if __name__ == "__main__":
    sys.exit(not all(phase(sys.argv[1])))
