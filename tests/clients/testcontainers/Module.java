import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

public class Module {
  public static void main(String[] args) throws Exception {
    var kafka = new KafkaContainer(DockerImageName.parse("ottla:0.1.0").asCompatibleSubstituteFor("apache/kafka"));
    if (System.getenv("START").isEmpty()) {
      System.exit("broker,controller".equals(kafka.getEnvMap().get("KAFKA_PROCESS_ROLES")) ? 0 : 1);
    }
    kafka.start();
    int status = new ProcessBuilder("sh", "-c", System.getenv("ROUND_TRIP"), kafka.getBootstrapServers()).inheritIO().start().waitFor();
    kafka.stop();
    System.exit(status);
  }
}
