"""A real Kafka-compatible cluster for tests, which starts in milliseconds and fails on demand."""

from ottla.cluster import Cluster, FaultAction, OttlaError, Request, binary

__all__ = ["Cluster", "FaultAction", "OttlaError", "Request", "binary"]
