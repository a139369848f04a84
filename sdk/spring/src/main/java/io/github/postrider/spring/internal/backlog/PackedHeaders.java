package io.github.postrider.spring.internal.backlog;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Collections;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.header.Headers;

/** Turns a record's headers into one array and back. As objects, they take more memory than a small event itself. */
final class PackedHeaders {
    private PackedHeaders() {}

    static byte[] pack(Headers headers) {
        var parts = new ArrayList<byte[]>();
        headers.forEach(header -> Collections.addAll(parts, header.key().getBytes(UTF_8), header.value()));
        var packed = ByteBuffer.allocate(parts.stream().mapToInt(it -> 4 + (it == null ? 0 : it.length)).sum());
        for (byte[] part : parts) {
            packed.putInt(part == null ? -1 : part.length).put(part == null ? new byte[0] : part);
        }
        return packed.array();
    }

    static Headers unpack(byte[] packed) {
        var headers = empty();
        for (var parts = ByteBuffer.wrap(packed); parts.hasRemaining(); ) {
            headers.add(new String(next(parts), UTF_8), next(parts));
        }
        return headers;
    }

    /** The client has no public class for headers. */
    static Headers empty() {
        return new ConsumerRecord<>("", 0, 0, null, null).headers();
    }

    private static byte[] next(ByteBuffer parts) {
        int length = parts.getInt();
        if (length < 0) {
            return null;
        }
        var part = new byte[length];
        parts.get(part);
        return part;
    }
}
