# A three-node cluster:
#
#   docker compose -f docker/compose.yaml up --detach --wait
#
# Bootstrap servers on the host: localhost:19092,localhost:29092,localhost:39092
# Bootstrap servers in the Compose network: kafka-1:9092,kafka-2:9092,kafka-3:9092
# To add TLS and SASL, see compose.secured.yaml.
name: ottla

x-node: &node
  image: ottla:0.1.0
  restart: unless-stopped
  stop_grace_period: 30s
  healthcheck: { test: [CMD, ottla, healthcheck, -b, "localhost:9092"], interval: 2s, start_period: 60s }
x-environment: &environment
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka-1:9093,2@kafka-2:9093,3@kafka-3:9093
  KAFKA_LISTENERS: PLAINTEXT://:9092,HOST://:19092
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT

services:
  kafka-1:
    <<: *node
    hostname: kafka-1
    ports: ["127.0.0.1:19092:19092"]
    volumes: ["data-1:/var/lib/kafka/data"]
    environment:
      <<: *environment
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-1:9092,HOST://localhost:19092
  kafka-2:
    <<: *node
    hostname: kafka-2
    ports: ["127.0.0.1:29092:19092"]
    volumes: ["data-2:/var/lib/kafka/data"]
    environment:
      <<: *environment
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-2:9092,HOST://localhost:29092
  kafka-3:
    <<: *node
    hostname: kafka-3
    ports: ["127.0.0.1:39092:19092"]
    volumes: ["data-3:/var/lib/kafka/data"]
    environment:
      <<: *environment
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka-3:9092,HOST://localhost:39092

volumes:
  data-1:
  data-2:
  data-3:
