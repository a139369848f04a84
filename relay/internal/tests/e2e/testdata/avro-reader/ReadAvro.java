import java.util.HexFormat;
import org.apache.avro.Conversions;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericData;
import org.apache.avro.generic.GenericDatumReader;
import org.apache.avro.io.DecoderFactory;

/** Prints one datum as JSON. The arguments are its bytes in hex, any referenced schemas, and its schema. */
public class ReadAvro {
    public static void main(String[] args) throws Exception {
        var parser = new Schema.Parser();
        Schema schema = null;
        for (int i = 1; i < args.length; i++) {
            schema = parser.parse(args[i]);
        }
        var model = new GenericData();
        model.addLogicalTypeConversion(new Conversions.UUIDConversion());
        var decoder = DecoderFactory.get().binaryDecoder(HexFormat.of().parseHex(args[0]), null);
        Object datum = new GenericDatumReader<>(schema, schema, model).read(null, decoder);
        if (!decoder.isEnd()) {
            throw new IllegalStateException("bytes are left over");
        }
        System.out.println(model.toString(datum));
    }
}
