import com.fasterxml.jackson.core.io.schubfach.DoubleToDecimal;
import com.fasterxml.jackson.core.io.schubfach.FloatToDecimal;
import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.Random;
import org.apache.avro.NameValidator;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;
import org.apache.avro.io.Encoder;
import org.apache.avro.io.EncoderFactory;

/**
 * Exposes the Apache Avro library over standard input and output. Requests and responses are lines of tab-separated
 * fields. A response starts with "ok", or with "refused" and the reason.
 */
public final class Oracle {
  private static final char TAB = '\t';

  public static void main(String[] args) throws IOException {
    BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    PrintStream out = new PrintStream(System.out, false, "UTF-8");
    for (String line = in.readLine(); line != null; line = in.readLine()) {
      out.println(handleRequest(line.split("\t", -1)));
      out.flush();
    }
  }

  private static String handleRequest(String[] fields) {
    try {
      return "ok" + switch (fields[0]) {
        case "text" -> TAB + text(fields, true);
        case "known" -> TAB + text(fields, false);
        case "compare" -> compare(fields[1], fields[2]);
        case "value" -> value(fields[1], Long.parseLong(fields[2]));
        case "numbers" -> numbers(Long.parseLong(fields[1]));
        default -> throw new IllegalArgumentException("no such request: " + fields[0]);
      };
    } catch (Exception | StackOverflowError e) {
      return ("refused" + TAB + e).replaceAll("[\n\r]", " ");
    }
  }

  private static Schema.Parser parser(boolean isNew) {
    NameValidator names = isNew ? NameValidator.STRICT_VALIDATOR : NameValidator.NO_VALIDATION;
    return new Schema.Parser(names).setValidateDefaults(isNew);
  }

  /** Takes a schema and the schemas that it references. Returns its text without and with the references inlined. */
  private static String text(String[] fields, boolean isNew) {
    Schema.Parser parser = parser(isNew);
    List<Schema> references = new ArrayList<>();
    for (int i = 2; i < fields.length; i++) {
      references.add(parser.parse(fields[i]));
    }
    Schema schema = parser.parse(fields[1]);
    return schema.toString(references, false) + TAB + schema.toString();
  }

  /** Returns the type, location and message of each incompatibility between a reader and a writer schema. */
  private static String compare(String reader, String writer) {
    var result = SchemaCompatibility.checkReaderWriterCompatibility(parser(false).parse(reader), parser(false).parse(writer));
    StringBuilder response = new StringBuilder();
    for (var incompatibility : result.getResult().getIncompatibilities()) {
      response.append(TAB).append(incompatibility.getType()).append(TAB).append(incompatibility.getLocation());
      response.append(TAB).append(incompatibility.getMessage());
    }
    return response.toString();
  }

  /** Generates a value from the seed. Returns its binary encoding in hexadecimal and its JSON encoding. */
  private static String value(String text, long seed) throws IOException {
    Schema schema = parser(false).parse(text);
    ByteArrayOutputStream binary = new ByteArrayOutputStream();
    ByteArrayOutputStream json = new ByteArrayOutputStream();
    Encoder[] encoders = {EncoderFactory.get().binaryEncoder(binary, null), EncoderFactory.get().jsonEncoder(schema, json)};
    write(schema, new Random(seed), 0, encoders);
    for (Encoder encoder : encoders) {
      encoder.flush();
    }
    return TAB + HexFormat.of().formatHex(binary.toByteArray()) + TAB + json.toString(StandardCharsets.UTF_8);
  }

  /** Formats the bits as a double and as a float in the way of Java 19 and later, whichever JVM is running. */
  private static String numbers(long bits) {
    return TAB + DoubleToDecimal.toString(Double.longBitsToDouble(bits)) + TAB + FloatToDecimal.toString(Float.intBitsToFloat((int) bits));
  }

  private static void write(Schema schema, Random random, int depth, Encoder... encoders) throws IOException {
    switch (schema.getType()) {
      case RECORD -> {
        for (Schema.Field field : schema.getFields()) {
          write(field.schema(), random, depth + 1, encoders);
        }
      }
      case UNION -> {
        // Choosing the first branch ends the recursion of a recursive schema.
        int index = depth > 12 ? 0 : random.nextInt(schema.getTypes().size());
        for (Encoder encoder : encoders) {
          encoder.writeIndex(index);
        }
        write(schema.getTypes().get(index), random, depth + 1, encoders);
      }
      case ARRAY, MAP -> writeItems(schema, random, depth, encoders);
      default -> {
        long seed = random.nextLong();
        for (Encoder encoder : encoders) {
          writeScalar(schema, new Random(seed), encoder);
        }
      }
    }
  }

  private static void writeItems(Schema schema, Random random, int depth, Encoder... encoders) throws IOException {
    boolean isMap = schema.getType() == Schema.Type.MAP;
    int count = depth > 6 ? 0 : random.nextInt(4);
    for (Encoder encoder : encoders) {
      if (isMap) {
        encoder.writeMapStart();
      } else {
        encoder.writeArrayStart();
      }
      encoder.setItemCount(count);
    }
    for (int i = 0; i < count; i++) {
      for (Encoder encoder : encoders) {
        encoder.startItem();
        if (isMap) {
          encoder.writeString("k" + i);
        }
      }
      write(isMap ? schema.getValueType() : schema.getElementType(), random, depth + 1, encoders);
    }
    for (Encoder encoder : encoders) {
      if (isMap) {
        encoder.writeMapEnd();
      } else {
        encoder.writeArrayEnd();
      }
    }
  }

  private static void writeScalar(Schema schema, Random random, Encoder encoder) throws IOException {
    byte[] bytes = new byte[schema.getType() == Schema.Type.FIXED ? schema.getFixedSize() : random.nextInt(20)];
    random.nextBytes(bytes);
    switch (schema.getType()) {
      case NULL -> encoder.writeNull();
      case BOOLEAN -> encoder.writeBoolean(random.nextBoolean());
      case INT -> encoder.writeInt(random.nextInt() >> random.nextInt(32));
      case LONG -> encoder.writeLong(random.nextLong() >> random.nextInt(64));
      // Avro and Java releases differ in how they print numbers with more digits than these.
      case FLOAT -> encoder.writeFloat((random.nextInt(8192) - 4096) * 0.5f);
      case DOUBLE -> encoder.writeDouble((random.nextInt() >> random.nextInt(32)) * 0.25);
      case BYTES -> encoder.writeBytes(bytes);
      case FIXED -> encoder.writeFixed(bytes);
      case STRING -> encoder.writeString(new String(bytes, StandardCharsets.UTF_16LE).replaceAll("[\ud800-\udfff]", "\ud83d\ude00"));
      case ENUM -> encoder.writeEnum(random.nextInt(schema.getEnumSymbols().size()));
      default -> throw new IllegalStateException(schema.getType() + " is not a scalar type");
    }
  }
}
