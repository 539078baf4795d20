import os
import sys

from confluent_kafka import Producer

is_idempotent = sys.argv[1] == "idempotent"
producer = Producer({"bootstrap.servers": os.environ["KAFKA_BOOTSTRAP_SERVERS"], "enable.idempotence": is_idempotent})
for number in range(1, 21):
    producer.produce("numbers", str(number))
    assert producer.flush(60) == 0
