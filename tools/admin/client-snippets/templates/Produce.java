import java.util.Properties;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

public class Produce {
  public static void main(String[] args) throws Exception {
    var settings = new Properties();
    settings.put("bootstrap.servers", "{brokers}");
@secured     settings.put("security.protocol", "{protocol}");
@password     settings.put("sasl.mechanism", "{mechanism}");
@password     settings.put("sasl.jaas.config", "org.apache.kafka.common.security.{java_module} required "
@password         + "username=\"{user}\" password=\"PASSWORD\";");
@certificate     settings.put("ssl.keystore.type", "PEM");
@certificate     settings.put("ssl.keystore.location", "client.pem");
@tls     settings.put("ssl.truststore.type", "PEM");
@tls     settings.put("ssl.truststore.location", "ca.pem");
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      System.out.println("written: " + producer.send(new ProducerRecord<>("{topic}", "hello")).get());
    }
  }
}
