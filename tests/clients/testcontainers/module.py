import os
import subprocess
from unittest import mock

from testcontainers.community.kafka import KafkaContainer


def create():
    return KafkaContainer("ottla:8.0.0").with_kraft()


if os.environ["START"]:
    with create() as kafka:
        subprocess.run(["sh", "-c", os.environ["ROUND_TRIP"], kafka.get_bootstrap_server()], check=True)
else:
    # The constructor would ask the engine for its version.
    with mock.patch("testcontainers.core.container.DockerClient"):
        kafka = create()
    kafka.configure()
    assert kafka.env["KAFKA_PROCESS_ROLES"] == "broker,controller"
