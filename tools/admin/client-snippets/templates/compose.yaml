services:
  app:
    image: YOUR-IMAGE
    environment: # the variable names that Quarkus and many other frameworks read
      KAFKA_BOOTSTRAP_SERVERS: "{brokers_of_containers}"
@secured       KAFKA_SECURITY_PROTOCOL: {protocol}
@password       KAFKA_SASL_MECHANISM: {mechanism}
@password       KAFKA_SASL_JAAS_CONFIG: org.apache.kafka.common.security.{java_module} required username="{user}" password="PASSWORD";
@certificate       KAFKA_SSL_KEYSTORE_TYPE: PEM
@certificate       KAFKA_SSL_KEYSTORE_LOCATION: /client.pem
@tls       KAFKA_SSL_TRUSTSTORE_TYPE: PEM
@tls       KAFKA_SSL_TRUSTSTORE_LOCATION: /ca.pem
@tls     volumes:
@tls       - ./ca.pem:/ca.pem:ro
@certificate       - ./client.pem:/client.pem:ro
@local     # The broker must listen on all interfaces, for example with --set listeners={protocol}://:{port}
@local     extra_hosts:
@local       - host.docker.internal:host-gateway
