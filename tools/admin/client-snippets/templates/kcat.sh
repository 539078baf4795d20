echo hello | kcat -P -t {topic} \
@secured   -X security.protocol={protocol} \
@password   -X sasl.mechanisms={mechanism} -X sasl.username={user} -X sasl.password=PASSWORD \
@certificate   -X ssl.certificate.location=client.crt -X ssl.key.location=client.key \
@tls   -X ssl.ca.location=ca.pem \
  -b {brokers}
