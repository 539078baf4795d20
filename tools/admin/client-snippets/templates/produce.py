from confluent_kafka import Producer

producer = Producer({
    "bootstrap.servers": "{brokers}",
@secured     "security.protocol": "{protocol}",
@password     "sasl.mechanisms": "{mechanism}",
@password     "sasl.username": "{user}",
@password     "sasl.password": "PASSWORD",
@certificate     "ssl.certificate.location": "client.crt",
@certificate     "ssl.key.location": "client.key",
@tls     "ssl.ca.location": "ca.pem",
})
producer.produce("{topic}", "hello", on_delivery=lambda error, record: print(error or f"written: {record.offset()}"))
producer.flush(10)
