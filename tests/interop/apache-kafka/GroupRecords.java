import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.Scanner;
import org.apache.kafka.coordinator.group.GroupCoordinatorRecordSerde;

/** Prints records of the offsets topic, given as lines of KEY:VALUE in hex. Fails unless Kafka writes the same bytes. */
public final class GroupRecords {
    private GroupRecords() {}

    public static void main(String[] args) {
        var serde = new GroupCoordinatorRecordSerde();
        for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
            String[] parts = lines.nextLine().split(":");
            byte[] key = HexFormat.of().parseHex(parts[0]);
            byte[] value = parts.length > 1 ? HexFormat.of().parseHex(parts[1]) : null;
            var record = serde.deserialize(ByteBuffer.wrap(key), value == null ? null : ByteBuffer.wrap(value));
            if (!Arrays.equals(key, serde.serializeKey(record)) || !Arrays.equals(value, serde.serializeValue(record))) {
                throw new AssertionError("Kafka encodes this differently: " + record);
            }
            System.out.println(record);
        }
    }
}
