package io.github.postrider.spring.internal.decode;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;

import com.google.crypto.tink.DeterministicAead;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Libraries;
import io.github.postrider.spring.internal.base.json.Json;
import java.nio.ByteBuffer;
import java.security.GeneralSecurityException;
import java.util.Base64;
import java.util.List;
import java.util.Map;
import java.util.regex.MatchResult;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.springframework.util.Assert;

/** Decrypts the fields that the relay's rules have encrypted. docs/reference/payloads.md has the format. */
public final class Keyset {
    static final String MARKER = "$encrypted";
    /** The relay writes this text where a schema requires a string. */
    static final Pattern STRING_FIELD = Pattern.compile("\\{\"\\$encrypted\":\"([^\"\\\\]*)\"}");

    private static final String STRING = "\"(?:[^\"\\\\]++|\\\\.)*+\"?";
    // This is an encrypted field, or any string, with the colon that would make it a member's name.
    private static final Pattern TOKEN = Pattern.compile(
            "\\{\\s*\"\\$encrypted\"\\s*:\\s*(" + STRING + ")\\s*}|(" + STRING + ")(\\s*:)?", Pattern.DOTALL);
    private static final int PREFIX_BYTES = 5;
    private static final int TAG_BYTES = 16;

    private final Map<Integer, DeterministicAead> enabled;
    private final Json json;

    /** Only this needs Tink, and the static methods do not. */
    public Keyset(String file, Json json) {
        Assert.state(Libraries.TINK, "postrider.key-file is set, but the service has no Tink, which decrypts the "
                + "fields; add the dependency com.google.crypto.tink:tink");
        this.json = json;
        enabled = new KeyFile(file).read(json);
    }

    static boolean isMarked(byte[] document) {
        return new String(document, ISO_8859_1).contains(MARKER);
    }

    /** Puts in each encrypted field's place what fits no string, number, bean or map. */
    static byte[] spoil(byte[] document) {
        return TOKEN.matcher(new String(document, ISO_8859_1))
                .replaceAll(token -> token.group(1) == null ? "$0" : "[[]]").getBytes(ISO_8859_1);
    }

    /** Without a schema registry's frame, a string that fails to decrypt may be text that an end user typed. */
    byte[] decrypt(byte[] document, List<String> eventIds, boolean framed) {
        // In this charset each byte is a character, so everything else keeps its bytes.
        return TOKEN.matcher(new String(document, ISO_8859_1))
                .replaceAll(token -> Matcher.quoteReplacement(restore(token, eventIds, framed))).getBytes(ISO_8859_1);
    }

    private String restore(MatchResult token, List<String> eventIds, boolean framed) {
        if (token.group(1) != null) {
            return field(json.string(token.group(1).getBytes(ISO_8859_1)), eventIds);
        }
        if (token.group(3) == null && token.group().contains(MARKER)) {
            var field = STRING_FIELD.matcher(json.string(token.group().getBytes(ISO_8859_1)));
            try {
                return field.matches() ? field(field.group(1), eventIds) : token.group();
            } catch (Failure e) {
                if (framed) {
                    throw e;
                }
            }
        }
        return token.group();
    }

    private String field(String encoded, List<String> eventIds) {
        byte[] data;
        try {
            data = Base64.getDecoder().decode(encoded);
        } catch (IllegalArgumentException e) {
            data = new byte[0];
        }
        if (data.length <= PREFIX_BYTES + TAG_BYTES || data[0] != 1) {
            throw Failure.undecodable("an encrypted field is malformed");
        }
        int id = ByteBuffer.wrap(data).getInt(1);
        if (!enabled.containsKey(id)) {
            throw Failure.undecodable(
                    "key " + Integer.toUnsignedString(id) + " is missing or disabled; deploy the current key file");
        }
        for (String eventId : eventIds) {
            try {
                return new String(enabled.get(id).decryptDeterministically(data, eventId.getBytes(UTF_8)), ISO_8859_1);
            } catch (GeneralSecurityException e) {
                continue; // It may have been encrypted for the next id.
            }
        }
        throw Failure.undecodable("a field was altered or was encrypted for another event id");
    }
}
