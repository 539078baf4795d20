# Adds TLS, SASL and ACLs to compose.yaml, for clients and between the nodes. Create the certificates once, then start the cluster:
#
#   docker run --rm -v ottla-certificates:/var/lib/kafka/data ottla:0.1.0 \
#     ottla cert server kafka-1 kafka-2 kafka-3 --dir /var/lib/kafka/data
#   export OTTLA_USERS=alice:secret OTTLA_CLUSTER_SECRET=between-us
#   docker compose -f docker/compose.yaml -f docker/compose.secured.yaml up --detach --wait
#
# Clients authenticate as alice, a super user, and must trust the CA certificate. To export it:
#
#   docker run --rm -v ottla-certificates:/certificates ottla:0.1.0 cat /certificates/ca.crt >ca.crt
x-node: &node
  healthcheck: { test: [CMD, ottla, healthcheck] }
  volumes: ["certificates:/certificates:ro"]
x-environment: &environment
  KAFKA_LISTENERS: CLIENT://:9092,HOST://:19092,CONTROLLER://:9093
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CLIENT:SASL_SSL,HOST:SASL_SSL,CONTROLLER:SSL
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_SSL_KEYSTORE_LOCATION: /certificates/server.pem
  KAFKA_SSL_TRUSTSTORE_LOCATION: /certificates/ca.crt
  OTTLA_USERS: ${OTTLA_USERS:?is not set}
  OTTLA_CLUSTER_SECRET: ${OTTLA_CLUSTER_SECRET:?is not set}

services:
  kafka-1:
    <<: *node
    environment:
      <<: *environment
      KAFKA_ADVERTISED_LISTENERS: CLIENT://kafka-1:9092,HOST://localhost:19092
  kafka-2:
    <<: *node
    environment:
      <<: *environment
      KAFKA_ADVERTISED_LISTENERS: CLIENT://kafka-2:9092,HOST://localhost:29092
  kafka-3:
    <<: *node
    environment:
      <<: *environment
      KAFKA_ADVERTISED_LISTENERS: CLIENT://kafka-3:9092,HOST://localhost:39092

volumes:
  certificates: { name: ottla-certificates, external: true }
