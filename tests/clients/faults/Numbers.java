import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

public class Numbers {
  public static void main(String[] args) throws Exception {
    Map<String, Object> settings =
        Map.of("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"), "enable.idempotence", args[0].equals("idempotent"));
    try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
      for (int number = 1; number <= 20; number++) {
        producer.send(new ProducerRecord<>("numbers", Integer.toString(number))).get();
      }
    }
  }
}
