using Confluent.Kafka;

var settings = new ProducerConfig
{
    BootstrapServers = "{brokers}",
@secured     SecurityProtocol = SecurityProtocol.{net_protocol},
@password     SaslMechanism = SaslMechanism.{net_mechanism},
@password     SaslUsername = "{user}",
@password     SaslPassword = "PASSWORD",
@certificate     SslCertificateLocation = "client.crt",
@certificate     SslKeyLocation = "client.key",
@tls     SslCaLocation = "ca.pem",
};
using var producer = new ProducerBuilder<Null, string>(settings).Build();
var written = await producer.ProduceAsync("{topic}", new Message<Null, string> { Value = "hello" });
Console.WriteLine($"written: {written.Offset}");
